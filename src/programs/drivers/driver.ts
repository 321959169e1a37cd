import type { IdleTimer } from '../../core/model/idle-timeouts.ts';
import type { DriverName, Mode, PortBackend, Protocol, Scheduler } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getLinks, type Link } from '../../core/model/lookup.ts';
import type { Machine } from '../../core/model/machine.ts';
import type { ContainerRequirements, ImageInspector, LabNode } from '../../core/model/node.ts';
import type { DpvsServiceOptions, RealServer, VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import type { NodeConfig } from '../../nodes/base/node-config.ts';
import type { Image } from '../../nodes/images/images.ts';
import type { CapabilityProbe, InterfaceSetup } from '../../nodes/kernels/kernel.ts';
import type { AnnouncementSource } from '../frr/domain.ts';
import type { CheckerProcess } from './checkers.ts';
import type { ConfiguredTable } from './configured-table.ts';
import type { AssignedAddress, ServiceTable, TableConnection, TableRealServer, TableTimeouts } from './table-entry.ts';

/** Runs a command inside a node and returns its output. */
export type RunInNode = (command: readonly string[]) => Promise<string>;

/** The lab-file key of each option that only DPVS has. */
export const DPVS_OPTION_KEYS = {
  synproxy: 'synproxy',
  proxyProtocol: 'proxy_protocol',
  allow: 'allow',
  deny: 'deny',
  establishedTimeoutMs: 'established_timeout',
  expiresQuiescent: 'expire_quiescent',
  passiveHealth: 'passive_health',
} as const satisfies Record<keyof DpvsServiceOptions, string>;
type DpvsOptionKey = (typeof DPVS_OPTION_KEYS)[keyof DpvsServiceOptions];

/** A service feature that a driver does not support, with the lab-file key that enables it. */
export interface UnsupportedServiceFeature {
  readonly key:
    | 'port'
    | 'mode'
    | 'protocol'
    | 'scheduler'
    | 'fallback'
    | 'vip'
    | 'mark'
    | 'ops'
    | 'suspend'
    | 'health'
    | 'lips'
    | 'tunnel'
    | 'limit'
    | DpvsOptionKey;
  /** Set if the key belongs to a real server rather than to the service. */
  readonly realServer?: string;
  readonly reason: string;
}

/** A lab setting that a driver does not support. */
export interface UnsupportedLabSetting {
  /** The key path in the lab file. */
  readonly path: readonly (string | number)[];
  readonly reason: string;
}

/** The subset of a lab that determines how a director is configured. */
export type DriverLabView = Pick<Lab, 'nodes' | 'services' | 'snat' | 'vrrp' | 'ospf' | 'bgp' | 'staticDomains'>;

/** How the driver's admin tool is expected to list a service. */
interface ExpectedTableEntry {
  /** How packets are forwarded to each real server (`TableRealServer.forward`). */
  readonly forward: string;
  /** `TableService.flags`. */
  readonly flags: readonly string[];
}

/** The table entry expected for one protocol of an SNAT rule. */
export interface ExpectedSnatEntry {
  /** The match expression (`TableService.address`). */
  readonly address: string;
  readonly scheduler: string;
  readonly realServers: readonly Pick<TableRealServer, 'address' | 'port' | 'forward' | 'weight'>[];
}

/** Prints a director's table on every change, periodically and on request (images/node/src/monitor/monitor.c). */
interface TableMonitor {
  /** @param withRates Asks for connection rates, even if reading them takes extra time. */
  buildCommand(withRates?: boolean): readonly string[];
  /**
   * Parses one table.
   * @throws ObservationError if the output is malformed.
   */
  parse(text: string): ServiceTable;
}

/** The addresses and subnets on a service's lists. */
export type AccessLists = Required<Pick<VirtualService, 'allow' | 'deny'>>;

/**
 * How a real server is taken out of service. `removed` deletes it from the table, which also invalidates its
 * persistence templates. `drained` sets its weight to 0, so it gets no new connections.
 */
export type ServerExclusion = 'removed' | 'drained';

/** Real servers that return to service with their weights, and others that then leave it. */
interface ServerChange {
  readonly exclusion: ServerExclusion;
  readonly restored: readonly RealServer[];
  readonly excluded: readonly RealServer[];
}

/**
 * Inspects and modifies the load balancer on a running director.
 * Query methods run immediately and throw ObservationError if the output cannot be parsed. Modifying methods only
 * return the command, so that the caller can record an undo command before running it.
 */
export interface BalancerAdmin {
  /** Returns the complete table. */
  readTable(): Promise<ServiceTable>;
  /** Returns only services, real servers and weights. Runs a single command, so it is suitable for polling. */
  readServers(): Promise<ServiceTable>;
  /** Returns the health checks that are running, with their latest results. */
  readCheckers(): Promise<CheckerProcess>;
  /** Returns the command that sets the weight of a real server in the table. */
  setWeight(service: VirtualService, realServer: RealServer, weight: number): readonly string[];
  /** Returns one command for the whole change. It may restore a server that is not excluded. */
  changeServers(service: VirtualService, change: ServerChange): readonly string[];
  /**
   * Returns the command that restores a real server's weight; if the server has been removed meanwhile, the health
   * checker adds it again.
   */
  restoreWeight(service: VirtualService, realServer: RealServer, weight: number): readonly string[];
  /** Returns the command that deletes all services, or the one that brings them back if they were deleted. */
  changeTable(action: 'flush' | 'restore'): readonly string[];
  /** Returns the command that deletes a VIP, or the one that adds it again if it was deleted. */
  changeVip(action: 'delete' | 'restore', vip: string): readonly string[];
  /**
   * Returns all connection entries: local ones, those synchronised from another director, and persistence templates.
   */
  listConnections(): Promise<readonly TableConnection[]>;
  readTakeoverSettings(): Promise<TakeoverSettings>;
  /**
   * Has the director schedule at least `count` made-up IPv4 clients, without any traffic on a link. Returns the endpoint of
   * each one's real server, or an empty string. In one `round`, all directors get the same clients.
   */
  scheduleClients?(service: VirtualService, count: number, round: number): Promise<readonly string[]>;
  /** Returns the command that puts a service's real servers back in their present order, on which a hash table depends. */
  saveServerOrder?(service: VirtualService): Promise<readonly string[]>;
  /** Returns persistence templates: a client, or a network of clients, and the real server to which it is assigned. */
  listTemplates(): Promise<readonly TableConnection[]>;
  /** Returns the director's current addresses, including VIPs and LIPs but not link-local addresses. */
  listAddresses(): Promise<readonly AssignedAddress[]>;
  /**
   * Describes how the network state managed by the load balancer differs from the lab, such as missing addresses and
   * routes or addresses of other nodes.
   */
  findDifferences(lab: Lab): Promise<readonly string[]>;
  /** Present if the driver `supportsAccessLists`. */
  readAccessLists?(service: VirtualService): Promise<AccessLists>;
  /** Describes the load balancer's version and how it runs, for reports. */
  describe(): Promise<string>;
  /** Returns how many connections have failed to allocate a LIP port so far. */
  countPortAllocationFailures(): Promise<number>;
}

/** The user-space program that forwards a director's traffic. */
export interface DataPlane {
  readonly program: string;
  /**
   * How long keepalived and OSPF take to detect that the program has died or hung, with a breakdown. Absent if their
   * own packets pass through it, because they then go silent immediately.
   */
  readonly detection?: { readonly ms: number; readonly description: string };
  /** How long the director takes to return to service after the program restarts. */
  readonly recovery: { readonly ms: number; readonly description: string };
}

/** An additional host requirement of one director, and the probe that tests for it. */
export interface DirectorRequirement {
  readonly name: string;
  /** Device files required on the engine host. */
  readonly devices: readonly string[];
  readonly capabilityProbe: CapabilityProbe;
}

/** The parts of a director's network that are configured in the kernel, as on any other node. */
export interface KernelNetworkScope {
  /** If false, links can only be configured after the load balancer has created them. */
  readonly interfaces: boolean;
  /** Creates the interfaces, if they are not the NICs. */
  readonly interfaceSetup?: InterfaceSetup;
  /** The links that the kernel has. */
  readonly links: readonly Link[];
  /** Link addresses and routes. */
  readonly addresses: boolean;
  /** Bonds, VLANs, bridges and tunnels. */
  readonly devices: boolean;
  /** If false, the user's setup script can only run after the load balancer has started. */
  readonly setup: boolean;
}

/** Returns the scope of a node whose kernel manages its whole network. */
export function getFullKernelScope(node: LabNode): KernelNetworkScope {
  return { interfaces: true, links: getLinks(node), addresses: true, devices: true, setup: true };
}

/**
 * What carries the client address to a real server: a TCP option (TOA), UOA as an IP option or as a protocol of its own
 * (`opp`), or a PROXY protocol header.
 */
export type ClientOption = 'toa' | 'uoa' | 'opp' | 'proxy';

/** The lines of each section that `MachineSupport.readCommand` has printed. */
export type StateListings = Readonly<Record<string, readonly string[]>>;

/** What a load balancer outside the kernel adds to a blank director. */
export interface MachineSupport {
  addToImage(machine: Image): Image;
  /** Depends on nothing but the node. */
  configure(node: LabNode): Partial<NodeConfig>;
  /** Prints the load balancer's state in sections. */
  readonly readCommand: readonly string[];
  /** Returns the commands that take an empty load balancer to that state. */
  listCommands(state: StateListings): readonly string[];
  readNetwork(node: LabNode, state: StateListings): Pick<Machine, 'addresses' | 'routes'>;
}

/** A load balancer implementation: its capabilities, and how to provision and administer a director. */
export interface Driver {
  readonly name: DriverName;
  readonly modes: readonly Mode[];
  readonly families: readonly (4 | 6)[];
  readonly schedulers: readonly Scheduler[];
  readonly protocols: readonly Protocol[];
  /** Whether a service can have allow and deny lists. */
  readonly supportsAccessLists?: true;
  /** Whether one table entry can match several ports, using port 0 or a firewall mark. */
  readonly supportsMultiPortEntries: boolean;
  /** The error to report if a VIP and its real servers differ in address family. Undefined if that is supported. */
  readonly mixedFamilyError: string | undefined;
  /** Returns unsupported features and conflicts with other services that the lists above do not cover. */
  validateService(service: VirtualService, services: readonly VirtualService[]): readonly UnsupportedServiceFeature[];
  /** Returns the lab settings that are not supported on this director. */
  validateDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[];

  /** Returns an error message if a user-supplied build is missing. Does not run the build. */
  checkBuild(): string | undefined;
  /** Returns whether the driver needs a user-supplied build, and none is installed or named. */
  isBuildAbsent?(): boolean;
  /** Looks up a user-supplied build on the engine. Call this before `checkBuild` and `image`. */
  inspectBuild?(engine: ImageInspector): Promise<void>;
  /** Describes where the user-supplied build comes from. */
  describeBuild?(): string;
  /** Set if the driver has its own keepalived. */
  readonly keepalivedFork?: {
    /** The prefixes of the statements that only it accepts. */
    readonly statements: readonly string[];
    /** Returns the name by which it knows the port of a director's interface. */
    getPort(node: LabNode, device: string): string;
  };
  /** The base image for the user's build, if it differs from the standard node image. */
  readonly runtime?: Image;
  /** Returns the image of a director's container. */
  image(): Image;
  /**
   * The supported port types, each mapping an interface index to its kernel name. Undefined if the kernel forwards the
   * traffic.
   */
  readonly ports?: Readonly<Record<PortBackend, (index: number) => string>>;
  /** Maximum worker threads per director. Undefined if the driver has no workers. */
  readonly maxWorkers?: number;
  /**
   * Returns whether a flow is rescheduled as soon as its real server is removed from the table. Otherwise its packets
   * are dropped until the connection entry expires.
   */
  reschedulesFlows(node: LabNode): boolean;
  /** Returns whether persistent clients are still sent to a real server with weight 0. */
  persistsToDrainedServers(node: LabNode): boolean;
  /** Whether keepalived notices that a VRRP address was deleted, and adds it again. */
  readonly restoresDeletedVips: boolean;
  /** Whether a director that is not blank can run on a guest kernel instead of the host kernel. */
  readonly supportsGuestKernels: boolean;
  readonly machine?: MachineSupport;
  /** Container requirements, including memory, in addition to those of the kernel. */
  readonly needs: Pick<ContainerRequirements, 'capabilities' | 'devices' | 'tmpfs' | 'memoryMb'>;
  /** Returns any additional requirement of this particular director. */
  getExtraRequirement(node: LabNode): DirectorRequirement | undefined;
  /**
   * Returns the program whose failure takes the director out of VRRP and OSPF. Undefined if the kernel forwards the
   * traffic.
   */
  dataPlane?(node: LabNode): DataPlane;
  /** Whether OSPF learns the VIPs from interface addresses or from kernel routes. */
  readonly announces: AnnouncementSource;
  /** Returns the parts of the director's network that the kernel manages. The load balancer manages the rest. */
  getKernelScope(lab: Lab, node: LabNode): KernelNetworkScope;
  /**
   * Returns the director's files, addresses, filters and programs. For a `manual` director, returns only the
   * prerequisites.
   */
  configureDirector(lab: Lab, node: LabNode): NodeConfig;

  /** Explains a startup failure and its fix, given the node's output. Returns undefined if the cause is unknown. */
  explainStartFailure(output: string): string | undefined;

  /** Tests whether the load balancer works on a given kernel. */
  readonly capabilityProbe: CapabilityProbe;

  /** Connection timeouts in seconds, used when the lab sets none. */
  readonly defaultTimeouts: TableTimeouts;
  /** Returns how the timer of a service's idle TCP connections differs from a silent one with the lab's timeout. */
  findIdleTimer?(node: LabNode, service: VirtualService): Partial<IdleTimer>;
  /** Whether the timeouts can be read from a running director. */
  readonly reportsTimeouts: boolean;
  /**
   * Returns how long a closed connection stays in the table and keeps its persistence template alive. `timeouts` is in
   * seconds.
   */
  connectionLingerMs(service: VirtualService, timeouts: TableTimeouts): number;
  /** How much longer a template lives if a connection still references it when it expires. */
  readonly templateExtensionMs: number;
  /** Whether the director decrements the inner TTL when it encapsulates a packet. */
  readonly tunnelDecrementsTtl: boolean;
  /** Returns how long a connection or template may outlive its timeout. */
  maxExpiryDelayMs(timeoutMs: number): number;
  /**
   * Returns the option that Full-NAT uses to pass the client address to real servers. Undefined if there is none or the
   * mode preserves the address.
   */
  clientOption(service: VirtualService, node: LabNode): ClientOption | undefined;
  /** Returns whether synproxy advertises a zero window until the real server is connected. */
  closesSynproxyWindow?(node: LabNode): boolean;
  /** Describes each setting in the user's files that the driver overrides, starting with its file and line. */
  listOverrides?(node: LabNode): readonly string[];
  /** Returns how a correctly configured service appears in the table. */
  getExpectedEntry(service: VirtualService): ExpectedTableEntry;
  /** Returns the table that a text asks for as a director's keepalived.conf, whose includes are among the node's files. */
  parseConfiguredTable(node: LabNode, text: string): ConfiguredTable;
  /** Returns the table entries for an SNAT rule. Empty if SNAT is implemented outside the table. */
  getExpectedSnatEntries(node: LabNode, rule: SnatRule): readonly ExpectedSnatEntry[];
  /** Streams the complete table, without statistics, at the resolution that tests need. */
  readonly tableMonitor: TableMonitor;
  /** Replaces the monitor's command on an emulated CPU, if a reading takes seconds there. */
  readonly buildSlowMonitorCommand?: (intervalMs: number, withRates?: boolean) => readonly string[];
  /** Creates the admin interface for a running director. `run` executes commands on that director. */
  createAdmin(run: RunInNode, node: LabNode): BalancerAdmin;
}

/** The settings with which a running director can take over the connections of another. */
export interface TakeoverSettings {
  /** A `master` sends connections, and a `backup` receives them. `options` are as `ipvsadm -L --daemon` lists them. */
  readonly syncDaemons: readonly { readonly role: string; readonly options: string }[];
  readonly hasSloppyTcp: boolean;
}
