import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Protocol } from '../../core/model/keywords.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { BalancerAdmin } from './driver.ts';
import type {
  ServiceTable,
  TableConnection,
  TableRealServer,
  TableService,
  TableTimeouts,
  TrafficCounters,
} from './table-entry.ts';

/**
 * Parses a non-negative integer. Output from a node is not trusted to come from a genuine ipvsadm.
 * @throws ObservationError if the text is not an integer.
 */
function parseInteger(text: string | undefined): number {
  const number = /^\d+$/.test(text ?? '') ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(number))
    throw new ObservationError(`ipvsadm printed "${(text ?? '').slice(0, 60)}" where an integer was expected`);
  return number;
}

/** Splits `1.2.3.4:80` or `[::1]:80`; also accepts a firewall mark, which has no port. */
export function splitEndpoint(text: string): { address: string; port: number } {
  // ipvsadm 1.31 prints a mark as a signed 32-bit number.
  if (/^-\d{1,10}$/.test(text)) return { address: String(Number(text) >>> 0), port: 0 };
  if (/^\d+$/.test(text)) return { address: String(parseInteger(text)), port: 0 };
  const match = /^\[?([^\]]+?)\]?:(\d+)$/.exec(text);
  if (!match?.[1]) throw new ObservationError(`ipvsadm printed "${text.slice(0, 60)}" where ADDRESS:PORT was expected`);
  return { address: match[1], port: parseInteger(match[2]) };
}

/**
 * Splits any ipvsadm listing into services, each with the words of its line and of its real servers' lines. A service's
 * line starts with its protocol, a real server's with an arrow.
 */
function parseRows(output: string) {
  const services: { protocol: string; tokens: string[]; realServers: string[][] }[] = [];
  for (const line of output.split('\n')) {
    const [first = '', ...tokens] = line.trim().split(/\s+/);
    if (['TCP', 'UDP', 'SCTP', 'FWM', 'MATCH'].includes(first))
      services.push({ protocol: first.toLowerCase(), tokens, realServers: [] });
    if (first === '->' && /:\d+$/.test(tokens[0] ?? '')) services.at(-1)?.realServers.push(tokens);
  }
  return services;
}

/**
 * Parses `ipvsadm -Ln`, from either ipvsadm(8) or DPVS.
 * @throws ObservationError if an endpoint or number is malformed.
 */
export function parseIpvsadmTable(output: string): ServiceTable {
  const services = parseRows(output).map(({ protocol, tokens, realServers }): TableService => {
    const [key = '', scheduler = '', ...flags] = tokens.filter((w) => w !== 'IPv6');
    return {
      protocol,
      // DPVS match services (SNAT) have an expression instead of an address and port.
      ...(protocol === 'match' ? { address: key, port: 0 } : splitEndpoint(key)),
      ...(protocol === 'fwm' && { family: tokens.includes('IPv6') ? 6 : 4 }),
      scheduler,
      ...parseFlags(flags),
      realServers: realServers.map(([endpoint = '', forward = '', weight, active, inactive]) => ({
        ...splitEndpoint(endpoint),
        forward,
        weight: parseInteger(weight),
        activeConnections: parseInteger(active),
        inactiveConnections: parseInteger(inactive),
      })),
    };
  });
  return { services };
}

/** Parses the persistence settings and flags that follow the scheduler. */
function parseFlags(tokens: readonly string[]): Pick<TableService, 'persistence' | 'mask' | 'flags'> {
  const persistenceFields: { persistence?: number; mask?: number } = {};
  const flags: string[] = [];
  for (let i = 0; i < tokens.length; i++) {
    const token = tokens[i] ?? '';
    if (token === 'persistent') persistenceFields.persistence = parseInteger(tokens[++i]);
    else if (token === 'mask') persistenceFields.mask = toPrefixLength(tokens[++i] ?? '');
    else flags.push(token);
  }
  return { ...persistenceFields, flags };
}

/** Converts a netmask to a prefix length. For IPv6, ipvsadm already prints the length. */
function toPrefixLength(mask: string): number {
  const netmask = parseAddress(mask);
  return netmask ? netmask.value.toString(2).replaceAll('0', '').length : parseInteger(mask);
}

/** Reads `ipvsadm -L --timeout`; returns undefined if the output has no timeouts. */
export function parseTimeouts(output: string): TableTimeouts | undefined {
  const [, tcp, fin, udp] = /^Timeout \(tcp tcpfin udp\): (\d+) (\d+) (\d+)$/m.exec(output) ?? [];
  return tcp === undefined ? undefined : { tcp: Number(tcp), fin: Number(fin), udp: Number(udp) };
}

/**
 * Parses each real server row of a listing such as `--thresholds` or `--tun-info`, grouped by service in table order.
 */
export function parseRealServerRows<T>(output: string, parseRow: (tokens: readonly string[]) => T): readonly T[][] {
  return parseRows(output).map(({ realServers }) => realServers.map((tokens) => parseRow(tokens.slice(1))));
}

/** Reads a real server's limits from a row of `ipvsadm -Ln --thresholds`. */
export function parseThresholdColumns([upper, lower]: readonly string[]): Pick<TableRealServer, 'upper' | 'lower'> {
  return { upper: parseInteger(upper), lower: parseInteger(lower) };
}

/** Reads a real server's counters from a row of `ipvsadm -Ln --stats --exact`, or `--rate`. */
export function parseCounterColumns(tokens: readonly string[]): TrafficCounters {
  const counters = tokens.slice(0, 5).map(parseInteger);
  const [connections = 0, inPackets = 0, outPackets = 0, inBytes = 0, outBytes = 0] = counters;
  return { connections, inPackets, outPackets, inBytes, outBytes };
}

/** Additional real server fields from another listing, grouped by service. */
type RealServerDetails = readonly (readonly Partial<TableRealServer>[])[];

/**
 * Merges additional listings into the table. A listing is ignored where it does not line up, which means that the table
 * changed between commands.
 */
export function mergeTableDetails(table: ServiceTable, lists: readonly RealServerDetails[]): ServiceTable {
  const { services, ...rest } = table;
  const merged = services.map((service, i) => {
    const aligned = lists.map((list) => list[i]).filter((rows) => rows?.length === service.realServers.length);
    const realServers = service.realServers.map((row, j) =>
      Object.assign({}, row, ...aligned.map((rows) => rows?.[j])),
    );
    return { ...service, realServers };
  });
  return { ...rest, services: merged };
}

/** Separates the sections of a script's output. */
export const MARKER = '--lvslab--';

/** The listing of `--stats`, `--rate`, `--thresholds` or `--tun-info`. */
type Listing = 'stats' | 'rate' | 'thresholds' | 'tunnels';

const ROW_PARSERS: Record<Listing, (tokens: readonly string[]) => Partial<TableRealServer>> = {
  stats: (tokens) => ({ stats: parseCounterColumns(tokens) }),
  rate: (tokens) => ({ rate: parseCounterColumns(tokens) }),
  thresholds: parseThresholdColumns,
  tunnels: ([, tunnel = '']) => ({ tunnel }),
};

/** Parses the listings of a whole table: the plain one, then the given ones, then any `--timeout`. */
export function parseTableListings(
  output: string,
  listings: readonly Listing[] = ['stats', 'rate', 'thresholds', 'tunnels'],
): ServiceTable {
  const [plain = '', ...sections] = output.split(MARKER);
  const timeouts = parseTimeouts(sections[listings.length] ?? '');
  const table = { ...parseIpvsadmTable(plain), ...(timeouts && { timeouts }) };
  const details = listings.map((name, i) => parseRealServerRows(sections[i] ?? '', ROW_PARSERS[name]));
  return mergeTableDetails(table, details);
}

/** The rows of `ipvsadm -Lnc` begin with the protocol and the remaining time, or in DPVS with `[core]protocol`. */
const CONNECTION_ROW = /^\s*(\S+\s+\d+:\d+(\s|$)|\[\d+\])/;

/** Reads the client and the VIP of each connection and template in `ipvsadm -Lnc`, from either ipvsadm(8) or DPVS. */
export function parseConnections(output: string): readonly TableConnection[] {
  return output.split('\n').flatMap((line) => {
    if (!CONNECTION_ROW.test(line)) return [];
    const [, , , source = '', virtual = ''] = line.trim().split(/\s+/);
    const client = splitEndpoint(source);
    return { client: client.address, clientPort: client.port, ...splitEndpoint(virtual) };
  });
}

/** The ipvsadm(8) option that names a service of each protocol. */
export const PROTOCOL_OPTIONS: Readonly<Record<Protocol, string>> = { tcp: '-t', udp: '-u', sctp: '--sctp-service' };

/** Builds the ipvsadm command that adds (`-a`), edits (`-e`) or deletes (`-d`) a real server. Adding and editing need a weight. */
export type ServerCommandBuilder = (
  action: '-a' | '-e' | '-d',
  service: VirtualService,
  realServer: RealServer,
  weight?: number,
) => readonly string[];

/** Builds the command that applies each rule, which has the arguments of one ipvsadm command, and prints all errors. */
type RuleCommandBuilder = (rules: readonly string[]) => readonly string[];

/** Runs a command, and fails if it fails silently, or prints a line that does not match $1. */
const FAIL_ON_OTHER_ERRORS =
  'harmless=$1; shift; errors=$("$@" 2>&1) || [ -n "$errors" ]; ! printf %s "$errors" | grep -Ev "$harmless" >&2';

/**
 * Returns the methods of an admin interface that change real servers.
 * @param harmlessErrors Matches what this ipvsadm prints if a real server is missing, or is present already.
 */
export function createServerEditor(
  build: ServerCommandBuilder,
  buildRuleCommand: RuleCommandBuilder,
  harmlessErrors: RegExp,
): Pick<BalancerAdmin, 'setWeight' | 'changeServers' | 'restoreWeight'> {
  const combine = (commands: readonly (readonly string[])[]) => {
    const rules = commands.map(([, ...args]) => args.join(' '));
    return shellCommand(FAIL_ON_OTHER_ERRORS, harmlessErrors.source, ...buildRuleCommand(rules));
  };
  return {
    setWeight: (...args) => build('-e', ...args),
    restoreWeight: (...args) => combine([build('-e', ...args)]),
    changeServers: (service, { exclusion, restored, excluded }) => {
      const isRemoved = exclusion === 'removed';
      return combine([
        ...restored.map((server) => build(isRemoved ? '-a' : '-e', service, server, server.weight)),
        ...excluded.map((server) => (isRemoved ? build('-d', service, server) : build('-e', service, server, 0))),
      ]);
    },
  };
}
