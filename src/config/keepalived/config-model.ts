import type { DriverName, Mode } from '../../core/model/keywords.ts';
import type { ConnectionLimit, DpvsServiceOptions, TunnelOptions } from '../../core/model/service.ts';
import { type Address, subnetContains } from '../../core/net/cidr.ts';
import type { ConfigLocation } from './notes.ts';

/** A keyword with its arguments and optional block. */
export interface ConfigStatement {
  readonly tokens: readonly string[];
  readonly location: ConfigLocation;
  readonly block?: Block | undefined;
}

/** The statements between two braces, or those of a whole file. */
export type Block = readonly ConfigStatement[];

/** The parts of a director's keepalived.conf that a lab can represent. Times are in milliseconds. */
export interface DirectorConfig {
  /** The file that it was read from. */
  readonly file: string;
  /** The director's name in `@host` conditionals, if the configuration uses them. */
  readonly host?: string | undefined;
  /** The top-level statements in the order in which keepalived reads them, with includes expanded. */
  readonly tree: Block;
  readonly instances: readonly VrrpInstanceConfig[];
  readonly services: readonly VirtualServerConfig[];
  /** Firewall marks of services whose addresses and ports are not known. */
  readonly marks: readonly number[];
  /** The scripts, processes and files that instances can track, by `getTrackerKey`. */
  readonly trackers: ReadonlyMap<string, TrackerConfig>;
  readonly staticAddresses: readonly ConfiguredAddress[];
  /** The addresses that health checks are sent from (`bindto`), other than VIPs. */
  readonly checkSources: readonly Address[];
  /** Gateways of the routes that keepalived sets. */
  readonly gateways: readonly Address[];
  /** Local addresses of Full-NAT (DPVS). */
  readonly lips: readonly Address[];
  /** Addresses and networks on the ports of DPVS, other than the director's own. `dev` is the port's kernel device. */
  readonly portAddresses: readonly ConfiguredAddress[];
  /** The DPVS port of each kernel device that VRRP uses. */
  readonly ports: ReadonlyMap<string, string>;
  readonly snat: readonly SnatConfig[];
  readonly timeouts?: { readonly tcpMs: number; readonly finMs: number; readonly udpMs: number } | undefined;
  /** One entry for each reference to a program. */
  readonly programs: readonly ReferencedProgram[];
  /** The accounts under which programs run. */
  readonly users: readonly {
    readonly location: ConfigLocation;
    readonly user: string;
    readonly group: string | undefined;
  }[];
  readonly mailServer: MailServerConfig | undefined;
  /** The BFD sessions, with the settings that their peer must match. */
  readonly bfdSessions: readonly {
    readonly name: string;
    readonly peer: Address;
    readonly source: Address | undefined;
    readonly isMultihop: boolean;
    /** The shortest interval at which it accepts packets. */
    readonly minRxMs: number;
  }[];
  /** The commands that configure DPVS, if the file is a script or a transcript. */
  readonly script?: string | undefined;
  /** The driver that this configuration requires. Undefined if kernel LVS accepts it. */
  readonly driver: DriverName | undefined;
}

/** An inclusive range of addresses. */
export interface AddressRange {
  readonly first: Address;
  readonly last: Address;
}

/** A DPVS match service that translates the source address of one protocol. */
export interface SnatConfig {
  readonly location: ConfigLocation;
  readonly protocol: string;
  readonly source: AddressRange;
  readonly destination: AddressRange | undefined;
  /** The incoming and outgoing ports. */
  readonly iif: string | undefined;
  readonly oif: string;
  readonly to: Address;
  /** With `alpha`, the MISC_CHECK that must succeed before the address is used. */
  readonly alphaCheck?: { readonly command: string; readonly intervalMs: number } | undefined;
}

export interface MailServerConfig {
  /** A name or an address. */
  readonly host: string;
  readonly port: number;
  readonly hasRecipients: boolean;
  readonly location: ConfigLocation;
}

/** A program that the configuration runs. */
export interface ReferencedProgram {
  /** The name or path on the original machine. */
  readonly path: string;
  readonly statement: ConfigStatement;
  /** The top-level block that has the statement, such as `vrrp_instance VI_1`. */
  readonly owner: string;
}

/** Why a lab cannot test a part of a configuration. */
export interface ImportBlocker {
  readonly location: ConfigLocation;
  readonly text: string;
}

/** An address that a configuration puts on a device. */
export interface ConfiguredAddress {
  readonly address: Address;
  /** Undefined for a host address written without a prefix. */
  readonly prefix: number | undefined;
  readonly dev: string | undefined;
  /** False for a deprecated IPv6 address, which the kernel does not select as a source. */
  readonly usableAsSource: boolean;
  /** Whether the instance fails with the address's device. */
  readonly isTracked: boolean;
  readonly location: ConfigLocation;
}

export interface VrrpInstanceConfig {
  readonly name: string;
  readonly location: ConfigLocation;
  /** The last occurrence of each keyword. */
  readonly keywordLocations: ReadonlyMap<string, ConfigLocation>;
  readonly startsAsMaster: boolean;
  readonly device: string | undefined;
  readonly id: number;
  readonly priority: number;
  readonly advertIntervalMs: number;
  readonly version: 2 | 3 | undefined;
  readonly password: string | undefined;
  /** How adverts are authenticated: `PASS`, `AH`, `auth_hmac` or `none`. */
  readonly authentication: string;
  readonly vips: readonly ConfiguredAddress[];
  readonly source: Address | undefined;
  readonly peers: readonly { readonly address: Address; readonly location: ConfigLocation }[];
  readonly group: string | undefined;
  readonly preempt: boolean;
  readonly preemptDelayMs: number;
  readonly startupDelayMs: number;
  readonly garpRefreshMs: number;
  readonly sync: string | undefined;
  readonly syncDaemon: boolean;
  readonly tracked: readonly TrackedItemConfig[];
  /** The lines of its own `track_bfd` block, and of its sync group's. */
  readonly trackedBfd: Block;
  /** What uses the virtual MAC address: both addresses and adverts (`all`), or only the addresses. */
  readonly vmac: 'all' | 'addresses' | undefined;
  /** The director's own address on an IPvlan device that holds the addresses. */
  readonly ipvlan: string | undefined;
  readonly promote: boolean;
  /** Whether `smtp_alert` applies to the instance. */
  readonly sendsMail: boolean;
  /** The keyword that makes keepalived drop packets to the VIPs with netfilter rules, unless the priority is 255. */
  readonly noAcceptLocation: ConfigLocation | undefined;
  /** Set if the instance cannot be imported. */
  readonly importBlocker: ImportBlocker | undefined;
}

/** Something that an instance tracks, directly or through its sync group. */
export interface TrackedItemConfig {
  readonly kind: TrackerConfig['kind'] | 'interface';
  readonly name: string;
  readonly weight: number | undefined;
  readonly location: ConfigLocation;
}

export interface TrackerConfig {
  readonly kind: 'script' | 'process' | 'file';
  readonly name: string;
  /** The command, the name of the process, or the path of the file. */
  readonly target: string;
  readonly intervalMs: number;
  /** How long a script may run, if that is not its interval. */
  readonly timeoutMs: number | undefined;
  readonly weight: number;
  readonly rise: number;
  readonly fall: number;
  /** How long keepalived waits before it reacts to the start or end of a process. */
  readonly delayMs: number;
  /** How many instances of a process must run. */
  readonly quorum: number;
  readonly location: ConfigLocation;
}

/** A virtual service: one address and port. */
export interface VirtualServerConfig {
  readonly location: ConfigLocation;
  readonly vip: Address;
  readonly port: number;
  /** The firewall mark, for an fwmark service. */
  readonly mark: number | undefined;
  readonly protocol: string;
  readonly mode: Mode;
  readonly scheduler: string;
  readonly hashesPort: boolean;
  /** Whether a hash scheduler falls back to another server when the selected one is unavailable. */
  readonly fallsBack: boolean;
  readonly persistence: { readonly timeoutMs: number; readonly mask: number | undefined } | undefined;
  readonly persistenceEngine?: { readonly name: string; readonly location: ConfigLocation } | undefined;
  /** One-packet scheduling: each datagram is scheduled separately. */
  readonly ops: boolean;
  readonly dpvs: DpvsServiceOptions;
  /** The LIPs that the configuration gives a Full-NAT service. */
  readonly lips: readonly Address[];
  readonly realServers: readonly RealServerConfig[];
  readonly intervalMs: number;
  readonly quorum?: { readonly weight: number; readonly up?: string; readonly down?: string } | undefined;
  /** The margin above the quorum needed to gain it, and below the quorum needed to lose it. */
  readonly hysteresis?: { readonly weight: number; readonly location: ConfigLocation } | undefined;
  /** With `alpha`, servers start as down. With `omega`, quorum_down also runs at shutdown. */
  readonly alpha: boolean;
  readonly omega: boolean;
  /** The ha_suspend statement, if effective. It suspends health checks on a director that does not have the VIP. */
  readonly haSuspendLocation?: ConfigLocation | undefined;
  readonly sorry?: { readonly address: Address; readonly port: number; readonly location: ConfigLocation } | undefined;
  /** Set if the service cannot be imported. */
  readonly importBlocker: ImportBlocker | undefined;
}

export interface RealServerConfig {
  readonly statement: ConfigStatement;
  readonly address: Address;
  /** The port at which packets arrive. */
  readonly port: number;
  /** The port in the `real_server` statement, which is the default port for health checks. */
  readonly declaredPort: number | undefined;
  /** The server's forwarding mode, which defaults to that of the service. */
  readonly mode: Mode;
  readonly tunnel: ImportedTunnel;
  readonly weight: number;
  readonly limit: ConnectionLimit | undefined;
  readonly inhibit: boolean;
  readonly checkers: readonly CheckerConfig[];
}

export type CheckerKind = 'tcp' | 'http' | 'ssl' | 'misc' | 'dns' | 'udp' | 'ping' | 'smtp';

/** A page that HTTP_GET or SSL_GET requests. */
export interface CheckerUrl {
  readonly path: string;
  /** The Host header, if it is not the real server's address. */
  readonly host: string | undefined;
  /** The expected status, unless 200 is accepted. */
  readonly status?: number | undefined;
  /** The MD5 of the expected content, and a regular expression that it must match. */
  readonly digest?: string | undefined;
  readonly regex?: string | undefined;
}

/** A health check of a real server. */
export interface CheckerConfig {
  readonly kind: CheckerKind;
  readonly statement: ConfigStatement;
  readonly timeoutMs: number;
  readonly intervalMs: number;
  readonly retry: number;
  readonly retryDelayMs: number;
  /** Maximum delay before the first check. Defaults to one interval. */
  readonly warmupMs: number | undefined;
  readonly port: number | undefined;
  /** The command that is run, or the name that is looked up. */
  readonly target: string;
  /** The URLs that HTTP_GET or SSL_GET requests in order. Empty for other checks. */
  readonly pages: readonly CheckerUrl[];
  /** The record type of a DNS query. */
  readonly type: string;
  readonly dynamic: boolean;
  /** The statements about page content that only the production servers can meet. */
  readonly contentRequirements: readonly string[];
  /** Why the check would fail against the lab's servers or cannot be expressed in a lab file. */
  readonly importBlocker: ImportBlocker | undefined;
}

/** A tunnel encapsulation: undefined for plain IP-in-IP, or `unknown` if a lab file cannot express it. */
export type ImportedTunnel = TunnelOptions | 'unknown' | undefined;

/** The prefix length assumed when only an address is known. */
export const DEFAULT_PREFIX = { 4: 24, 6: 64 } as const;

/** Returns whether an address is on the subnet of a configured one, which is guessed if that has no prefix length. */
export function isNextTo({ address, prefix }: ConfiguredAddress, other: Address): boolean {
  return subnetContains({ address, prefix: prefix ?? DEFAULT_PREFIX[address.family] }, other);
}

/** Returns whether one of the items has an address. */
export function includesAddress(items: readonly { readonly address: Address }[], { text }: Address): boolean {
  return items.some(({ address }) => address.text === text);
}

/** Lists the addresses of all VRRP instances of a director. */
export function listVips({ instances }: Pick<DirectorConfig, 'instances'>): readonly ConfiguredAddress[] {
  return instances.flatMap(({ vips }) => vips);
}

/**
 * Returns whether no statement puts a service's VIP on the director, although clients must resolve it: it is in the
 * subnet of a VRRP address. A VIP in another subnet may be routed to the director.
 */
export function isVipUnmanaged(config: DirectorConfig, { vip, mark, quorum }: VirtualServerConfig): boolean {
  const isAssigned = includesAddress([...listVips(config), ...config.staticAddresses], vip);
  if (isAssigned || mark !== undefined || quorum?.up !== undefined) return false;
  return listVips(config).some((floating) => isNextTo(floating, vip));
}
