import { ok, type Result } from '../../core/errors/result.ts';
import type { DaemonObservation, JobObservation } from '../../core/model/daemons.ts';
import {
  BUNDLED_BUILD,
  type DriverName,
  type PortBackend,
  PROGRAM_VERSION_PATTERN,
} from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findByName, getDirectors, listServices, requireDefined } from '../../core/model/lookup.ts';
import type { Machine } from '../../core/model/machine.ts';
import type { LabNode, RunningRule, UserFile } from '../../core/model/node.ts';
import type { Backend, ProxyObservation } from '../../core/model/proxy.ts';
import type { Service } from '../../core/model/service.ts';
import type { Dependency, ScriptTrace, StandIn } from '../../core/model/user-files.ts';
import {
  type Address,
  describeReservedAddress,
  describeSpecialAddress,
  formatSubnet,
  getHostPrefix,
  parseAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
  toNetwork,
} from '../../core/net/cidr.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { FileContent } from '../../core/util/safe-read.ts';
import { describeBuildValues } from '../../programs/builds.ts';
import type { LocalFile } from '../../programs/common/config-folder.ts';
import type { ProgramBuilds } from '../../programs/program.ts';
import type { LabErrors } from '../load.ts';
import type { RawLab } from '../schema/lab.ts';
import type { Anchor, RelatedPath, YamlPath } from '../source.ts';

/**
 * Reads a file referenced by the lab file. An error is a phrase to append to the file name, such as "does not exist".
 */
export type ReferencedFileReader = (
  path: string,
  mayBeExternal: boolean,
) => Result<FileContent & Pick<UserFile, 'external'>, string>;

/**
 * Returns the absolute path of a custom build. An error is a phrase to append to the build's name, such as "does not
 * exist".
 */
export type BuildLocator = (path: string, kind: 'file' | 'folder' | 'file or folder') => Result<string, string>;

/** Options that the caller gives in addition to the lab file. */
export interface LabOverrides {
  /** What running the lab's proxies has shown. Without it, their services are guessed. */
  readonly proxyObservations?: readonly ProxyObservation[] | undefined;
  /** The same for its daemons. */
  readonly daemonObservations?: readonly DaemonObservation[] | undefined;
  readonly jobObservations?: readonly JobObservation[] | undefined;
  /** What the routers have learned in place of the VIP that the lab had guessed. */
  readonly learnedNetworks?: readonly string[] | undefined;
  /** What the nodes of a large cluster had in an earlier attempt. It sets services apart that look alike in the files. */
  readonly runningRules?: readonly RunningRule[] | undefined;
  /** What running the lab's scripts has shown. */
  readonly scriptTraces?: readonly ScriptTrace[] | undefined;
  /** What the lab has added for its scripts. */
  readonly scriptStandIns?: readonly StandIn[] | undefined;
  /** What its trackers were seen to depend on. */
  readonly scriptDependencies?: readonly Dependency[] | undefined;
  /** See `ScriptObservation.replacedScripts`. */
  readonly replacedScripts?: readonly string[] | undefined;
  /** What was found on the blank nodes of the running lab. */
  readonly machines?: readonly Machine[] | undefined;
  /** The name of the running instance. Defaults to the lab name. */
  readonly name?: string | undefined;
  /** The driver for directors that do not specify one. */
  readonly driver?: DriverName | undefined;
  /** The DPVS port backend for directors that do not specify one. */
  readonly dpvsPorts?: PortBackend | undefined;
  /** The addresses of servers that get a node even if the files do not name them, in the order of their names. */
  readonly servers?: readonly string[] | undefined;
  /** Locates custom builds. By default their paths are used as written. */
  readonly findBuild?: BuildLocator | undefined;
  /** Reads the files with which a fault reloads a program. They are named as in the lab file, the main one first. */
  readonly readReloadFiles?: (program: string, names: readonly string[], node: LabNode) => ReloadFiles | undefined;
}

export interface ReloadFiles {
  /** The other files that they refer to, by their path in the node. */
  readonly includes: ReadonlyMap<string, LocalFile>;
  /** Present for a proxy. */
  readonly backends?: readonly Backend[];
}

/** A message, and the part of the resolver's value that it is about, if it is not about all of it. */
type Rejection =
  [message: string] | [keys: string | number | YamlPath, message: string, related?: RelatedPath | undefined];

type Section = 'services' | 'blackBoxServices' | 'vrrp' | 'snat' | 'ospf' | 'bgp' | 'staticDomains';

/** The part of the model that has been resolved so far. */
export type PartialLab = { nodes: readonly LabNode[] } & { [Key in Section]: NonNullable<Lab[Key]> };

/** Points from an error to the entry of a section that it conflicts with. */
export function pointToEntry(section: string, name: string): RelatedPath {
  return { message: `"${name}" is declared here`, path: [section, name] };
}

/**
 * Resolves a lab file. A resolver stands at one value of the file, and reports its errors there. `at` returns a view of
 * a value below it, which shares the model, addresses and errors found so far.
 */
export class Resolver {
  readonly path: YamlPath = [];
  readonly root: Resolver = this;
  readonly raw: RawLab;
  readonly options: LabOverrides;
  readonly segments = new Map<string, readonly Subnet[]>();
  /** Explicit MTUs, by segment. */
  readonly mtus = new Map<string, number>();
  /** The delay of each cloud segment. */
  readonly moveDelaysMs = new Map<string, number>();
  readonly lab: PartialLab = {
    nodes: [],
    services: [],
    blackBoxServices: [],
    vrrp: [],
    snat: [],
    ospf: [],
    bgp: [],
    staticDomains: [],
  };
  /** The MAC addresses that have been allocated. */
  readonly macs = new Set<string>();
  readonly errors: LabErrors;
  // Views inherit these from the root, which is not possible with #fields.
  private readonly claims = new Map<string, RelatedPath>();
  private readonly readFile: ReferencedFileReader;

  constructor(raw: RawLab, errors: LabErrors, readFile: ReferencedFileReader, options: LabOverrides) {
    this.raw = raw;
    this.errors = errors;
    this.readFile = readFile;
    this.options = options;
  }

  get nodes(): readonly LabNode[] {
    return this.lab.nodes;
  }

  at(...keys: YamlPath): Resolver {
    return Object.assign(Object.create(this.root), { path: [...this.path, ...keys] });
  }

  /** Returns the view of a step of `raw.scenario`, from which the invalid steps of the file were removed. */
  atStep(index: number): Resolver {
    let indexInFile = index;
    for (let i = 0; i <= indexInFile; i++) if (this.errors.dropped.has(`scenario.${i}`)) indexInFile++;
    return this.root.at('scenario', indexInFile);
  }

  /** Returns the items of a value that is one item or a list, each with the view of it. */
  listItems<T extends string>(value: T | readonly T[] = []): readonly (readonly [T, Resolver])[] {
    return typeof value === 'string' ? [[value, this]] : value.map((item, i) => [item, this.at(i)]);
  }

  /** Returns whether invalid entries were removed from any of these sections. Used to suppress follow-on errors. */
  isIncomplete(...sections: readonly (keyof PartialLab)[]): boolean {
    return [...this.errors.dropped].some((entry) => sections.some((section) => entry.startsWith(`${section}.`)));
  }

  /** Returns whether an entry was removed as invalid. */
  isInvalidEntry(section: string, name: string): boolean {
    return this.errors.dropped.has(`${section}.${name}`) || this.errors.dropped.has(`${section}.`);
  }

  /** Reports an error that underlines a value. */
  reject(...rejection: Rejection): undefined {
    return this.report('value', ...rejection);
  }

  /** Reports an error that underlines a key. */
  rejectKey(...rejection: Rejection): undefined {
    return this.report('key', ...rejection);
  }

  private report(anchor: Anchor, ...rejection: Rejection): undefined {
    const [keys, message, related] = rejection.length === 1 ? [[], rejection[0], undefined] : rejection;
    this.errors.report(this.path.concat(keys), anchor, () => message, related);
  }

  /** Reports an address that already has another owner. Otherwise records its `usage`, if that is given. */
  claimAddress({ text }: Address, usage?: string): void {
    const other = this.claims.get(text);
    if (other && other.path.join() !== this.path.join()) this.reject([], `${text} is already in use`, other);
    else if (usage !== undefined) this.claims.set(text, { message: `it is ${usage}`, path: this.path });
  }

  /**
   * Reports an address that cannot be assigned: multicast, loopback and the like, or one reserved in the lab's subnet or
   * in `explicitSubnet` (for an address written with a prefix).
   */
  validateAssignable(address: Address, explicitSubnet?: Subnet): void {
    const describeIn = (subnet: Subnet | undefined, owner: string) =>
      subnet && describeReservedAddress(subnet, address)?.concat(` of ${owner}`);
    const { segment, subnet } = this.findSubnet(address) ?? {};
    const kind =
      describeSpecialAddress(address) ??
      describeIn(subnet, `segment "${segment}"`) ??
      describeIn(explicitSubnet, `its /${explicitSubnet?.prefix} subnet`);
    if (kind) this.reject(`${address.text} is ${kind} and cannot be assigned to a node`);
    if (explicitSubnet?.prefix === 0)
      this.reject('a prefix length of 0 makes every address on-link; use the prefix length of the subnet');
  }

  /** Validates and claims an address, which may have a prefix length. */
  assignAddress(text: string, usage: string): { readonly address: Address; readonly prefix?: number } {
    const subnet = parseSubnet(text);
    const address = subnet?.address ?? requireAddress(text);
    // Unnumbered OSPF has the same host address on every interface of a node.
    const owner = this.claims.get(address.text)?.path.slice(0, 2).join();
    const isRepeated = subnet?.prefix === getHostPrefix(address.family) && owner === this.path.slice(0, 2).join();
    if (!isRepeated) this.claimAddress(address, usage);
    this.validateAssignable(address, subnet);
    return subnet ?? { address };
  }

  /** Parses a subnet and clears its host bits. Reports an error if any were set. */
  resolveNetwork(text: string, noun = 'network'): Subnet {
    const subnet = requireSubnet(text);
    const network = toNetwork(subnet);
    if (network.address.text !== subnet.address.text)
      this.reject(`${text} has host bits set; the ${noun} is ${formatSubnet(network)}`);
    return network;
  }

  /** Returns the subnet of the lab that contains an address, and the segment to which it belongs. */
  findSubnet(address: Address): { segment: string; subnet: Subnet } | undefined {
    for (const [segment, subnets] of this.segments) {
      const subnet = subnets.find((s) => subnetContains(s, address));
      if (subnet) return { segment, subnet };
    }
    return undefined;
  }

  /** Reads a referenced file, if there is one, or reports an error. Only a file that is merely copied may be external. */
  readUserFile(name: string | undefined, { mayBeExternal = false } = {}): UserFile | undefined {
    if (name === undefined) return undefined;
    const result = this.readFile(name, mayBeExternal);
    if (!result.ok) return this.reject(`the file "${name}" ${result.error}`);
    const { bytes, mode, external } = result.value;
    return { path: name, base64: external ? '' : bytes.toString('base64'), mode, ...(external && { external }) };
  }

  /** Returns a version as it is, and the absolute path of any other build. Reports one that cannot be used. */
  resolveBuild(name: string, kind: Parameters<BuildLocator>[1], version = PROGRAM_VERSION_PATTERN): string | undefined {
    const result = version.test(name) ? ok(name) : (this.options.findBuild?.(name, kind) ?? ok(name));
    return result.ok ? result.value : this.reject(`"${name}" ${result.error}`);
  }

  /** Resolves a value of `builds`. Reports an error if it cannot be used, or not on the given node. */
  resolveProgramBuild(builds: ProgramBuilds, value: string, node?: { name: string; driver?: DriverName | undefined }) {
    const reason = node && builds.explainFixed?.(node.driver);
    if (reason) return this.reject(`"${node.name}" cannot run another ${builds.title}: ${reason}`);
    if (value === BUNDLED_BUILD || PROGRAM_VERSION_PATTERN.test(value)) return value;
    if (builds.custom) return this.resolveBuild(value, builds.custom.kind);
    return this.reject(`expected ${describeBuildValues(builds)}, not "${value}"`);
  }

  /** Returns whether a segment exists. Reports an error if it does not. */
  validateSegmentName(name: string, anchor: Anchor = 'value'): boolean {
    if (!this.segments.has(name))
      this.report(anchor, `there is no segment "${name}"${didYouMean(name, this.segments.keys())}`);
    return this.segments.has(name);
  }

  /** Finds a service by name. If there is none, reports that with the closest of their names and the `alternatives`. */
  resolveServiceName(name: string, alternatives: string[] = []): Service | undefined {
    const services = listServices(this.lab);
    const service = services.find((s) => s.name === name);
    if (service || this.isInvalidEntry('services', name)) return service;
    const names = [...services.map((s) => s.name), ...alternatives];
    return this.reject(`there is no service "${name}"${didYouMean(name, names)}`);
  }

  /** Finds a node by name. Reports an error if it does not exist or has the wrong kind. */
  resolveNodeName(name: string, kind?: LabNode['kind'], anchor: Anchor = 'value'): LabNode | undefined {
    if (this.isInvalidEntry('nodes', name)) return undefined;
    const node = findByName(this.nodes, name);
    if (node && node.kind === (kind ?? node.kind)) return node;
    if (node)
      return this.report(anchor, [], `"${name}" is a ${node.kind}; expected a ${kind}`, pointToEntry('nodes', name));
    const candidates = this.nodes.filter((n) => kind === undefined || n.kind === kind).map((n) => n.name);
    return this.report(anchor, `there is no node "${name}"${didYouMean(name, candidates)}`);
  }

  /** Like `resolveNodeName`, for a real server. A director can be one too. */
  resolveRealServerName(name: string, anchor?: Anchor): LabNode | undefined {
    const isDirector = getDirectors(this).some((n) => n.name === name);
    return this.resolveNodeName(name, isDirector ? 'director' : 'realserver', anchor);
  }

  /** Returns whether the lab certainly has no node of a kind. */
  lacks(kind: LabNode['kind']): boolean {
    return !this.isIncomplete('nodes') && !this.nodes.some((n) => n.kind === kind);
  }
}

/** Parses an address that the schema has accepted. */
export function requireAddress(text: string): Address {
  return requireDefined(parseAddress(text), `address ${text}`);
}

/** Parses a subnet that the schema has accepted. */
export function requireSubnet(text: string): Subnet {
  return requireDefined(parseSubnet(text), `subnet ${text}`);
}

/** Returns the entries of a section that come before `name`. */
export function listEarlierEntries<T>(section: Readonly<Record<string, T>> | undefined, name: string): [string, T][] {
  return Object.entries(section ?? {}).slice(0, Math.max(0, Object.keys(section ?? {}).indexOf(name)));
}
