import { familyOf } from '../../model/lookup.ts';
import type { LabNode } from '../../model/node.ts';
import { SNAT_WEIGHT, type SnatRule } from '../../model/snat.ts';
import type { SnatProtocol } from '../../model/words.ts';
import { endpoint, hostsOf } from '../../net/cidr.ts';
import type { ExpectedSnatEntry, UnsupportedLabSetting } from '../driver.ts';
import type { SnatServer } from '../keepalived-kept.ts';
import { portNamed } from './ports.ts';

/** The choice does not matter, because each SNAT service has a single address. */
const SCHEDULER = 'rr';

/** A DPVS match service, which selects packets of one protocol by address range and interface. */
interface Match {
  readonly rule: SnatRule;
  readonly protocol: SnatProtocol;
  /** The protocol as spelled in a match expression. */
  readonly word: string;
  readonly source: Range;
  readonly destination?: Range;
  readonly iif?: string;
  readonly oif: string;
}

/** An inclusive address range. */
interface Range {
  readonly first: string;
  readonly last: string;
}

function matchesOf(node: LabNode, rule: SnatRule): readonly Match[] {
  const family = familyOf(rule.to);
  return rule.protocols.map((protocol) => ({
    rule,
    protocol,
    word: protocol === 'icmp' && family === 6 ? 'icmpv6' : protocol,
    source: hostsOf(rule.from),
    ...(rule.destination === undefined ? {} : { destination: hostsOf(rule.destination) }),
    ...(rule.in === undefined ? {} : { iif: portNamed(node, rule.in) }),
    oif: portNamed(node, rule.out),
  }));
}

/** Formats a range for ipvsadm and keepalived. */
function rangeText({ first, last }: Range): string {
  return `${first}-${last}`;
}

/** Returns the key-value pairs of a match for ipvsadm and keepalived (DPVS tutorial, SNAT mode). */
function wordsOf({ source, destination, iif, oif }: Match): readonly (readonly [key: string, value: string])[] {
  return [
    ['src-range', rangeText(source)],
    ...(destination ? [['dst-range', rangeText(destination)] as const] : []),
    ...(iif === undefined ? [] : [['iif', iif] as const]),
    ['oif', oif],
  ];
}

/** Formats a match as the argument of `ipvsadm -H`. */
function optionOf(match: Match): string {
  return [`proto=${match.word}`, ...wordsOf(match).map(([key, value]) => `${key}=${value}`)].join(',');
}

/** Formats a range as `ipvsadm -ln` prints it, with a port range (0-0 means all) and brackets for IPv6. */
function rangeShown(range: Range): string {
  return `${familyOf(range.first) === 6 ? `[${rangeText(range)}]` : rangeText(range)}:0-0`;
}

/** Formats a match as `ipvsadm -ln` prints it. */
function shownAs({ word, source, destination, iif, oif }: Match): string {
  return [
    word,
    `from=${rangeShown(source)}`,
    ...(destination ? [`to=${rangeShown(destination)}`] : []),
    ...(iif === undefined ? [] : [`iif=${iif}`]),
    `oif=${oif}`,
  ].join(',');
}

/** keepalived manages the rules that have a health check. */
export function isKeptRule({ health }: SnatRule): boolean {
  return health !== undefined;
}

function rulesOf(rules: readonly SnatRule[], node: LabNode): readonly SnatRule[] {
  return rules.filter((rule) => rule.director === node.name);
}

/** Builds the commands for rules that keepalived does not manage, with one service per protocol. */
export function snatCommands(rules: readonly SnatRule[], node: LabNode): readonly (readonly string[])[] {
  return rulesOf(rules, node)
    .filter((rule) => !isKeptRule(rule))
    .flatMap((rule) => matchesOf(node, rule))
    .flatMap((match) => {
      const named = ['-H', optionOf(match)];
      return [
        ['ipvsadm', '-A', '-s', SCHEDULER, ...named],
        ['ipvsadm', '-a', ...named, '-r', endpoint(match.rule.to, 0), '-w', String(SNAT_WEIGHT), '-J'],
      ];
    });
}

/** Returns the SNAT services that keepalived manages on a director. Rules that match the same packets are merged. */
export function keptSnat(rules: readonly SnatRule[], node: LabNode): readonly SnatServer[] {
  const matches = rulesOf(rules, node)
    .filter(isKeptRule)
    .flatMap((rule) => matchesOf(node, rule));
  const texts = matches.map(optionOf);
  return matches
    .filter((_, i) => texts.indexOf(texts[i] ?? '') === i)
    .map((match) => ({
      rule: match.rule,
      protocol: match.protocol,
      lines: [
        `protocol ${match.word.toUpperCase()}`,
        `lb_algo ${SCHEDULER}`,
        'lb_kind SNAT',
        ...wordsOf(match).map(([key, value]) => `${key} ${value}`),
      ],
    }));
}

/** Returns the table entries expected for a rule, one per protocol. */
export function shownSnat(node: LabNode, rule: SnatRule): readonly ExpectedSnatEntry[] {
  return matchesOf(node, rule).map((match) => ({
    address: shownAs(match),
    scheduler: SCHEDULER,
    reals: [{ address: rule.to, port: 0, forward: 'SNAT', weight: SNAT_WEIGHT }],
  }));
}

/**
 * Finds rules that conflict with an earlier rule: both match the same packets but treat them differently, and
 * keepalived manages at least one of them.
 */
export function clashingRules(rules: readonly SnatRule[], node: LabNode): readonly UnsupportedLabSetting[] {
  const own = rulesOf(rules, node);
  return own.flatMap((rule, i) => {
    const texts = matchesOf(node, rule).map(optionOf);
    const earlier = own
      .slice(0, i)
      .filter((o) => isKeptRule(o) || isKeptRule(rule))
      .find((o) => matchesOf(node, o).some((m) => texts.includes(optionOf(m))));
    if (!earlier || fateOf(earlier) === fateOf(rule)) return [];
    const why = `rule "${earlier.name}" matches the same packets, and keepalived configures each match only once; give both rules the same to, health, quorum, alpha and omega, or match different packets`;
    return [{ path: ['snat', rule.name], why }];
  });
}

/** Serializes how a rule treats its packets, for comparison. */
function fateOf({ to, health, quorum, alpha, omega }: SnatRule): string {
  return JSON.stringify([to, health, quorum, alpha, omega]);
}
