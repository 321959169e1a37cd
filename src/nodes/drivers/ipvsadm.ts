import { ObservationError } from '../../core/errors/observation-error.ts';
import { parseAddress } from '../../core/net/cidr.ts';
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

interface Row {
  readonly service: { readonly protocol: string; readonly tokens: readonly string[] } | undefined;
  readonly realServer: readonly string[] | undefined;
}

/** Reads the rows of any ipvsadm list: a service's line starts with its protocol, a real server's with an arrow. */
function parseRows(output: string): Row[] {
  return output.split('\n').flatMap((line): Row[] => {
    const tokens = line.trim().split(/\s+/);
    const [first = '', ...rest] = tokens;
    if (['TCP', 'UDP', 'SCTP', 'FWM', 'MATCH'].includes(first))
      return [{ service: { protocol: first.toLowerCase(), tokens: rest }, realServer: undefined }];
    if (first === '->' && /:\d+$/.test(rest[0] ?? '')) return [{ service: undefined, realServer: rest }];
    return [];
  });
}

/**
 * Parses `ipvsadm -Ln`, from either ipvsadm(8) or DPVS.
 * @throws ObservationError if an endpoint or number is malformed.
 */
export function parseIpvsadmTable(output: string): ServiceTable {
  const services: (TableService & { realServers: TableRealServer[] })[] = [];
  for (const { service, realServer } of parseRows(output)) {
    if (service) {
      const [endpointText = '', scheduler = '', ...tokens] = service.tokens.filter((w) => w !== 'IPv6');
      services.push({
        protocol: service.protocol,
        // DPVS match services (SNAT) have an expression instead of an address and port.
        ...(service.protocol === 'match' ? { address: endpointText, port: 0 } : splitEndpoint(endpointText)),
        ...(service.protocol === 'fwm' ? { family: service.tokens.includes('IPv6') ? 6 : 4 } : {}),
        scheduler,
        ...parseFlags(tokens),
        realServers: [],
      });
    } else if (realServer) {
      const [endpointText = '', forward = '', weight, active, inactive] = realServer;
      services.at(-1)?.realServers.push({
        ...splitEndpoint(endpointText),
        forward,
        weight: parseInteger(weight),
        activeConnections: parseInteger(active),
        inactiveConnections: parseInteger(inactive),
      });
    }
  }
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
  const services: T[][] = [];
  for (const { service, realServer } of parseRows(output)) {
    if (service) services.push([]);
    if (realServer) services.at(-1)?.push(parseRow(realServer.slice(1)));
  }
  return services;
}

/** Reads a real server's limits from a row of `ipvsadm -Ln --thresholds`. */
export function parseThresholdColumns([upper, lower]: readonly string[]): Pick<TableRealServer, 'upper' | 'lower'> {
  return { upper: parseInteger(upper), lower: parseInteger(lower) };
}

/** Reads a real server's tunnel from a row of `ipvsadm -Ln --tun-info`. */
export function parseTunnelColumn([, tunnel = '']: readonly string[]): Pick<TableRealServer, 'tunnel'> {
  return { tunnel };
}

/** Reads a real server's counters from a row of `ipvsadm -Ln --stats --exact`, or `--rate`. */
export function parseCounterColumns(tokens: readonly string[]): TrafficCounters {
  const [connections = 0, inPackets = 0, outPackets = 0, inBytes = 0, outBytes = 0] = tokens
    .slice(0, 5)
    .map(parseInteger);
  return { connections, inPackets, outPackets, inBytes, outBytes };
}

/** Additional real server fields from another listing, grouped by service. */
type RealServerDetails = readonly (readonly Partial<TableRealServer>[])[];

/**
 * Merges additional listings into the table. A listing is ignored where it does not line up, which means that the table
 * changed between commands.
 */
export function mergeTableDetails(
  { services, ...rest }: ServiceTable,
  lists: readonly RealServerDetails[],
): ServiceTable {
  return {
    ...rest,
    services: services.map((service, serviceIndex) => ({
      ...service,
      realServers: service.realServers.map((realServer, serverIndex) =>
        Object.assign(
          {},
          realServer,
          ...lists.map((list) =>
            list[serviceIndex]?.length === service.realServers.length ? list[serviceIndex]?.[serverIndex] : {},
          ),
        ),
      ),
    })),
  };
}

/**
 * Reads `ipvsadm -Lnc`: protocol, remaining time, state, client, VIP and real server of each connection and template.
 */
export function parseIpvsConnections(output: string): readonly TableConnection[] {
  return output.split('\n').flatMap((line): TableConnection[] => {
    const [, expiresIn = '', , source = '', virtual = ''] = line.trim().split(/\s+/);
    if (!/^\d+:\d+$/.test(expiresIn)) return []; // Header line
    const client = splitEndpoint(source);
    const { address, port } = splitEndpoint(virtual);
    return [{ client: client.address, clientPort: client.port, address, port }];
  });
}
