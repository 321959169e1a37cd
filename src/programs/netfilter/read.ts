// Recognizes which program reads a file of firewall rules. That program gets the whole file.

export type FirewallFormat = 'ipset' | `${'iptables' | 'ip6tables'}${'' | ' -S'}` | 'nft' | 'script' | 'ipvsadm script';

const IPTABLES_TABLE = /^\*(?:filter|nat|mangle|raw|security)\s*$/m;
const IPTABLES_RULE = /^-(?:A \w\S* .*-[jg] |P [A-Z]+ (?:ACCEPT|DROP)|N \w\S*$)/m;
const IPTABLES_LISTING = /^Chain \S+ \(policy /m;
const IPSET = /^create \S+ (?:hash|bitmap|list):/m;
const NFT =
  /^#!.*\/nft\b|^[ \t]*(?:flush ruleset|add (?:table|chain|rule) |table (?:(?:ip6?|inet|arp|bridge|netdev) \S+|\S+ \{))/m;
const NFT_INCLUDE = /^[ \t]*include\s+"/m;
const SHELL_COMMAND =
  /^(?:[^#\n]*(?:\bdo|\bthen|[;&|)]))?[ \t]*(?:sudo )?(?:\/\S*\/)?(?:ip6?tables .*-[AINP] |ip6?tables-restore\b|nft (?:add|insert|-f) )|^\w+=["']?(?:\/\S*\/)?ip6?tables\b/m;
/** A line of `ip address` or `ip route`, or a shell prompt. */
const OTHER_OUTPUT = /^(?:\d+: \S|\S+ +(?:UP|DOWN|UNKNOWN) |(?:default|[\d.:a-f/]+) (?:via|dev) |\$ |\[?\w+@\S)/m;

export function hasFirewallRules(text: string): boolean {
  return [IPTABLES_TABLE, IPTABLES_RULE, IPTABLES_LISTING, IPSET, NFT, SHELL_COMMAND].some((form) => form.test(text));
}

/** For a file that is known to be a firewall's. It may only include the rules, as Red Hat's nftables.conf does. */
export function loadsFirewallRules(text: string): boolean {
  return hasFirewallRules(text) || NFT_INCLUDE.test(text);
}

/** Returns undefined if no one program reads the text, as with the output of `iptables -L` or of several commands. */
export function detectFirewallFormat(text: string): FirewallFormat | undefined {
  if (OTHER_OUTPUT.test(text) || IPTABLES_LISTING.test(text)) return undefined;
  if (SHELL_COMMAND.test(text)) return /^[^#\n]*\bipvsadm\b/m.test(text) ? 'ipvsadm script' : 'script';
  const formats: FirewallFormat[] = [];
  if (IPSET.test(text)) formats.push('ipset');
  if (NFT.test(text) || NFT_INCLUDE.test(text)) formats.push('nft');
  const isIpv6 = /by ip6tables-save|^[^#\n]*(?:ipv6-icmp|icmpv?6| -[sd] [\da-f]*:)/m.test(text);
  const program = isIpv6 ? 'ip6tables' : 'iptables';
  if (isIpv6 && text.includes('by iptables-save')) return undefined;
  if (IPTABLES_TABLE.test(text)) formats.push(program);
  // `iptables -S` does not name its table, and the default one lacks these chains.
  else if (/^-[AP] (?:PRE|POST)ROUTING /m.test(text)) return undefined;
  else if (IPTABLES_RULE.test(text)) formats.push(`${program} -S`);
  return formats.length === 1 ? formats[0] : undefined;
}

/** Lists the paths in the `include` statements of nft(8). They may have wildcards. */
export function listIncludes(text: string): readonly string[] {
  return [...text.matchAll(/^[^#\n]*\binclude\s+"([^"]+)"/gm)].map(([, path = '']) => path);
}

const SOURCE_COMMAND = /(?:^|[;&|]|\bthen)[ \t]*(?:\.|source)[ \t]+(.+)/gm;
/** The ways in which a script names its own folder: `./`, `$(dirname "$0")/`, `$DIR/`. */
const OWN_FOLDER = /^(?:\.|\$\(.*\)|`.*`|\$\w+|\$\{[^}]*\})\//;

/** Lists the files that a shell script sources, relative to its own folder. */
export function listSourcedFiles(text: string): readonly string[] {
  const commands = text.replaceAll(/^[ \t]*#.*/gm, '');
  return [...commands.matchAll(SOURCE_COMMAND)].flatMap(([, argument = '']) => {
    const path = argument.replaceAll(/["']/g, '').replace(OWN_FOLDER, '');
    return /^\w[\w./-]*(?=$|[\s;])/.exec(path)?.[0] ?? [];
  });
}

/** What a rule says about the packets that it matches. Only hints: a rule may have further conditions. */
export interface RuleHint {
  readonly text: string;
  /** `pass` includes a jump to another chain. */
  readonly action: 'pass' | 'drop';
  /** Addresses, networks, or names of sets. Empty for any source. */
  readonly sources: readonly string[];
  readonly devices: readonly string[];
  readonly protocol: 'vrrp' | 'icmp' | undefined;
  /** Ranges of destination ports. Empty for any port. */
  readonly ports: readonly (readonly [first: number, last: number])[];
}

const PROTOCOLS = [
  ['vrrp', /^(vrrp|112|ah|51)$/],
  ['icmp', /icmp/],
] as const;

const NAMED_PORTS: Readonly<Record<string, number>> = {
  ssh: 22,
  smtp: 25,
  domain: 53,
  http: 80,
  ntp: 123,
  bgp: 179,
  https: 443,
  'domain-s': 853,
};

/** Lists the values that follow the options or keywords in a rule that `pattern` matches. */
export function readRuleValues(rule: string, pattern: string): readonly string[] {
  const matches = rule.matchAll(new RegExp(`(?:^|\\s)(?:${pattern}) (?:!= )?(\\{[^}]*\\}|\\S+)`, 'g'));
  return [...matches].flatMap(([, value = '']) => value.match(/[^\s{},"]+/g) ?? []);
}

/** Lists the rules that accept or drop packets. */
export function listRuleHints(text: string): readonly RuleHint[] {
  const lines = text.split('\n').filter((line) => !/^\s*#/.test(line));
  const definitions = [...text.matchAll(/^\s*define +(\w+) *= *"?([\w.-]+)"?\s*$/gm)];
  const expand = (word: string) => definitions.find(([, name]) => word === `$${name}`)?.[2] ?? word;
  return lines.flatMap((line): RuleHint | [] => {
    const read = (pattern: string) => readRuleValues(line, pattern);
    const drops = /-j (?:DROP|REJECT)\b|(?<!policy )\b(?:drop|reject)\b/.test(line);
    if (!drops && !/ -[jg] (?!LOG\b)|(?<!policy )\b(?:accept|jump|goto|mark set)\b/.test(line)) return [];
    const [protocol] = read('-p|protocol|l4proto|nexthdr');
    const ports = read('--dports?|dport').map((range) => {
      const [first = 0, last = first] = (range in NAMED_PORTS ? [range] : range.split(/[:-]/)).map(
        (port) => NAMED_PORTS[port] ?? Number(port),
      );
      return Number.isNaN(first + last) ? ([0, 65_535] as const) : ([first, last] as const);
    });
    return {
      text: line.trim(),
      action: drops ? 'drop' : 'pass',
      sources: read('-s|--source|--src-range|--match-set|saddr'),
      devices: read('-[io]|[io]if(?:name)?').map(expand),
      protocol: PROTOCOLS.find(([, pattern]) => pattern.test(protocol ?? line))?.[0],
      ports,
    };
  });
}
