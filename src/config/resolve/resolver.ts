import { ok, type Result } from '../../core/errors/result.ts';
import {
  BUNDLED_BUILD,
  type DriverName,
  type PortBackend,
  PROGRAM_VERSION_PATTERN,
} from '../../core/model/keywords.ts';
import type { LabNode, UserFile } from '../../core/model/node.ts';
import {
  type Address,
  describeSpecialAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
  subnetsOverlap,
  toNetwork,
} from '../../core/net/cidr.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { drivers } from '../../nodes/drivers/index.ts';
import { getDeviceNameConflict } from '../../nodes/kernels/device-names.ts';
import type { DiagnosticCollector } from '../diagnostic.ts';
import type { FileContent } from '../safe-read.ts';
import type { RawLab } from '../schema/lab.ts';
import type { LabSource, YamlPath } from '../source.ts';
import type { StepResolver } from '../steps/step-resolver.ts';
import { MacAllocator } from './mac.ts';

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

interface ResolverOptions {
  readonly driver?: DriverName | undefined;
  readonly dpvsPorts?: PortBackend | undefined;
  readonly findBuild?: BuildLocator | undefined;
}

/** Shared state for resolving a lab file: its content, segments, address assignments and the errors found so far. */
export class Resolver implements StepResolver {
  readonly segments = new Map<string, readonly Subnet[]>();
  /** Explicit MTUs, by segment. */
  readonly mtus = new Map<string, number>();
  readonly macs = new MacAllocator();
  readonly raw: RawLab;
  /** The default driver from the command line. */
  readonly driver: DriverName | undefined;
  /** The default port backend from the command line. */
  readonly ports: PortBackend | undefined;
  readonly #claims = new Map<string, { path: YamlPath; usage: string }>();
  readonly #source: LabSource;
  readonly #readFile: ReferencedFileReader;
  readonly #findBuild: BuildLocator;
  readonly #dropped: ReadonlySet<string>;
  readonly #incompleteSections: ReadonlySet<string>;
  readonly #diagnostics: DiagnosticCollector;

  /**
   * `dropped` lists the entries that were removed as invalid, such as `nodes.rs1`. A trailing dot (`nodes.`) marks a
   * whole section as incomplete. Errors are added to `diagnostics`.
   */
  constructor(
    raw: RawLab,
    source: LabSource,
    readFile: ReferencedFileReader,
    { dropped, diagnostics }: { readonly dropped: ReadonlySet<string>; readonly diagnostics: DiagnosticCollector },
    { driver, dpvsPorts, findBuild = ok }: ResolverOptions = {},
  ) {
    this.#findBuild = findBuild;
    this.driver = driver;
    this.ports = dpvsPorts;
    this.raw = raw;
    this.#source = source;
    this.#readFile = readFile;
    this.#dropped = dropped;
    this.#incompleteSections = new Set([...dropped].map((entry) => entry.slice(0, entry.indexOf('.'))));
    this.#diagnostics = diagnostics;
  }

  /** Returns whether invalid entries were removed from a section. Used to suppress follow-on errors. */
  isIncomplete(section: string): boolean {
    return this.#incompleteSections.has(section);
  }

  /** Returns whether an entry was removed as invalid. */
  isInvalidEntry(entry: string): boolean {
    return this.#dropped.has(entry) || this.#dropped.has(entry.slice(0, entry.indexOf('.') + 1));
  }

  reportError(
    path: YamlPath,
    message: string,
    target: 'key' | 'value' = 'value',
    related?: { message: string; path: YamlPath },
  ): void {
    this.#diagnostics.add(() => this.#source.createDiagnostic(path, message, target, related));
  }

  /** Records an address as used, or reports a conflict. */
  claimAddress(address: Address, path: YamlPath, usage: string): void {
    const other = this.#claims.get(address.text);
    if (other) this.#reportConflict(address, path, other);
    else this.#claims.set(address.text, { path, usage });
  }

  /** Reports an address that already has an owner, without recording it. */
  checkUnclaimed(address: Address, path: YamlPath): void {
    const other = this.#claims.get(address.text);
    if (other) this.#reportConflict(address, path, other);
  }

  #reportConflict(address: Address, path: YamlPath, other: { path: YamlPath; usage: string }): void {
    this.reportError(path, `${address.text} is already in use`, 'value', {
      message: `it is ${other.usage}`,
      path: other.path,
    });
  }

  resolveSegments(): void {
    for (const [name, value] of Object.entries(this.raw.segments)) {
      const path = ['segments', name];
      const reservedReason = getDeviceNameConflict(name);
      if (reservedReason !== undefined)
        this.reportError(path, `a segment cannot be named "${name}": ${reservedReason}`, 'key');
      const longForm = typeof value === 'object' && 'subnet' in value ? value : undefined;
      const subnetPath = longForm ? [...path, 'subnet'] : path;
      const list = longForm ? longForm.subnet : (value as Exclude<typeof value, { subnet: unknown }>);
      if (longForm?.mtu !== undefined) this.mtus.set(name, longForm.mtu);
      const texts = list === 'none' ? [] : [list].flat();
      const subnets: Subnet[] = [];
      for (const [i, text] of texts.entries()) {
        const network = this.#parseSegmentSubnet(text, Array.isArray(list) ? [...subnetPath, i] : subnetPath);
        if (!network) continue;
        for (const [other, existingSubnets] of [...this.segments, [name, subnets] as const]) {
          if (existingSubnets.some((t) => subnetsOverlap(network, t)))
            this.reportError(
              subnetPath,
              `${text} overlaps ${other === name ? 'another subnet' : 'the subnet'} of segment "${other}"`,
              'value',
              {
                message: `"${other}" is declared here`,
                path: ['segments', other],
              },
            );
        }
        subnets.push(network);
      }
      this.segments.set(name, subnets);
    }
  }

  #parseSegmentSubnet(text: string, path: YamlPath): Subnet | undefined {
    const subnet = parseSubnet(text);
    if (!subnet) return undefined;
    const network = toNetwork(subnet);
    const kind = describeSpecialAddress(network.address);
    if (kind !== undefined) this.reportError(path, `${text} cannot be a subnet: ${network.address.text} is ${kind}`);
    if (network.address.text !== subnet.address.text) {
      this.reportError(path, `${text} has host bits set; the subnet is ${network.address.text}/${network.prefix}`);
    }
    return network;
  }

  /** Clears the host bits of a subnet, and reports an error if any were set. */
  resolveNetwork(text: string, subnet: Subnet, path: YamlPath, target: 'key' | 'value' = 'value'): Subnet {
    const network = toNetwork(subnet);
    if (network.address.text !== subnet.address.text)
      this.reportError(
        path,
        `${text} has host bits set; the network is ${network.address.text}/${network.prefix}`,
        target,
      );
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

  /** Reads a referenced file, or reports an error at `path`. Only a file that is merely copied may be external. */
  readUserFile(name: string, path: YamlPath, { mayBeExternal = false } = {}): UserFile | undefined {
    const result = this.#readFile(name, mayBeExternal);
    if (!result.ok) {
      this.reportError(path, `the file "${name}" ${result.error}`);
      return undefined;
    }
    const { bytes, mode, external } = result.value;
    return { path: name, base64: external ? '' : bytes.toString('base64'), mode, ...(external && { external }) };
  }

  /** Returns a package version as it is, and a path as `locateBuild` does. */
  resolveBuild(name: string, kind: Parameters<BuildLocator>[1], path: YamlPath): string | undefined {
    return PROGRAM_VERSION_PATTERN.test(name) ? name : this.locateBuild(name, kind, path);
  }

  /** Returns the absolute path of a build, or reports an error. */
  locateBuild(name: string, kind: Parameters<BuildLocator>[1], path: YamlPath): string | undefined {
    const result = this.#findBuild(name, kind);
    if (!result.ok) this.reportError(path, `"${name}" ${result.error}`);
    return result.ok ? result.value : undefined;
  }

  resolveKeepalivedBuild({ name, driver }: Pick<LabNode, 'name' | 'driver'>, build: string, path: YamlPath) {
    if (driver !== undefined && drivers[driver].customKeepalived)
      return build === BUNDLED_BUILD ? build : this.resolveBuild(build, 'file or folder', path);
    const reason = driver ? `driver ${driver} only works with the keepalived of its own build` : 'it is not a director';
    this.reportError(path, `"${name}" cannot run another keepalived: ${reason}`);
    return undefined;
  }

  /** Finds a node by name. Reports an error if it does not exist or has the wrong kind. */
  resolveNodeName(
    nodes: readonly LabNode[],
    name: string,
    kind: LabNode['kind'] | undefined,
    path: YamlPath,
    target: 'key' | 'value' = 'value',
  ): LabNode | undefined {
    if (this.isInvalidEntry(`nodes.${name}`)) return undefined;
    const node = nodes.find((n) => n.name === name);
    if (!node) {
      const candidates = nodes.filter((n) => kind === undefined || n.kind === kind).map((n) => n.name);
      this.reportError(path, `there is no node "${name}"${didYouMean(name, candidates)}`, target);
    } else if (kind !== undefined && node.kind !== kind) {
      this.reportError(path, `"${name}" is a ${node.kind}; expected a ${kind}`, target, {
        message: `"${name}" is declared here`,
        path: ['nodes', name],
      });
      return undefined;
    }
    return node;
  }

  /** Like `resolveNodeName`, for a real server. A director can be one too. */
  resolveRealServerName(nodes: readonly LabNode[], name: string, path: YamlPath, target?: 'key'): LabNode | undefined {
    const isDirector = nodes.some((n) => n.name === name && n.kind === 'director');
    return this.resolveNodeName(nodes, name, isDirector ? 'director' : 'realserver', path, target);
  }
}
