// The options of an ipvsadm command.

import { type ParseArgsConfig, parseArgs } from 'node:util';
import { findMisplacedOption } from './refusals.ts';

const flag = (short: string) => ({ type: 'boolean', short }) as const;
const value = (short: string) => ({ type: 'string', short }) as const;

/** The options of ipvsadm that only DPVS has. */
const DPVS_OPTIONS = {
  fullnat: flag('b'),
  snat: flag('J'),
  match: value('H'),
  'add-laddr': flag('P'),
  'del-laddr': flag('Q'),
  laddr: value('z'),
  ifname: value('F'),
  'add-blklst': flag('U'),
  'del-blklst': flag('V'),
  blklst: value('k'),
  'add-whtlst': flag('O'),
  'del-whtlst': flag('Y'),
  whtlst: value('2'),
  synproxy: value('j'),
  'conn-timeout': { type: 'string' },
  'proxy-protocol': { type: 'string' },
  'dest-check': { type: 'string' },
  'expire-quiescent': { type: 'boolean' },
  'hash-target': { type: 'string' },
  quic: { type: 'boolean' },
} as const satisfies ParseArgsConfig['options'];

/** The options of ipvsadm(8) that build a table. */
const OPTIONS = {
  ...DPVS_OPTIONS,
  'add-service': flag('A'),
  'edit-service': flag('E'),
  'delete-service': flag('D'),
  'add-server': flag('a'),
  'edit-server': flag('e'),
  'delete-server': flag('d'),
  clear: flag('C'),
  'tcp-service': value('t'),
  'udp-service': value('u'),
  'sctp-service': { type: 'string' },
  'fwmark-service': value('f'),
  ipv6: flag('6'),
  scheduler: value('s'),
  'sched-flags': { type: 'string' },
  persistent: value('p'),
  netmask: value('M'),
  pe: { type: 'string' },
  ops: flag('o'),
  'real-server': value('r'),
  gatewaying: flag('g'),
  ipip: flag('i'),
  masquerading: flag('m'),
  weight: value('w'),
  'u-threshold': value('x'),
  'l-threshold': value('y'),
  'tun-type': { type: 'string' },
  'tun-port': { type: 'string' },
  /** Not one of ipvsadm's: a method in its listing that none of its options sets, such as `Local`. */
  'listed-method': { type: 'string' },
} as const satisfies ParseArgsConfig['options'];

/** The options of one ipvsadm command, by long name. An option without a value is the empty string. */
export type RuleOptions = Readonly<Partial<Record<keyof typeof OPTIONS | 'tun-csum' | 'tun-remcsum', string>>>;

/** The timeout of `-p` without a value (IPVS_SVC_PERSISTENT_TIMEOUT). */
const DEFAULT_PERSISTENCE_SECONDS = '360';

/** Parses the arguments of ipvsadm in all of their forms: `-At VIP`, `-w3`, `-w=3`, `--weight=3` and `--weight 3`. */
export function parseRuleOptions(words: readonly string[]): RuleOptions {
  // parseArgs has no optional values.
  const args = words.flatMap((word, i) =>
    /^(-[AE6o]*p|--persistent)$/.test(word) && (words[i + 1] ?? '-').startsWith('-')
      ? [word, DEFAULT_PERSISTENCE_SECONDS]
      : word,
  );
  const parse = (options: ParseArgsConfig['options']) => parseArgs({ args, options, strict: false }).values;
  // For a real server, -b is DPVS's forwarding method. For a service, it has the scheduler flags of kernel LVS.
  const asServer = parse(OPTIONS);
  const serviceOptions = { ...OPTIONS, fullnat: { type: 'boolean' }, 'sched-flags': value('b') } as const;
  const values = 'real-server' in asServer ? asServer : parse(serviceOptions);
  return Object.fromEntries(
    Object.entries(values).map(([name, text]) => [name, typeof text === 'string' ? text.replace(/^=/, '') : '']),
  );
}

export function usesDpvsOption(options: RuleOptions): boolean {
  return Object.keys(options).some((name) => name in DPVS_OPTIONS);
}

/** Long options that change nothing in a lab's model. */
const IGNORED_OPTIONS = /^(tun-(no|rem)?csum|numeric)$/;

/** Returns why ipvsadm would refuse the options of a command that adds or edits something, if it would. */
export function findUsageError(options: RuleOptions): string | undefined {
  const names = Object.keys(options);
  if (!names.some((name) => /^(add|edit)-(service|server)$/.test(name))) return undefined;
  const unknown = names.find((name) => name.length > 1 && !(name in OPTIONS) && !IGNORED_OPTIONS.test(name));
  if (unknown !== undefined) return `ipvsadm has no option --${unknown}; see ipvsadm(8)`;
  if ('ipv6' in options && (options['tcp-service'] ?? options['udp-service']))
    return 'ipvsadm accepts -6 only after -f; an address in brackets does not need it';
  const methods = names.filter((name) => ['gatewaying', 'ipip', 'masquerading'].includes(name));
  return methods.length > 1 ? 'ipvsadm accepts only one of -g, -i and -m' : findMisplacedOption(names);
}
