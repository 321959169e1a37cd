import { getAddressFamily, getServicesWithSameMark, splitServiceByMode } from '../../core/model/lookup.ts';
import {
  type IpvsTimeouts,
  isVirtualService,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import { formatAddress, formatEndpoint, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { groupBy } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { findModeByMethodName } from './methods.ts';

/** A director's virtual server table, in a driver-independent form. */
export interface ServiceTable {
  readonly services: readonly TableService[];
  /** The director that the table was read from. */
  readonly director?: string;
  /** Present only if requested. */
  readonly timeouts?: TableTimeouts;
}

/** Connection timeouts in seconds: established TCP, TCP after a FIN, and UDP. */
export interface TableTimeouts {
  readonly tcp: number;
  readonly fin: number;
  readonly udp: number;
}

/** Rounds a lab's timeouts up to seconds. */
export function toTableTimeouts({ tcpMs, finMs, udpMs }: IpvsTimeouts): TableTimeouts {
  return { tcp: Math.ceil(tcpMs / 1000), fin: Math.ceil(finMs / 1000), udp: Math.ceil(udpMs / 1000) };
}

export interface TableService {
  /** tcp, udp, sctp, fwm (firewall mark) or match (DPVS match expression). */
  readonly protocol: string;
  /** The VIP, firewall mark or match expression. */
  readonly address: string;
  readonly port: number;
  /** Set only for firewall marks. */
  readonly family?: 4 | 6;
  readonly scheduler: string;
  /** Seconds; absent if the service is not persistent. */
  readonly persistence?: number;
  /** Prefix length by which persistence groups clients. Absent if each address is tracked separately. */
  readonly mask?: number;
  /** Any other flags that the admin tool prints, such as `(sh-port)`, `ops` or `pe sip`. */
  readonly flags: readonly string[];
  readonly realServers: readonly TableRealServer[];
}

export interface TableRealServer {
  readonly address: string;
  /** Set if the real server is the director itself and is listed under this loopback address instead of `address`. */
  readonly loopback?: string;
  readonly port: number;
  /** The forwarding method as the admin tool prints it, such as Masq, Route, Tunnel or FullNat. */
  readonly forward: string;
  readonly weight: number;
  readonly activeConnections: number;
  readonly inactiveConnections: number;
  /**
   * Connection thresholds: the server gets no new connections from `upper` until it falls to `lower`. 0 means no limit.
   * Present only if requested.
   */
  readonly upper?: number;
  readonly lower?: number;
  /** The kind of tunnel, `n/a` if there is none; only if requested. */
  readonly tunnel?: string;
  /** Totals since the server was added; only if requested. */
  readonly stats?: TrafficCounters;
  /** Per-second rates, averaged over the last few seconds; only if requested. */
  readonly rate?: TrafficCounters;
}

/** A connection entry, or a persistence template if the client port is 0. */
export interface TableConnection {
  readonly client: string;
  readonly clientPort: number;
  /** The service's address and port. */
  readonly address: string;
  readonly port: number;
}

/** An address on a node's interface, in CIDR notation (`192.168.100.254/32`). */
export interface AssignedAddress {
  readonly interface: string;
  /** The data plane's name for that interface, if the address is there and not in the kernel. */
  readonly port?: string;
  readonly address: string;
}

/** Connections, packets and bytes: in total, or per second. */
export interface TrafficCounters {
  readonly connections: number;
  readonly inPackets: number;
  readonly outPackets: number;
  readonly inBytes: number;
  readonly outBytes: number;
}

/** The fields that identify a service in a director's table. */
export type TableEntryKey = Pick<TableService, 'protocol' | 'address' | 'port' | 'family'>;

/** Returns the table key of a lab service. */
export function getTableEntryKey({ vip, port, protocol, entry }: VirtualService): TableEntryKey {
  if (entry?.kind === 'mark')
    return { protocol: 'fwm', address: String(entry.mark), port: 0, family: getAddressFamily(vip) };
  return { protocol, address: vip, port: entry ? 0 : port };
}

/** Formats a key, such as `tcp 10.0.0.100:80` or `fwm 7`. */
export function formatTableEntryKey({ protocol, address, port, family }: TableEntryKey): string {
  if (protocol === 'fwm') return `fwm ${address}${family === 6 ? ' IPv6' : ''}`;
  return `${protocol} ${formatEndpoint(address, port)}`;
}

/** The inverse of `formatTableEntryKey`. Returns undefined for invalid input. */
export function parseTableEntryKey(text: string): TableEntryKey | undefined {
  const [, mark, ipv6Suffix] = /^fwm ([1-9]\d*)( IPv6)?$/.exec(text) ?? [];
  if (mark !== undefined) return { protocol: 'fwm', address: mark, port: 0, family: ipv6Suffix === undefined ? 4 : 6 };
  const [, protocol = '', ipv6Address, ipv4Address = '', port] =
    /^(tcp|udp|sctp) (?:\[([^\]]+)\]|([^:\s]+)):(\d{1,5})$/.exec(text) ?? [];
  const address = parseAddress(ipv6Address ?? ipv4Address);
  return address && Number(port) < 65536 ? { protocol, address: address.text, port: Number(port) } : undefined;
}

/** Returns the port that a real server has in a director's table. */
export function getListedPort({ port, tablePort }: RealServer): number {
  return tablePort ?? port;
}

/** A table entry that handles a service's connections. */
export interface TableEntryMatch {
  readonly entry: TableService;
  /** The service, adjusted to the entry's key and to the real server ports and modes that it lists. */
  readonly service: VirtualService;
}

/**
 * Finds the table entry that handles a service. Without an exact match, a service defined by VIP and port falls back to
 * the VIP's port 0 entry, or to a firewall mark with the same real servers. The latter is a guess, because the table
 * does not show which packets are marked.
 */
export function findTableEntry(table: ServiceTable, service: VirtualService): TableEntryMatch | undefined {
  return findCandidateEntries(table, service)[0];
}

/** Like `findTableEntry`, but also for a service whose real servers the lab does not model. */
export function findAnyTableEntry(table: ServiceTable, service: Service): TableService | undefined {
  if (isVirtualService(service)) return findTableEntry(table, service)?.entry;
  return table.services.find(
    ({ address, port, protocol }) => address === service.vip && port === service.port && protocol === service.protocol,
  );
}

const entriesByKey = new WeakMap<readonly TableService[], ReadonlyMap<string, readonly TableService[]>>();

/** Returns all entries that might handle a service, most likely first. */
export function findCandidateEntries(table: ServiceTable, service: VirtualService): readonly TableEntryMatch[] {
  const byKey = entriesByKey.get(table.services) ?? groupBy(table.services, formatTableEntryKey);
  entriesByKey.set(table.services, byKey);
  const exact = byKey.get(formatTableEntryKey(getTableEntryKey(service))) ?? [];
  const isWildcard = (s: TableService) => s.address === service.vip && s.port === 0 && s.protocol === service.protocol;
  const isExact = exact.length > 0 || service.entry !== undefined;
  const entries = isExact ? exact : [...table.services.filter(isWildcard), ...findFwmarkEntries(table, service)];
  return entries.map((candidate) => {
    const entry = resolveLoopbackServer(candidate, service, table.director);
    return {
      entry,
      service: getAlignedServices(entry).getOrInsertComputed(service, () => alignWithEntry(service, entry)),
    };
  });
}

/** Successive readings of a table share the entries that have not changed. */
const getAlignedServices = memoize((_entry: TableService) => new WeakMap<VirtualService, VirtualService>());

/** Replaces 127.0.0.1 or ::1 with the director's address if the director is itself a real server. */
function resolveLoopbackServer(entry: TableService, service: VirtualService, director?: string): TableService {
  const localServer = service.realServers.find((r) => r.node === director);
  if (!localServer) return entry;
  const realServers = entry.realServers.map((row) => {
    const parsed = parseAddress(row.address);
    return parsed && isLoopback(parsed) ? { ...row, address: localServer.address, loopback: row.address } : row;
  });
  return { ...entry, realServers };
}

/**
 * Finds fwmark entries that share real servers with a service, ranked by the number shared, then by matching
 * ports, and then by matching scheduler.
 */
function findFwmarkEntries(table: ServiceTable, { vip, realServers, scheduler }: VirtualService): TableService[] {
  const countSharedServers = (s: TableService) =>
    s.realServers.filter((t) => realServers.some((r) => r.address === t.address)).length;
  const hasSamePort = (s: TableService) => s.realServers.some((t) => realServers.some((r) => r.port === t.port));
  const similarity = (s: TableService) =>
    4 * countSharedServers(s) + 2 * Number(hasSamePort(s)) + Number(s.scheduler === scheduler);
  return table.services
    .filter((s) => s.protocol === 'fwm' && (s.family ?? 4) === getAddressFamily(vip) && countSharedServers(s) > 0)
    .sort((a, b) => similarity(b) - similarity(a));
}

/** Returns the `entry` field that a service needs to match a firewall mark or port 0 entry. */
function getEntryOverride(service: VirtualService, entry: TableService): Pick<VirtualService, 'entry'> {
  if (entry.protocol === 'fwm') return { entry: { kind: 'mark', mark: Number(entry.address) } };
  if (entry.port === 0) return { entry: service.entry ?? { kind: 'ports', requestPorts: [service.port] } };
  return {};
}

function alignWithEntry(service: VirtualService, entry: TableService): VirtualService {
  const { entry: _configuredEntry, ...rest } = service;
  const realServers = service.realServers.map((realServer) => {
    const row = findRealServerRow(entry, realServer);
    if (row === undefined) return realServer;
    // The mode in the table may differ from the lab, and a server must be restored exactly.
    const mode = findModeByMethodName(row.forward.split(' ')[0] ?? '');
    const address = row.loopback ?? realServer.address;
    return { ...realServer, address, tablePort: row.port, ...(mode === undefined ? {} : { mode }) };
  });
  return { ...rest, ...getEntryOverride(service, entry), realServers };
}

/**
 * Returns whether the listed real server port is ignored. A multi-port entry preserves the destination port if the
 * listed port is 0, the entry is persistent or the method is not NAT (ip_vs_sched_persist in ip_vs_core.c).
 */
function preservesDestinationPort({ protocol, port, persistence }: TableService, row: TableRealServer): boolean {
  // DPVS lists port 0 if none was given, which does no harm unless the method translates addresses.
  if (protocol !== 'fwm' && port !== 0) return row.port === 0 && ['Route', 'Tunnel'].includes(row.forward);
  return row.port === 0 || persistence !== undefined || row.forward !== 'Masq';
}

/** Finds a real server's row in a table entry. */
export function findRealServerRow(entry: TableService, realServer: RealServer): TableRealServer | undefined {
  const rows = entry.realServers.filter(({ address, loopback }) => [address, loopback].includes(realServer.address));
  return (
    rows.find((row) => row.port === getListedPort(realServer)) ??
    rows.find((row) => preservesDestinationPort(entry, row) || row.port === realServer.port)
  );
}

/** Returns the entry's rows with the ports that the real servers actually listen on. */
export function getRowsWithEffectivePorts({ entry, service }: TableEntryMatch): readonly TableRealServer[] {
  const serverRows = service.realServers.map((server) => findRealServerRow(entry, server));
  // In a service for all ports, rows that differ only in their port are one server.
  const coversAllPorts = entry.protocol !== 'fwm' && entry.port === 0;
  const isRepeated = ({ address }: TableRealServer) =>
    coversAllPorts && serverRows.some((row) => row?.address === address);
  return entry.realServers.flatMap((row) => {
    const realServer = service.realServers[serverRows.indexOf(row)];
    if (realServer) return { ...row, port: realServer.port };
    return isRepeated(row) ? [] : row;
  });
}

/**
 * Returns whether a connection or persistence template belongs to a service. An fwmark template has the mark in place
 * of the address (ip_vs_sched_persist in ip_vs_core.c).
 */
export function belongsToService({ address, port }: TableConnection, service: VirtualService): boolean {
  const { entry, vip } = service;
  if (entry?.kind === 'mark') return port === 0 && address === formatMarkAsAddress(entry.mark, getAddressFamily(vip));
  return address === vip && port === getTableEntryKey(service).port;
}

/** Formats a mark as ipvsadm prints it in templates: as the first four bytes of an address. */
function formatMarkAsAddress(mark: number, family: 4 | 6): string {
  if (family === 4) return formatAddress(BigInt(mark >>> 0), 4);
  return `${(mark >>> 16).toString(16)}:${(mark & 0xffff).toString(16)}::`;
}

/** Keeps the first service for each table entry. Services with the same mark share an entry. */
export function deduplicateByTableEntry(services: readonly VirtualService[]): readonly VirtualService[] {
  return services.filter((s) => s.entry?.kind !== 'mark' || getServicesWithSameMark(services, s)[0] === s);
}

/** Returns every forwarding mode of a service's real servers. */
export function getServiceModes(service: VirtualService): readonly VirtualService['mode'][] {
  return splitServiceByMode(service).map((s) => s.mode);
}
