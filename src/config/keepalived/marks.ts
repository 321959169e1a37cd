import { type Address, getHostPrefix, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { describeImportLimit, IMPORT_LIMITS } from './files.ts';

/** A firewall rule that marks packets to an address. */
export interface FirewallMark {
  readonly mark: number;
  readonly vip: Address;
  /** Undefined if the rule marks packets to all ports. */
  readonly port: number | undefined;
  /** Undefined if the rule marks packets of all protocols. */
  readonly protocol: string | undefined;
}

/** A marked destination with a specific port and protocol, which can become a lab service. */
export interface FirewallMarkPort extends FirewallMark {
  readonly port: number;
  readonly protocol: string;
}

/** Why an fwmark service is skipped when its firewall rules are unknown. */
export const UNKNOWN_MARK_REASON =
  'its address and port are defined only by firewall rules; add the output of iptables-save or nft list ruleset to the --facts folder (rules that match only some clients are ignored)';

/** Why an fwmark service is skipped when no port can be determined. */
export const ALL_PORTS_MARK_REASON =
  'the firewall marks packets to all ports, and no real server or health check specifies a port';

/**
 * Parses the rules that mark packets by destination address (MARK in iptables-extensions(8), `meta mark set` in
 * nft(8)). Calls `warn` for ports that are skipped.
 */
export function parseFirewallMarks(text: string, warn: (line: number, reason: string) => void): FirewallMark[] {
  return text.split('\n').flatMap((line, i): FirewallMark[] => {
    if (PARTIAL_MATCH.test(line.replace(/ -m comment --comment ("[^"]*"|\S+)/, ''))) return [];
    const rule = / -j MARK /.test(line) ? parseIptablesRule(line) : parseNftRule(line);
    const mark = Number(rule.mark?.replace(/\/.*$/, '')); // without the mask
    if (!Number.isInteger(mark) || mark <= 0) return [];
    const readPorts = (token: string) => {
      const ports = expandPortRange(token);
      const limit = describeImportLimit(IMPORT_LIMITS.range, 'ports in one range');
      const reason = /^\d/.test(token) ? limit : 'only numeric ports are supported';
      if (ports.length === 0) warn(i + 1, `ports ${token} of mark ${mark} were not imported: ${reason}`);
      return ports;
    };
    const ports = rule.ports === undefined ? [undefined] : splitList(rule.ports).flatMap(readPorts);
    const vips = splitList(rule.to).flatMap((token) => parseHostAddress(token) ?? []);
    return vips.flatMap((vip) => ports.map((port) => ({ mark, vip, port, protocol: rule.protocol })));
  });
}

/**
 * Returns the ports and protocols for a mark. `defaults` comes from the service and applies where a rule matches all
 * ports or protocols.
 */
export function resolveMarkedPorts(
  marks: readonly FirewallMark[],
  mark: number,
  defaults: { readonly port: number | undefined; readonly protocol: string | undefined },
): readonly FirewallMarkPort[] {
  return marks
    .filter((m) => m.mark === mark)
    .flatMap((marked) => {
      const port = marked.port ?? defaults.port;
      return port === undefined ? [] : [{ ...marked, port, protocol: marked.protocol ?? defaults.protocol ?? 'tcp' }];
    });
}

/** Conditions that restrict a rule to some clients or packets. A lab can only mark all of them. */
const PARTIAL_MATCH =
  / (-s|--src|--source|--match-set|--sports?|--source-ports?|! --d\S+|--tcp-flags|--probability|--every|--hashlimit\S*|--ctstate) |\bsaddr\b|\bsport\b|\bdport !=|\bnumgen\b|\blimit rate\b/;

/** The fields extracted from a firewall rule. */
type MarkRule = Readonly<Record<'mark' | 'to' | 'protocol' | 'ports', string | undefined>>;

function parseIptablesRule(line: string): MarkRule {
  const optionValue = (pattern: string) => new RegExp(`(?<!!) (?:${pattern})[ =](\\S+)`).exec(line)?.[1];
  return {
    mark: optionValue('--set-x?mark'),
    to: optionValue('-d|--dst|--destination'),
    protocol: optionValue('-p|--protocol'),
    ports: optionValue('--dports?|--destination-ports?'),
  };
}

function parseNftRule(line: string): MarkRule {
  const [, to] = /\bip6? daddr (\{[^}]*\}|[0-9a-f]\S*)/.exec(line) ?? [];
  const [, portProtocol, ports] = /\b(tcp|udp|sctp) dport (\{[^}]*\}|\S+)/.exec(line) ?? [];
  const protocol = portProtocol ?? /\b(?:l4proto|protocol|nexthdr) (tcp|udp|sctp)\b/.exec(line)?.[1];
  return { mark: /\bmark set (\S+)/.exec(line)?.[1], to, protocol, ports };
}

function splitList(text: string | undefined): readonly string[] {
  return (text ?? '').split(/[{},\s]+/).filter((token) => token !== '');
}

function parseHostAddress(token: string): Address | undefined {
  const { address = parseAddress(token), prefix } = parseSubnet(token) ?? {};
  return address && (prefix === undefined || prefix === getHostPrefix(address.family)) ? address : undefined;
}

/** Reads a port or a range: `8000:8010`, in nft `8000-8010`. */
function expandPortRange(token: string): readonly number[] {
  const [, from, to = from] = /^(\d+)(?:[:-](\d+))?$/.exec(token) ?? [];
  const count = Number(to) - Number(from) + 1;
  return count >= 1 && count <= IMPORT_LIMITS.range ? Array.from({ length: count }, (_, i) => Number(from) + i) : [];
}

/** Returns a placeholder rule, with which a mark's service can be read although its address is unknown. */
export function markAnyAddress(mark: number, port: number | undefined): FirewallMark {
  return { mark, vip: { text: '0.0.0.0', value: 0n, family: 4 }, port, protocol: undefined };
}
