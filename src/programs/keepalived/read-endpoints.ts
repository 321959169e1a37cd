import { type Address, getHostPrefix, parseAddress, parseSubnet, toAddress, toNetwork } from '../../core/net/cidr.ts';
import { describeImportLimit, IMPORT_LIMITS } from '../common/files.ts';
import type { ImportNotes } from '../common/notes.ts';
import {
  type Block,
  type ConfigStatement,
  findStatements,
  findTopStatements,
  listChildren,
  readStringArg,
} from '../common/statements.ts';
import type { AddressRange, VirtualServerConfig } from './config-model.ts';

/** A firewall rule that marks packets to an address. */
export interface FirewallMark {
  readonly mark: number;
  readonly vip: Address;
  /** Undefined if the rule marks packets to all ports. */
  readonly port: number | undefined;
  /** Undefined if the rule marks packets of all protocols. */
  readonly protocol: string | undefined;
  /** For FTP, the range of ports that gets the same mark, as `FIRST-LAST`. */
  readonly passivePorts?: string | undefined;
  /** Set if no rule that the lab can read says so. */
  readonly isMarkGuessed?: true;
}

/** Returns a placeholder rule, with which a mark's service can be read although its address is unknown. */
export function markAnyAddress(mark: number, port: number | undefined): FirewallMark {
  return { mark, vip: { text: '0.0.0.0', value: 0n, family: 4 }, port, protocol: undefined };
}

/** What a virtual server matches. With `mark`, that comes from a firewall rule. */
export type Endpoint = Pick<
  VirtualServerConfig,
  'vip' | 'port' | 'mark' | 'protocol' | 'passivePorts' | 'isMarkGuessed' | 'hasAutomaticMark'
>;

/** Like the kernel, keepalived defaults to UDP (validate_check_config in check_data.c). */
const DEFAULT_PROTOCOL = 'udp';

/** Where nothing names a port, any port of a marked address will do. */
const DEFAULT_MARKED_PORT = 80;

/** Returns the endpoints of a mark. Those of the service, `defaults`, apply where a rule matches all ports or protocols. */
export function listMarkedEndpoints(
  marks: readonly FirewallMark[],
  mark: number,
  defaults: Partial<Pick<FirewallMark, 'port' | 'protocol'>> = {},
): readonly Endpoint[] {
  return marks
    .filter((m) => m.mark === mark)
    .map(
      ({
        vip,
        port = defaults.port ?? DEFAULT_MARKED_PORT,
        protocol = defaults.protocol ?? 'tcp',
        passivePorts,
        isMarkGuessed,
      }) => ({
        vip,
        port,
        mark,
        protocol,
        ...(passivePorts && { passivePorts }),
        ...(isMarkGuessed && { isMarkGuessed }),
      }),
    );
}

/** Why a mark has no endpoints. */
export const UNRESOLVED_MARK_REASON =
  'its address and port are defined only by firewall rules; give the output of iptables-save or nft list ruleset as a further file (rules that match only some clients are ignored)';

/** What a virtual server can refer to, and where its reader reports. */
export type ServiceScope = {
  readonly tree: Block;
  readonly marks: readonly FirewallMark[];
  readonly notes: ImportNotes;
};

/** Returns the endpoints of a virtual server: its own, or those of its group or firewall mark. */
export function readEndpoints(statement: ConfigStatement, { tree, marks, notes }: ServiceScope): readonly Endpoint[] {
  const { tokens, location, block = [] } = statement;
  const [, first, name = ''] = tokens;
  if (first === 'match') return []; // see readDpvsNetwork
  const group = findTopStatements(tree, 'virtual_server_group').findLast((g) => (g.tokens[1] ?? '') === name);
  if (first === 'group' && !group)
    notes.omit(location, `virtual_server_group "${name}" is not defined; the service was not imported`);
  const protocol = readProtocol(block, notes);
  // Only a group has ranges. Elsewhere keepalived ignores a prefix length (inet_stosockaddr in lib/utils.c).
  const ownTokens = tokens.slice(1).map((token, i) => (i === 0 ? token.replace(/\/\d+$/, '') : token));
  const entries = first === 'group' ? (group?.block ?? []) : [{ tokens: ownTokens, location }];
  const hasAutomaticMark = first === 'group' && usesAutomaticMark(tree, entries);
  return entries.flatMap((entry) => {
    if (entry.tokens[0] !== 'fwmark') {
      const endpoints = parseEndpoints(entry, protocol ?? DEFAULT_PROTOCOL, notes);
      return hasAutomaticMark ? endpoints.map((endpoint) => ({ ...endpoint, hasAutomaticMark })) : endpoints;
    }
    const [mark, port] = [Number(entry.tokens[1]), findServerPort(block) ?? DEFAULT_MARKED_PORT];
    const endpoints = listMarkedEndpoints(marks, mark, { port, protocol });
    const allPorts = marks.find((m) => m.mark === mark && m.port === undefined);
    const omission = `fwmark ${mark} was not imported: ${UNRESOLVED_MARK_REASON}`;
    const warning = `fwmark ${mark} covers all ports of ${allPorts?.vip.text}; the lab uses only port ${port}`;
    if (endpoints.length === 0) notes.omit(entry.location, omission, `fwm ${mark}`);
    else if (allPorts) notes.warn(entry.location, warning);
    return endpoints;
  });
}

/** keepalived ignores a protocol that it does not know (proto_handler in check/check_parser.c). */
function readProtocol(block: Block, notes: ImportNotes): string | undefined {
  let protocol: string | undefined;
  for (const { tokens, location } of findStatements(block, 'protocol')) {
    const [, name = ''] = tokens;
    const text = `unknown protocol "${name}", so keepalived uses ${(protocol ?? DEFAULT_PROTOCOL).toUpperCase()} instead`;
    if (/^(tcp|udp|sctp)$/i.test(name)) protocol = name.toLowerCase();
    else notes.rejectKeyword('unknown', location, text);
  }
  return protocol;
}

/** Returns whether keepalived gives a group a mark of its own choice (VSG_USES_AUTO_FWMARK in include/check_api.h). */
function usesAutomaticMark(tree: Block, group: Block): boolean {
  const usesNftables = findStatements(listChildren(tree, 'global_defs'), 'nftables_ipvs').length > 0;
  return usesNftables && findStatements(group, 'fwmark').length === 0;
}

/** Returns the first port that a real server of a service names, or else one of their health checks. */
function findServerPort(block: Block): number | undefined {
  const serverPorts = findStatements(block, 'real_server').map((server) => server.tokens[2]);
  const checkPorts = listChildren(block, 'real_server').map(({ block = [] }) => readStringArg(block, 'connect_port'));
  return [...serverPorts, ...checkPorts].map(Number).find((port) => port > 0);
}

/** Parses `ADDRESS [PORT]`, where the address may be a range. Like keepalived, skips an invalid one with a warning. */
function parseEndpoints({ tokens, location }: ConfigStatement, protocol: string, notes: ImportNotes): Endpoint[] {
  const [text = '', port = '0'] = tokens;
  const range = parseAddressRange(text);
  const addresses = range ? expandAddressRange(range) : [];
  if (!/^\d+$/.test(port) || Number(port) > 65535)
    notes.omit(location, `"${port}" is not a port; the service was not imported`);
  else if (!range) notes.omit(location, `"${text}" is not an address; the service was not imported`);
  else if (!addresses[0]) notes.omit(location, `range ${text} was not imported: ${describeRangeLimit()}`);
  else return addresses.map((vip) => ({ vip, port: Number(port), mark: undefined, protocol }));
  return [];
}

/** Returns the addresses of a range, or none if it is reversed or too large. */
export function expandAddressRange({ first, last }: AddressRange): readonly Address[] {
  const size = last.value - first.value + 1n;
  if (size > IMPORT_LIMITS.range) return [];
  return Array.from({ length: Number(size) }, (_, i) => toAddress(first.value + BigInt(i), first));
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

function describeRangeLimit(): string {
  return describeImportLimit(IMPORT_LIMITS.range, 'addresses in one range');
}
