import { buildWalkthroughsByMode, type PathLeg } from '../../cluster/paths/packet-path.ts';
import type { LintRuleId } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getSegmentMtu } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { ConfigLocation, ImportNotes } from '../../programs/common/notes.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import type { DirectorConfig, VrrpInstanceConfig } from '../../programs/keepalived/config-model.ts';
import type { RulesFile } from '../derive/directors.ts';
import type { Anchor, YamlPath } from '../source.ts';

/** The input of a lint rule. */
export interface LintSubject {
  readonly lab: Lab;
  /** The parsed custom keepalived.conf of each director that has one. */
  readonly configs: ReadonlyMap<string, DirectorConfig>;
  /** Empty for a running lab, which does not keep these files. */
  readonly tables: readonly RulesFile[];
  /** One for each VRRP instance. */
  readonly elections: readonly VrrpElection[];
  /** Keywords in those files that keepalived would not accept. */
  readonly rejectedKeywords: ImportNotes['rejectedKeywords'];
}

/**
 * Where a finding is: in the lab file, or on a line of one of the user's files. For a file other than a
 * keepalived configuration, `file` is its `UserFile.path`.
 */
export type LintLocation = { readonly path: YamlPath; readonly anchor: Anchor } | ConfigLocation;

/** A director's part in an election, according to its custom keepalived.conf or else to the lab file. */
export interface ElectionCandidate {
  readonly node: string;
  /** The effective priority while all tracked items are healthy. */
  readonly priority: number;
  /** The tracked items that lower the priority when they fail, and by how much. */
  readonly weightedTracks: readonly { label: string; priorityDrop: number; location: LintLocation }[];
  /** Its instance in a custom keepalived.conf. */
  readonly config?: VrrpInstanceConfig;
  /** Returns where the setting of a keyword is defined, or else the instance. */
  locate(keyword?: string): LintLocation;
}

/** The directors of an instance, the highest priority first. */
export interface VrrpElection {
  readonly name: string;
  readonly vrrp: VrrpInstance;
  readonly candidates: readonly ElectionCandidate[];
}

/** One violation of a lint rule. */
export interface LintFinding {
  /** A location, or keys below the service, instance, node or lab that is checked. Defaults to that entry itself. */
  readonly at?: LintLocation | YamlPath;
  /** Describes the problem in this lab and its consequence. */
  readonly message: string;
}

type Check<Item> = (item: Item, subject: LintSubject) => Iterable<LintFinding>;

/** Detects a configuration that is valid but probably unintended. Each of its checks runs for every item of one kind. */
export interface LintRule {
  /** A short heading. */
  readonly title: string;
  /** Why the problem matters, with a source. */
  readonly reason: string;
  /** How to fix the problem. */
  readonly fix: string;
  /** Set if it describes the kernel's forwarding, and so does not apply to a lab whose directors all run DPVS. */
  readonly isKernelOnly?: true;
  /** Set if it describes upstream keepalived. It then sees only what that reads, because a fork may behave differently. */
  readonly isUpstreamOnly?: true;
  readonly checkService?: Check<VirtualService>;
  readonly checkInstance?: Check<VrrpElection>;
  readonly checkNode?: Check<LabNode>;
  /** Runs for each custom keepalived.conf. */
  readonly checkConfig?: Check<DirectorConfig & { readonly node: LabNode }>;
  /** Runs once, for a rule that relates several items. */
  readonly checkLab?: (subject: LintSubject) => Iterable<LintFinding>;
}

export type LintRules = Readonly<Partial<Record<LintRuleId, LintRule>>>;

/** Returns the location of a key in the lab file. */
export function locateKey(...path: YamlPath): LintLocation {
  return { path, anchor: 'key' };
}

/** Returns the location of a value in the lab file. */
export function locateValue(...path: YamlPath): LintLocation {
  return { path, anchor: 'value' };
}

/** Returns whether the kernel forwards a director's traffic. */
export function forwardsInKernel(director: LabNode): boolean {
  return getDriver(director).dataPlane === undefined;
}

/** Returns the directors that run upstream keepalived. A fork may behave differently. */
export function getUpstreamDirectors(lab: Lab): readonly LabNode[] {
  return getDirectors(lab).filter((node) => !node.manual && !getDriver(node).keepalivedFork);
}

/** Returns the smallest segment MTU along a path, in bytes. */
function getPathMtu(lab: Lab, hops: PathLeg['hops']): number {
  return Math.min(...hops.map((h) => getSegmentMtu(lab, h.segment)));
}

/**
 * Returns the path MTU between a service's client and its director, in bytes, if only an ICMP error can reveal it: both
 * of their own segments allow larger packets.
 */
export function findHiddenPathMtu(lab: Lab, service: VirtualService): number | undefined {
  const hops = buildWalkthroughsByMode(lab, service, [])[0]?.[0]?.legs[0]?.hops ?? [];
  const pathMtu = getPathMtu(lab, hops);
  return pathMtu < getPathMtu(lab, [...hops.slice(0, 1), ...hops.slice(-1)]) ? pathMtu : undefined;
}

/** Returns the keys of a node's sysctls whose dotted name matches and that have this value. */
export function findSysctls({ sysctls }: LabNode, pattern: RegExp, value: number): readonly string[] {
  return Object.keys(sysctls).filter((key) => pattern.test(key.replaceAll('/', '.')) && Number(sysctls[key]) === value);
}
