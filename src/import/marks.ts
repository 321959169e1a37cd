import { type Address, parseAddress, parseSubnet } from '../net/cidr.ts';
import { beyond, IMPORT_LIMITS } from './limits.ts';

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
export const MARK_UNKNOWN =
  'its address and port are defined only by firewall rules; add the output of iptables-save or nft list ruleset to the --facts folder (rules that match only some clients are ignored)';

/** Why an fwmark service is skipped when no port can be determined. */
export const MARKS_ALL = 'the firewall marks packets to all ports, and no real server or health check specifies a port';

/**
 * Parses the rules that mark packets by destination address (MARK in iptables-extensions(8), `meta mark set` in
 * nft(8)). Calls `warn` for ports that are skipped.
 */
export function marksIn(text: string, lose: (line: number, why: string) => void): readonly FirewallMark[] {
  return text.split('\n').flatMap((line, i): readonly FirewallMark[] => {
    if (FOR_SOME.test(line.replace(/ -m comment --comment ("[^"]*"|\S+)/, ''))) return [];
    const { mark, to, protocol, ports } = / -j MARK /.test(line) ? byIptables(line) : byNft(line);
    if (mark === undefined) return [];
    const vips = listed(to).flatMap((word) => addressOf(word) ?? []);
    if (ports === undefined) return vips.map((vip) => ({ mark, vip, port: undefined, protocol }));
    const named = listed(ports).map((word) => ({ word, ports: portsOf(word) }));
    for (const { word } of named.filter((n) => n.ports.length === 0))
      lose(
        i + 1,
        `ports ${word} of mark ${mark} were not imported: ${/^\d/.test(word) ? beyond(IMPORT_LIMITS.range, 'ports in one range') : 'only numeric ports are supported'}`,
      );
    return vips.flatMap((vip) => named.flatMap((n) => n.ports).map((port) => ({ mark, vip, port, protocol })));
  });
}

/**
 * Returns the ports and protocols for a mark. `defaults` comes from the service and applies where a rule matches all
 * ports or protocols.
 */
export function portsMarked(
  marks: readonly FirewallMark[],
  mark: number,
  names: { readonly port: number | undefined; readonly protocol: string | undefined },
): readonly FirewallMarkPort[] {
  return marks
    .filter((m) => m.mark === mark)
    .flatMap((marked) => {
      const port = marked.port ?? names.port;
      return port === undefined ? [] : [{ ...marked, port, protocol: marked.protocol ?? names.protocol ?? 'tcp' }];
    });
}

/** Conditions that restrict a rule to some clients or packets. A lab can only mark all of them. */
const FOR_SOME =
  / (-s|--src|--source|--match-set|--sports?|--source-ports?|! --d\S+|--tcp-flags|--probability|--every|--hashlimit\S*|--ctstate) |\bsaddr\b|\bsport\b|\bdport !=|\bnumgen\b|\blimit rate\b/;

/** The fields extracted from a firewall rule. */
interface MarkRule {
  readonly mark: number | undefined;
  readonly to: string | undefined;
  readonly protocol: string | undefined;
  readonly ports: string | undefined;
}

function byIptables(line: string): MarkRule {
  const after = (pattern: string) => new RegExp(`(?<!!) (?:${pattern})[ =](\\S+)`).exec(line)?.[1];
  return {
    mark: numberOf(after('--set-x?mark')),
    to: after('-d|--dst|--destination'),
    protocol: after('-p|--protocol'),
    ports: after('--dports?|--destination-ports?'),
  };
}

function byNft(line: string): MarkRule {
  const [, to] = /\bip6? daddr (\{[^}]*\}|[0-9a-f]\S*)/.exec(line) ?? [];
  const [, named, ports] = /\b(tcp|udp|sctp) dport (\{[^}]*\}|\S+)/.exec(line) ?? [];
  const protocol = named ?? /\b(?:l4proto|protocol|nexthdr) (tcp|udp|sctp)\b/.exec(line)?.[1];
  return { mark: numberOf(/\bmark set (\S+)/.exec(line)?.[1]), to, protocol, ports };
}

/** Parses a mark, ignoring any `/mask` suffix. */
function numberOf(text: string | undefined): number | undefined {
  const mark = Number(text?.replace(/\/.*$/, '') ?? 0);
  return Number.isInteger(mark) && mark > 0 ? mark : undefined;
}

function listed(text: string | undefined): readonly string[] {
  return (text ?? '').split(/[{},\s]+/).filter((word) => word !== '');
}

function addressOf(word: string): Address | undefined {
  const subnet = parseSubnet(word);
  if (!subnet) return parseAddress(word);
  return subnet.prefix === (subnet.address.family === 4 ? 32 : 128) ? subnet.address : undefined;
}

/** Reads a port or a range: `8000:8010`, in nft `8000-8010`. */
function portsOf(word: string): readonly number[] {
  const [, from, to = from] = /^(\d+)(?:[:-](\d+))?$/.exec(word) ?? [];
  const count = Number(to) - Number(from) + 1;
  return count >= 1 && count <= IMPORT_LIMITS.range ? Array.from({ length: count }, (_, i) => Number(from) + i) : [];
}
