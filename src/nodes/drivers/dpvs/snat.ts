import type { SnatProtocol } from '../../../core/model/keywords.ts';
import { getAddressFamily } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { getDirectorSnatRules, SNAT_WEIGHT, type SnatRule } from '../../../core/model/snat.ts';
import { formatEndpoint, getHostRange } from '../../../core/net/cidr.ts';
import type { SnatServer } from '../../keepalived/scripts.ts';
import type { ExpectedSnatEntry, UnsupportedLabSetting } from '../driver.ts';
import { getDpvsPort } from './scope.ts';

/** The choice does not matter, because each SNAT service has a single address. */
const SCHEDULER = 'rr';

/** A DPVS match service, which selects packets of one protocol by address range and interface. */
interface Match {
  readonly rule: SnatRule;
  readonly protocol: SnatProtocol;
  /** The protocol as spelled in a match expression. */
  readonly protocolName: string;
  readonly source: Range;
  readonly destination: Range | undefined;
  readonly iif: string | undefined;
  readonly oif: string;
}

/** An inclusive address range. */
interface Range {
  readonly first: string;
  readonly last: string;
}

function buildMatches(node: LabNode, rule: SnatRule): readonly Match[] {
  const family = getAddressFamily(rule.to);
  return rule.protocols.map((protocol) => ({
    rule,
    protocol,
    protocolName: protocol === 'icmp' && family === 6 ? 'icmpv6' : protocol,
    source: getHostRange(rule.from),
    destination: rule.destination === undefined ? undefined : getHostRange(rule.destination),
    iif: rule.in && getDpvsPort(node, rule.in),
    oif: getDpvsPort(node, rule.out),
  }));
}

/** Formats a range for ipvsadm and keepalived. */
function formatRange({ first, last }: Range): string {
  return `${first}-${last}`;
}

/** Returns the key-value pairs of a match for ipvsadm and keepalived (DPVS tutorial, SNAT mode). */
function getMatchFields({ source, destination, iif, oif }: Match): readonly (readonly [key: string, value: string])[] {
  return [
    ['src-range', formatRange(source)],
    ...(destination ? [['dst-range', formatRange(destination)] as const] : []),
    ...(iif === undefined ? [] : [['iif', iif] as const]),
    ['oif', oif],
  ];
}

/** Formats a match as the argument of `ipvsadm -H`. */
function formatMatchOption(match: Match): string {
  return [`proto=${match.protocolName}`, ...getMatchFields(match).map(([key, value]) => `${key}=${value}`)].join(',');
}

/** Formats a range as `ipvsadm -ln` prints it, with a port range (0-0 means all) and brackets for IPv6. */
function formatListedRange(range: Range): string {
  return `${getAddressFamily(range.first) === 6 ? `[${formatRange(range)}]` : formatRange(range)}:0-0`;
}

/** Formats a match as `ipvsadm -ln` prints it. */
function formatListedMatch({ protocolName, source, destination, iif, oif }: Match): string {
  return [
    protocolName,
    `from=${formatListedRange(source)}`,
    ...(destination ? [`to=${formatListedRange(destination)}`] : []),
    ...(iif === undefined ? [] : [`iif=${iif}`]),
    `oif=${oif}`,
  ].join(',');
}

/** keepalived manages the rules that have a health check. */
function isKeepalivedSnatRule({ health }: SnatRule): boolean {
  return health !== undefined;
}

/** Builds the commands for rules that keepalived does not manage, with one service per protocol. */
export function buildDpvsSnatCommands(rules: readonly SnatRule[], node: LabNode): readonly (readonly string[])[] {
  return getDirectorSnatRules(rules, node.name)
    .filter((rule) => !isKeepalivedSnatRule(rule))
    .flatMap((rule) => buildMatches(node, rule))
    .flatMap((match) => {
      const matchArgs = ['-H', formatMatchOption(match)];
      return [
        ['ipvsadm', '-A', '-s', SCHEDULER, ...matchArgs],
        ['ipvsadm', '-a', ...matchArgs, '-r', formatEndpoint(match.rule.to, 0), '-w', String(SNAT_WEIGHT), '-J'],
      ];
    });
}

/** Returns the SNAT services that keepalived manages on a director. Rules that match the same packets are merged. */
export function getKeepalivedSnatServers(rules: readonly SnatRule[], node: LabNode): readonly SnatServer[] {
  const matches = getDirectorSnatRules(rules, node.name)
    .filter(isKeepalivedSnatRule)
    .flatMap((rule) => buildMatches(node, rule));
  const texts = matches.map(formatMatchOption);
  return matches
    .filter((_, i) => texts.indexOf(texts[i] ?? '') === i)
    .map((match) => ({
      rule: match.rule,
      protocol: match.protocol,
      lines: [
        `protocol ${match.protocolName.toUpperCase()}`,
        `lb_algo ${SCHEDULER}`,
        'lb_kind SNAT',
        ...getMatchFields(match).map(([key, value]) => `${key} ${value}`),
      ],
    }));
}

/** Returns the table entries expected for a rule, one per protocol. */
export function getExpectedSnatEntries(node: LabNode, rule: SnatRule): readonly ExpectedSnatEntry[] {
  return buildMatches(node, rule).map((match) => ({
    address: formatListedMatch(match),
    scheduler: SCHEDULER,
    realServers: [{ address: rule.to, port: 0, forward: 'SNAT', weight: SNAT_WEIGHT }],
  }));
}

/**
 * Finds rules that conflict with an earlier rule: both match the same packets but treat them differently, and
 * keepalived manages at least one of them.
 */
export function findConflictingSnatRules(rules: readonly SnatRule[], node: LabNode): readonly UnsupportedLabSetting[] {
  const directorRules = getDirectorSnatRules(rules, node.name);
  return directorRules.flatMap((rule, i) => {
    const texts = buildMatches(node, rule).map(formatMatchOption);
    const earlier = directorRules
      .slice(0, i)
      .filter((o) => isKeepalivedSnatRule(o) || isKeepalivedSnatRule(rule))
      .find((o) => buildMatches(node, o).some((m) => texts.includes(formatMatchOption(m))));
    if (!earlier || serializeAction(earlier) === serializeAction(rule)) return [];
    const reason = `rule "${earlier.name}" matches the same packets, and keepalived configures each match only once; give both rules the same "to", "health", "quorum", "alpha" and "omega" settings, or match different packets`;
    return [{ path: ['snat', rule.name], reason }];
  });
}

/** Serializes how a rule treats its packets, for comparison. */
function serializeAction({ to, health, quorum, alpha, omega }: SnatRule): string {
  return JSON.stringify([to, health, quorum, alpha, omega]);
}
