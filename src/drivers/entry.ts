import { byMode, familyOf, marked } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import type { Mode } from '../model/words.ts';
import { endpoint, isLoopback, parseAddress } from '../net/cidr.ts';
import { modeNamed } from './methods.ts';
import type { ServiceTable, TableConnection, TableRealServer, TableService } from './service-table.ts';

/** The fields that identify a service in a director's table. */
export type TableEntryKey = Pick<TableService, 'protocol' | 'address' | 'port' | 'family'>;

/** Returns the table key of a lab service. */
export function entryName({ vip, port, protocol, entry }: Service): TableEntryKey {
  if (entry?.kind === 'mark') return { protocol: 'fwm', address: String(entry.mark), port: 0, family: familyOf(vip) };
  return { protocol, address: vip, port: entry ? 0 : port };
}

/** Formats a key, such as `tcp 10.0.0.100:80` or `fwm 7`. */
export function entryWords({ protocol, address, port, family }: TableEntryKey): string {
  if (protocol === 'fwm') return `fwm ${address}${family === 6 ? ' IPv6' : ''}`;
  return `${protocol} ${endpoint(address, port)}`;
}

/** The inverse of `formatTableEntryKey`. Returns undefined for invalid input. */
export function parseEntry(text: string): TableEntryKey | undefined {
  const [, mark, six] = /^fwm ([1-9]\d*)( IPv6)?$/.exec(text) ?? [];
  if (mark !== undefined) return { protocol: 'fwm', address: mark, port: 0, family: six === undefined ? 4 : 6 };
  const [, protocol = '', inside, plain = '', port] =
    /^(tcp|udp|sctp) (?:\[([^\]]+)\]|([^:\s]+)):(\d{1,5})$/.exec(text) ?? [];
  const address = parseAddress(inside ?? plain);
  return address && Number(port) < 65536 ? { protocol, address: address.text, port: Number(port) } : undefined;
}

/** Returns the port that a real server has in a director's table. */
export function listedPort({ port, listed }: RealServer): number {
  return listed ?? port;
}

/** Returns the mode in the table, which may differ from the lab, so that a server can be restored exactly. */
function forwards({ forward }: TableRealServer): Mode | undefined {
  return modeNamed(forward.split(' ')[0] ?? '');
}

/** A table entry that handles a service's connections. */
export interface TableEntryMatch {
  readonly entry: TableService;
  /** The service, adjusted to the entry's key and to the real server ports and modes that it lists. */
  readonly service: Service;
}

/**
 * Finds the table entry that handles a service. Without an exact match, a service defined by VIP and port falls back to
 * the VIP's port 0 entry, or to a firewall mark with the same real servers. The latter is a guess, because the table
 * does not show which packets are marked.
 */
export function findEntry(table: ServiceTable, service: Service): TableEntryMatch | undefined {
  return entriesFor(table, service)[0];
}

/** Returns all entries that might handle a service, most likely first. */
export function entriesFor(table: ServiceTable, service: Service): readonly TableEntryMatch[] {
  const wanted = entryWords(entryName(service));
  const exact = table.services.filter((s) => entryWords(s) === wanted);
  const others = service.entry === undefined ? [...everyPort(table, service), ...marks(table, service)] : [];
  return (exact.length > 0 ? exact : others).map((named) => {
    const entry = withOwnAddress(named, service, table.director);
    return { entry, service: listed(service, entry) };
  });
}

/** Replaces 127.0.0.1 or ::1 with the director's address if the director is itself a real server. */
function withOwnAddress(entry: TableService, service: Service, director: string | undefined): TableService {
  const own = service.reals.find((r) => r.node === director);
  const isItself = ({ address }: TableRealServer) => {
    const parsed = parseAddress(address);
    return parsed !== undefined && isLoopback(parsed);
  };
  if (!own || !entry.reals.some(isItself)) return entry;
  return {
    ...entry,
    reals: entry.reals.map((row) => (isItself(row) ? { ...row, address: own.address, loopback: row.address } : row)),
  };
}

function everyPort(table: ServiceTable, { vip, protocol }: Service): readonly TableService[] {
  return table.services.filter((s) => s.address === vip && s.port === 0 && s.protocol === protocol);
}

/**
 * Finds fwmark entries that share real servers with a service, ranked by the number shared and then by matching
 * scheduler.
 */
function marks(table: ServiceTable, { vip, reals, scheduler }: Service): readonly TableService[] {
  const common = (s: TableService) => s.reals.filter((t) => reals.some((r) => r.address === t.address)).length;
  const likeness = (s: TableService) => 2 * common(s) + (s.scheduler === scheduler ? 1 : 0);
  return table.services
    .filter((s) => s.protocol === 'fwm' && (s.family ?? 4) === familyOf(vip) && common(s) > 0)
    .sort((a, b) => likeness(b) - likeness(a));
}

function listed(service: Service, entry: TableService): Service {
  const { entry: own, ...rest } = service;
  const named: Pick<Service, 'entry'> =
    entry.protocol === 'fwm'
      ? { entry: { kind: 'mark', mark: Number(entry.address) } }
      : entry.port === 0
        ? { entry: own ?? { kind: 'ports', asked: [service.port] } }
        : {};
  const reals = service.reals.map((real) => {
    const row = rowOf(entry, real);
    if (row === undefined) return real;
    const mode = forwards(row);
    const address = row.loopback ?? real.address;
    return { ...real, address, listed: row.port, ...(mode === undefined ? {} : { mode }) };
  });
  return { ...rest, ...named, reals };
}

/**
 * Returns whether the listed real server port is ignored. A multi-port entry preserves the destination port if the
 * listed port is 0, the entry is persistent or the method is not NAT (ip_vs_sched_persist in ip_vs_core.c).
 */
function keepsPorts({ protocol, port, persistence }: TableService, row: TableRealServer): boolean {
  if (protocol !== 'fwm' && port !== 0) return false;
  return row.port === 0 || persistence !== undefined || row.forward !== 'Masq';
}

/** Finds a real server's row in a table entry. */
export function rowOf(entry: TableService, real: RealServer): TableRealServer | undefined {
  const rows = entry.reals.filter((row) => row.address === real.address || row.loopback === real.address);
  return (
    rows.find((row) => row.port === listedPort(real)) ??
    rows.find((row) => keepsPorts(entry, row) || row.port === real.port)
  );
}

/** Returns the entry's rows with the ports that the real servers actually listen on. */
export function rowsAsAnswered({ entry, service }: TableEntryMatch): readonly TableRealServer[] {
  return entry.reals.map((row) => {
    const real = service.reals.find((r) => rowOf(entry, r) === row);
    return real ? { ...row, port: real.port } : row;
  });
}

/**
 * Returns whether a connection or persistence template belongs to a service. An fwmark template has the mark in place
 * of the address (ip_vs_sched_persist in ip_vs_core.c).
 */
export function belongs({ address, port }: TableConnection, service: Service): boolean {
  const { entry, vip } = service;
  if (entry?.kind === 'mark') return port === 0 && address === markAddress(entry.mark, familyOf(vip));
  return address === vip && port === entryName(service).port;
}

/** Formats a mark as ipvsadm prints it in templates: as the first four bytes of an address. */
function markAddress(mark: number, family: 4 | 6): string {
  const bytes = [24, 16, 8, 0].map((shift) => Math.floor(mark / 2 ** shift) % 256);
  if (family === 4) return bytes.join('.');
  const [a = 0, b = 0, c = 0, d = 0] = bytes;
  const groups = [a * 256 + b, c * 256 + d].map((g) => g.toString(16));
  return `${groups[0]}:${groups[1]}::`;
}

/** Keeps the first service for each table entry. Services with the same mark share an entry. */
export function distinctEntries(services: readonly Service[]): readonly Service[] {
  return services.filter((s) => s.entry?.kind !== 'mark' || marked(services, s)[0] === s);
}

/** Returns every forwarding mode of a service's real servers. */
export function modesUsed(service: Service): readonly Service['mode'][] {
  return byMode(service).map((s) => s.mode);
}
