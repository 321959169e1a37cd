import { type Address, getHostPrefix, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { describeImportLimit, IMPORT_LIMITS } from '../../programs/common/files.ts';
import { substituteConstants } from '../../programs/common/shell-constants.ts';
import type { FirewallMark } from '../../programs/keepalived/read-endpoints.ts';

/** The packets that a cluster's firewall rules mark. */
export type FirewallMarks = readonly FirewallMark[];

/** A machine's addresses, routes and firewall, from its folder or its entry in a lab file. */
export interface MachineFacts {
  readonly name: string;
  readonly addresses: readonly { readonly address: Address; readonly prefix: number; readonly dev: string }[];
  readonly routes: readonly { readonly to: string; readonly via: Address }[];
  /** The gateways of its other routing tables. */
  readonly policyGateways?: readonly Address[];
  /** The files that have its firewall rules. */
  readonly firewall: readonly string[];
  /** The folder that mirrors it. Every machine of an import has one. */
  readonly root?: string;
  /** Set if its files give all of its interfaces and routes, so that the lab adds none. */
  readonly isComplete?: boolean;
  /** Whether its files turn IP forwarding on. Only a folder shows that. */
  readonly forwards?: boolean;
  /** The interfaces whose addresses come from DHCP. */
  readonly dhcpDevices?: readonly string[];
  /** The addresses of the host names that it can resolve. */
  readonly names?: ReadonlyMap<string, Address>;
}

/**
 * Parses the rules that mark packets by destination address (MARK in iptables-extensions(8), `meta mark set` in
 * nft(8)). Calls `warn` for ports that are skipped.
 */
export function parseFirewallMarks(text: string, warn: (line: number, reason: string) => void): FirewallMark[] {
  const rules = text.split('\n').flatMap((line, i) => {
    const { mark, isPartial, ...rule } = parseMarkRule(line);
    const isForService = rule.protocol === undefined || /^(tcp|udp|sctp)$/.test(rule.protocol);
    return mark !== undefined && mark > 0 && !isPartial && isForService ? { ...rule, mark, line: i + 1 } : [];
  });
  return rules.flatMap((rule) => {
    const { mark, protocol } = rule;
    const isSameTarget = (other: typeof rule) =>
      other.mark === mark && other.to === rule.to && other.protocol === protocol;
    const markedPorts = rules.flatMap((other) => (isSameTarget(other) ? listPortTokens(other.ports) : []));
    // Beside port 21, a range and port 20 are for FTP's data connections. Nothing listens there in advance.
    const dataPorts = markedPorts.includes('21')
      ? markedPorts.filter((token) => /^(20|\d{4,}[:-]\d+)$/.test(token))
      : [];
    const passivePorts = dataPorts.find((token) => token !== '20')?.replace(':', '-');
    const readPorts = (token: string) => {
      if (dataPorts.includes(token)) return [];
      const ports = expandPortRange(token);
      const limit = describeImportLimit(IMPORT_LIMITS.range, 'ports in one range');
      const reason = /^\d/.test(token) ? limit : 'only numeric ports are supported';
      if (ports.length === 0) warn(rule.line, `ports ${token} of mark ${mark} were not imported: ${reason}`);
      return ports;
    };
    const ports = rule.ports === undefined ? [undefined] : listPortTokens(rule.ports).flatMap(readPorts);
    const vips = splitList(rule.to).flatMap((token) => parseHostAddress(token) ?? []);
    return vips.flatMap((vip) =>
      ports.map((port) => ({ mark, vip, port, protocol, ...(port === 21 && passivePorts && { passivePorts }) })),
    );
  });
}

/** `mark` is undefined unless the line sets a literal one. */
function parseMarkRule(line: string) {
  const rule = / -j MARK /.test(line) ? parseIptablesRule(line) : parseNftRule(line);
  const mark = Number(rule.mark?.replace(/\/.*$/, '')); // without the mask
  const isPartial = PARTIAL_MATCH.test(line.replace(/ -m comment --comment ("[^"]*"|\S+)/, ''));
  return { ...rule, mark: Number.isInteger(mark) ? mark : undefined, setsMark: rule.mark !== undefined, isPartial };
}

/** What a rule that sets a mark suggests about its packets. It may have further conditions. */
export interface MarkHint {
  /** Undefined if the rule computes it, or takes it from a map or from a variable without a literal value. */
  readonly mark: number | undefined;
  /** Addresses and networks. */
  readonly destinations: readonly string[];
  /** The first port of each range. */
  readonly ports: readonly number[];
  readonly protocol: string | undefined;
  /** Whether it selects only some clients or packets. */
  readonly isPartial: boolean;
}

export function listMarkHints(text: string): readonly MarkHint[] {
  let nftChain: string | undefined;
  const lines = substituteConstants(text.split('\n').map((line, i) => ({ line: i + 1, text: line.trim() })));
  const rules = lines.map(({ text: line }) => {
    nftChain = /^\s*chain (\S+)/.exec(line)?.[1] ?? nftChain;
    const chain = /(?:^| )-[AI] (\S+)/.exec(line)?.[1] ?? nftChain;
    const target = /\s(?:-[jg]|jump|goto) (\S+)/.exec(line)?.[1];
    const rule = parseMarkRule(line);
    return { ...rule, to: rule.to ?? parseIptablesRule(line).to, chain, target };
  });
  // A rule in a chain of its own gets only the packets for which another jumps there.
  const listJumpDestinations = (chain: string | undefined) =>
    rules.filter(({ target }) => target !== undefined && target === chain).flatMap(({ to }) => splitList(to));
  return rules
    .filter(({ setsMark }) => setsMark)
    .map(({ mark, to, ports, protocol, isPartial, chain }) => ({
      mark,
      destinations: to === undefined ? listJumpDestinations(chain) : splitList(to),
      ports: splitList(ports)
        .map((token) => Number.parseInt(token, 10))
        .filter((port) => port > 0),
      protocol: protocol?.match(/^(tcp|udp|sctp)$/)?.[0],
      isPartial,
    }));
}

/** A mask leaves the other bits of a mark to further rules. */
const PARTIAL_MASK = /mark[ =]\w+\/(?!0xffffffff\b)/;

/** Returns whether rules or a script may set a firewall mark, in whatever form, or load a file that does. */
export function maySetMark(text: string, mark: number): boolean {
  const lines = text.split('\n').filter((line) => /^[^#]*(mark|\binclude\b)/i.test(line));
  return lines.some((line) => PARTIAL_MASK.test(line) || (parseMarkRule(line).mark ?? mark) === mark);
}

/** Splits a list of ports and ranges. FTP's two ports are often written as a range. */
function listPortTokens(text: string | undefined): readonly string[] {
  return splitList(text).flatMap((token) => (/^20[:-]21$/.test(token) ? ['20', '21'] : token));
}

/** Conditions that restrict a rule to some clients or packets. A lab can only mark all of them. */
const PARTIAL_MATCH =
  / (-s|--src|--source|--match-set|--sports?|--source-ports?|! --?d\S*|--tcp-flags|--probability|--every|--hashlimit\S*|--ctstate) |\bsaddr\b|\bsport\b|\bdport !=|\bnumgen\b|\blimit rate\b/;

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

export function parseHostAddress(token: string): Address | undefined {
  const { address = parseAddress(token), prefix } = parseSubnet(token) ?? {};
  return address && (prefix === undefined || prefix === getHostPrefix(address.family)) ? address : undefined;
}

/** Reads a port or a range: `8000:8010`, in nft `8000-8010`. */
function expandPortRange(token: string): readonly number[] {
  const [, from, to = from] = /^(\d+)(?:[:-](\d+))?$/.exec(token) ?? [];
  const count = Number(to) - Number(from) + 1;
  return count >= 1 && count <= IMPORT_LIMITS.range ? Array.from({ length: count }, (_, i) => Number(from) + i) : [];
}
