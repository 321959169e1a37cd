import type { NodeExtension } from '../../cluster/stand-ins.ts';
import type { DaemonObservation, JobObservation } from '../../core/model/daemons.ts';
import { parseKniName } from '../../core/model/dpvs.ts';
import { findSubnetLink, getLinkSegment, getLinks } from '../../core/model/lookup.ts';
import type { Machine } from '../../core/model/machine.ts';
import type { LabNode, RunningRule, UserFile } from '../../core/model/node.ts';
import type { ProxyObservation, UnobservedProxy } from '../../core/model/proxy.ts';
import type { Affinity, BlackBoxService } from '../../core/model/service.ts';
import type { Dependency, FileFinding, StandIn, UserScript } from '../../core/model/user-files.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import type { ConfigFolder } from '../../programs/common/config-folder.ts';
import type { ConfigLocation, ImportNotes } from '../../programs/common/notes.ts';
import { stripDeviceAlias } from '../../programs/common/statements.ts';
import type { DeclaredLab, Mismatch, Sections } from '../declarations.ts';
import { findNodeGuess } from '../guesses.ts';
import type { DaemonFiles } from '../hosts/daemons.ts';
import type { Host } from '../hosts/host.ts';
import type { HostJob } from '../hosts/jobs.ts';
import type { Cluster, ProxyFiles } from '../import/cluster.ts';
import type { RawEntry } from '../schema/lab.ts';
import type { LabSource } from '../source.ts';

/** A port to which a virtual service or a proxy forwards. */
export interface NextHop {
  readonly node: string;
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  /** Whether the client's bytes arrive there unchanged. */
  readonly isTransparent: boolean;
}

/** A service, VRRP instance or SNAT rule of the directors' files. */
export interface Definition<Section extends keyof Sections = keyof Sections>
  extends Pick<BlackBoxService, 'backends' | 'alternateServers'> {
  readonly section: Section;
  readonly name: string;
  /** What `untested` calls it. */
  readonly subject: string;
  readonly location?: ConfigLocation;
  /** Absent if too little is known to describe it. */
  readonly value?: RawEntry<Section>;
  /** Why the lab cannot test it. */
  readonly obstacle?: string | undefined;
  /** See `ImportBlocker.correction`. */
  readonly correction?: string | undefined;
  /** What its servers need. If the model rejects `value`, this takes its place, and `rejection` says why. */
  readonly outline?: RawEntry<Section> | undefined;
  readonly rejection?: string;
  /** See `SnatRule.otherAddresses`. */
  readonly otherAddresses?: readonly string[];
  /** Where its connections go next. */
  readonly hops?: readonly NextHop[];
  /** The backends to which a proxy there passes them. */
  readonly stageBackends?: readonly string[];
  /** Whether the lab's own web servers are behind this service of a proxy. */
  readonly reachesStandIns?: boolean;
  /** See `BlackBoxService.passesTlsUnread`. */
  readonly passesTlsUnread?: boolean;
  readonly affinity?: Affinity | undefined;
  /** See `Service.requestPauseMs`. */
  readonly requestPauseMs?: number | undefined;
  readonly stalledPauseMs?: number | undefined;
  /** The port on which the directors themselves respond for it, if they have nothing else to measure. */
  readonly probePort?: number;
  /** Whether the lab file has settings of its own for it, and how those differ from the directors' files. */
  readonly isDeclared?: boolean;
  readonly mismatches?: readonly Mismatch[];
}

/** What a director needs for the programs in its keepalived.conf. */
export interface ScriptPlan {
  readonly extension: NodeExtension;
  /** The scripts whose dependencies are found by running them. */
  readonly scripts: readonly UserScript[];
  readonly standIns: readonly StandIn[];
  /** Those that the configuration itself shows. */
  readonly dependencies: readonly Dependency[];
  readonly findings: readonly FileFinding[];
  /** The stand-ins of scripts by their paths. They take the place of any file of the user's. */
  readonly scriptFiles: Readonly<Record<string, UserFile>>;
  /** The commands that are no file of the user's, and the path of the stand-in that keepalived runs instead of each. */
  readonly redirections: readonly { readonly keyword: string; readonly command: string; readonly path: string }[];
  /** The paths of the programs that stand-ins replace. */
  readonly missingScripts: readonly string[];
}

/** One of the user's files of firewall rules. */
interface Firewall {
  readonly file: string;
  readonly text: string;
}

/** A proxy on a node, with what it serves. Until it has run, that is what its hints suggest. */
export interface DerivedProxy extends ProxyObservation {
  readonly config: ProxyFiles;
  readonly hints: UnobservedProxy;
  /** Those of `hints.vips` at which clients reach it directly, rather than through a virtual service or another proxy. */
  readonly publicVips: readonly string[];
  /** Where virtual services and other proxies connect to it. */
  readonly entrances: readonly NextHop[];
}

/** A daemon whose files a node has. */
export interface DerivedDaemon extends DaemonFiles {
  readonly node: string;
  /** Absent until it has run. */
  readonly observation: DaemonObservation | undefined;
  readonly isRunning: boolean;
}

/** A job whose files a director has. */
export interface DerivedJob extends HostJob {
  readonly node: string;
  /** Absent until it has run. */
  readonly observation: JobObservation | undefined;
  /** Why the lab runs without it. */
  readonly error: string | undefined;
  readonly isRunning: boolean;
}

/** What the definitions, stand-ins and steps of a lab are derived from. */
export interface DeriveContext {
  /** The machines that the nodes with a `root` mirror. */
  readonly hosts: ReadonlyMap<string, Host>;
  readonly cluster: Cluster;
  /** The lab file, with a node for each server that only the directors' files name. */
  readonly file: DeclaredLab;
  readonly source: LabSource;
  /** The nodes as the lab file describes them. */
  readonly nodes: readonly LabNode[];
  /** Empty unless the lab is running, and has blank nodes. */
  readonly machines: readonly Machine[];
  /** The subjects that the lab file lists as `untested`. */
  readonly accepted: readonly string[];
  /** What the lab has added for its scripts, once it has run them. */
  readonly scriptStandIns: readonly StandIn[];
  /** What its trackers depend on, once it has run them. */
  readonly scriptDependencies: readonly Dependency[];
  /** See `ScriptObservation.replacedScripts`. */
  readonly replacedScripts: readonly string[];
  /** See `LabOverrides.runningRules`. */
  readonly runningRules: readonly RunningRule[];
  /** Those of the directors come first. */
  readonly proxies: readonly DerivedProxy[];
  readonly daemons: readonly DerivedDaemon[];
  readonly jobs: readonly DerivedJob[];
  /** What each proxy has once the scenario has reloaded it with another file. */
  readonly reloads: readonly { readonly node: string; readonly file: string; readonly proxy: ProxyFiles }[];
  /** The name of the proxy's processes, if it is not the usual one. */
  readonly proxyProcess: string | undefined;
  readonly notes: ImportNotes;
  /** By director. Filled in while the nodes are resolved. */
  readonly plans: Map<string, ScriptPlan>;
  /** By node. */
  readonly firewalls: ReadonlyMap<string, readonly Firewall[]>;
  /** The absolute paths of the lab file's `inputs`. */
  readonly inputs: readonly string[];
  /** Opens the folder of one of the user's files. */
  readonly openFolder: (file: string) => ConfigFolder;
}

/** What is known before the definitions are derived. */
export type Topology = Pick<DeriveContext, 'cluster' | 'nodes' | 'file' | 'machines'>;

/** Returns whether the lab file marks a director's link to a segment as a guess. */
export function isGuessedLink(source: LabSource, node: string, segment: string): boolean {
  return findNodeGuess(source, node, segment) !== undefined;
}

/** Finds a link by its name, or by that of its KNI device. */
export function findKernelLink(node: LabNode, device: string) {
  return getLinks(node).find(({ name }) => name === device || name === parseKniName(device));
}

/** Finds the segment that a device of a director is on. */
export function findDeviceSegment({ nodes, file }: DeriveContext, director: string | undefined, device: string) {
  const node = nodes.find(({ name }) => name === director);
  const link = node && findKernelLink(node, stripDeviceAlias(device));
  if (!link || 'segment' in link) return link?.segment;
  const own = getLinkSegment(node, link);
  const declared = file.segments[own] ?? [];
  const subnets = [typeof declared === 'object' && 'subnet' in declared ? declared.subnet : declared].flat();
  if (link.addresses.some(({ address }) => subnets.some((subnet) => isInNetwork(address, subnet)))) return own;
  // A switch may bridge the cables of a bond or VLAN to the segment that has its subnet.
  const neighbour = nodes
    .flatMap(({ interfaces }) => interfaces)
    .find(({ addresses }) => addresses.some(({ address }) => findSubnetLink(node, address) === link));
  return neighbour?.segment ?? own;
}
