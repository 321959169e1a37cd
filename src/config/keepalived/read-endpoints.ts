import {
  type Address,
  formatAddress,
  getHostPrefix,
  parseAddress,
  parseSubnet,
  toNetwork,
} from '../../core/net/cidr.ts';
import type { AddressRange, Block, ConfigStatement } from './config-model.ts';
import { describeImportLimit, IMPORT_LIMITS } from './files.ts';
import {
  ALL_PORTS_MARK_REASON,
  type FirewallMark,
  type FirewallMarkPort,
  resolveMarkedPorts,
  UNKNOWN_MARK_REASON,
} from './marks.ts';
import type { ImportNotes } from './notes.ts';
import { findStatements, listChildren, readStringArg } from './statements.ts';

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
  service: ConfigStatement,
  { groups, marks }: EndpointSources,
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const { tokens, location, block = [] } = service;
  const [, first, name = ''] = tokens;
  if (first === 'match') return []; // see readDpvsNetwork
  if (first === 'group' && !groups.has(name))
    notes.warn(location, `virtual_server_group "${name}" is not defined; the service was not imported`);
  const entries = first === 'group' ? (groups.get(name)?.block ?? []) : [{ tokens: tokens.slice(1), location }];
  return entries.flatMap((entry) =>
    entry.tokens[0] === 'fwmark' ? resolveMark(entry, block, marks, notes) : parseEndpoints(entry, notes),
  );
}

/** Resolves `fwmark MARK` to endpoints, taking the default port and protocol from the service's block. */
function resolveMark(
  { tokens, location }: ConfigStatement,
  block: Block,
  marks: readonly FirewallMark[],
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const mark = Number(tokens[1]);
  const serverPorts = findStatements(block, 'real_server').map((server) => server.tokens[2]);
  const checkPorts = listChildren(block, 'real_server').map((check) =>
    readStringArg(check.block ?? [], 'connect_port'),
  );
  const port = [...serverPorts, ...checkPorts].map(Number).find((p) => p > 0);
  const protocol = readStringArg(block, 'protocol')?.toLowerCase();
  const endpoints = resolveMarkedPorts(marks, mark, { port, protocol });
  const allPorts = marks.find((m) => m.mark === mark && m.port === undefined);
  if (endpoints.length === 0)
    notes.warn(location, `fwmark ${mark} was not imported: ${allPorts ? ALL_PORTS_MARK_REASON : UNKNOWN_MARK_REASON}`);
  else if (allPorts)
    notes.warn(location, `fwmark ${mark} covers all ports of ${allPorts.vip.text}; the lab uses only port ${port}`);
  return endpoints.map((marked) => ({ address: marked.vip, port: marked.port, marked }));
}

/** Parses `ADDRESS [PORT]`, where the address may be a range. Like keepalived, skips an invalid one with a warning. */
function parseEndpoints({ tokens, location }: ConfigStatement, notes: ImportNotes): readonly ServiceEndpoint[] {
  const [text = '', port = '0'] = tokens;
  const range = parseAddressRange(text);
  const addresses = range ? expandAddressRange(range) : [];
  const limit = describeImportLimit(IMPORT_LIMITS.range, 'addresses in one range');
  if (!/^\d+$/.test(port) || Number(port) > 65535)
    notes.warn(location, `"${port}" is not a port; the service was not imported`);
  else if (!range) notes.warn(location, `"${text}" is not an address; the service was not imported`);
  else if (!addresses[0]) notes.warn(location, `range ${text} was not imported: ${limit}`);
  else return addresses.map((address) => ({ address, port: Number(port) }));
  return [];
}

/** Returns the addresses of a range, or none if it is reversed or too large. */
export function expandAddressRange({ first, last }: AddressRange): readonly Address[] {
  const size = last.value - first.value + 1n;
  return Array.from({ length: size > IMPORT_LIMITS.range ? 0 : Number(size) }, (_, i) =>
    toAddress(first.value + BigInt(i), first),
  );
}

/** Returns the address with this value in the family of another. */
export function toAddress(value: bigint, { family }: Address): Address {
  return { value, family, text: formatAddress(value, family) };
}

/** Parses `A.B.C.D`, `A.B.C.D-E`, `A.B.C.D-E.F.G.H` or `A.B.C.D/N`. */
export function parseAddressRange(text: string): AddressRange | undefined {
  const subnet = parseSubnet(text);
  if (subnet) {
    const { address } = toNetwork(subnet);
    const size = 1n << BigInt(getHostPrefix(address.family) - subnet.prefix);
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
