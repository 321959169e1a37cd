import { type Address, formatAddress, parseAddress, parseSubnet, toNetwork } from '../../core/net/cidr.ts';
import type { AddressRange, ConfigStatement } from './config-model.ts';
import { describeImportLimit, IMPORT_LIMITS } from './files.ts';
import {
  ALL_PORTS_MARK_REASON,
  type FirewallMark,
  type FirewallMarkPort,
  resolveMarkedPorts,
  UNKNOWN_MARK_REASON,
} from './marks.ts';
import type { ConfigLocation, ImportNotes } from './notes.ts';
import { findStatements, readStringArg } from './statements.ts';

/** A virtual server's address and port. `marked` is set if they come from a firewall rule. */
export interface ServiceEndpoint {
  readonly address: Address;
  readonly port: number;
  readonly marked?: FirewallMarkPort;
}

/** The groups and firewall marks that a virtual server can refer to instead of an address. */
export interface EndpointSources {
  readonly groups: ReadonlyMap<string, ConfigStatement>;
  readonly marks: readonly FirewallMark[];
}

/** Returns the addresses and ports of a virtual server: its own, or those of its group or firewall mark. */
export function resolveEndpoints(
  statement: ConfigStatement,
  { groups, marks }: EndpointSources,
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const { tokens, location, block = [] } = statement;
  const [, first = '', second] = tokens;
  if (first === 'fwmark') return resolveMarkEndpoints(Number(second), { location, block }, marks, notes);
  if (first === 'match') return []; // see readSnatServers
  if (first !== 'group') return parseEndpoints([first, second], statement, notes);
  const group = groups.get(second ?? '');
  if (!group) {
    notes.warn(location, `virtual_server_group "${second ?? ''}" is not defined; the service was not imported`);
    return [];
  }
  return (group.block ?? []).flatMap((s) =>
    s.tokens[0] === 'fwmark'
      ? resolveMarkEndpoints(Number(s.tokens[1]), { location: s.location, block }, marks, notes)
      : parseEndpoints(s.tokens, s, notes),
  );
}

/** Resolves a firewall mark to endpoints, taking the default port and protocol from the service's block. */
function resolveMarkEndpoints(
  mark: number,
  { location, block }: { readonly location: ConfigLocation; readonly block: readonly ConfigStatement[] },
  marks: readonly FirewallMark[],
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const realServers = findStatements(block, 'real_server');
  const checkPorts = realServers.flatMap((realServer) =>
    (realServer.block ?? []).flatMap((check) => readStringArg(check.block ?? [], 'connect_port')),
  );
  const port = [...realServers.map((realServer) => realServer.tokens[2]), ...checkPorts].map(Number).find((p) => p > 0);
  const endpoints = resolveMarkedPorts(marks, mark, {
    port,
    protocol: readStringArg(block, 'protocol')?.toLowerCase(),
  });
  const allPortMarks = marks.filter((m) => m.mark === mark && m.port === undefined);
  if (endpoints.length === 0)
    notes.warn(
      location,
      `fwmark ${mark} was not imported: ${allPortMarks.length > 0 ? ALL_PORTS_MARK_REASON : UNKNOWN_MARK_REASON}`,
    );
  else if (allPortMarks.length > 0)
    notes.warn(
      location,
      `fwmark ${mark} covers all ports of ${allPortMarks[0]?.vip.text}; the lab uses only port ${port}`,
    );
  return endpoints.map((marked) => ({ address: marked.vip, port: marked.port, marked }));
}

/**
 * Parses `ADDRESS [PORT]`, where the address may be a range: `A.B.C.D-E`, `A.B.C.D-E.F.G.H` or `A.B.C.D/N`. Like
 * keepalived, warns about an invalid statement and skips it.
 */
function parseEndpoints(
  tokens: readonly (string | undefined)[],
  statement: ConfigStatement,
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const { location } = statement;
  const [text = '', port = '0'] = tokens;
  const single = parseAddress(text);
  const reject = (reason: string): readonly ServiceEndpoint[] => {
    notes.warn(location, reason);
    return [];
  };
  if (!/^\d+$/.test(port) || Number(port) > 65535)
    return reject(`"${port}" is not a port; the service was not imported`);
  const toEndpoints = (addresses: readonly Address[]) => addresses.map((address) => ({ address, port: Number(port) }));
  if (single) return toEndpoints([single]);
  const range = parseAddressRange(text);
  if (range === undefined) return reject(`"${text}" is not an address; the service was not imported`);
  const addresses = expandAddressRange(range);
  if (addresses.length > 0) return toEndpoints(addresses);
  return reject(
    `range ${text} was not imported: ${describeImportLimit(IMPORT_LIMITS.range, 'addresses in one range')}`,
  );
}

/** Returns the addresses of a range, or none if it is reversed or too large. */
export function expandAddressRange({ first, last }: AddressRange): readonly Address[] {
  const size = last.value - first.value + 1n;
  return Array.from({ length: size > IMPORT_LIMITS.range ? 0 : Number(size) }, (_, i) =>
    toAddress(first.value + BigInt(i), first),
  );
}

function toAddress(value: bigint, { family }: Address): Address {
  return { value, family, text: formatAddress(value, family) };
}

/** Parses `A.B.C.D`, `A.B.C.D-E`, `A.B.C.D-E.F.G.H` or `A.B.C.D/N`. */
export function parseAddressRange(text: string): AddressRange | undefined {
  const subnet = parseSubnet(text);
  if (subnet) {
    const { address } = toNetwork(subnet);
    const size = 1n << BigInt((address.family === 4 ? 32 : 128) - subnet.prefix);
    return { first: address, last: toAddress(address.value + size - 1n, address) };
  }
  const [from = '', to = from, extra] = text.split('-');
  const first = parseAddress(from);
  if (!first || extra !== undefined) return undefined;
  const last = parseAddress(to);
  if (last) return last.family === first.family ? { first, last } : undefined;
  const [bits, base] = first.family === 4 ? [8n, 10] : [16n, 16];
  const end = Number.parseInt(to, base);
  if (!/^[0-9a-f]+$/i.test(to) || !(end < 2 ** Number(bits))) return undefined;
  return { first, last: toAddress(((first.value >> bits) << bits) + BigInt(end), first) };
}
