// What keepalived makes of a value that it complains of. It starts anyway, so the model must have what takes effect.

import type { ConfigLocation, ImportNotes } from '../common/notes.ts';
import { type Block, type ConfigStatement, formatStatement } from '../common/statements.ts';

/** The numbers that a keyword accepts. From the keyword handlers of keepalived 2.3.3. */
interface NumberRule {
  readonly min: number;
  readonly max: number;
  /** The number of decimal places, if it takes a fraction. */
  readonly decimals?: number;
  /** Set if keepalived ignores a number that other characters follow. Otherwise it uses the leading digits. */
  readonly isStrict?: true;
  /** The value that replaces an invalid one, if that is not the same as leaving the line out. */
  readonly fallback?: number;
  /** What keepalived does without the value. */
  readonly consequence?: string;
}

const MAX_UNSIGNED = 2 ** 32 - 1;
const MAX_SIGNED = 2 ** 31 - 1;
const MAX_PERSISTENCE_SECONDS = 31 * 86_400;

const COUNT: NumberRule = { min: 0, max: MAX_UNSIGNED };
const PORT: NumberRule = { min: 1, max: 65_535 };
const DELAY: NumberRule = { min: 0, max: MAX_UNSIGNED, decimals: 6 };
const TIMER: NumberRule = { ...DELAY, min: 0.000_001 };

const CHECK_TIMERS = { delay_loop: TIMER, connect_timeout: TIMER, delay_before_retry: DELAY, warmup: DELAY };
const SERVER_RULES = { ...CHECK_TIMERS, retry: { min: 1, max: MAX_UNSIGNED, isStrict: true } } as const;
const CHECKER_RULES = { ...CHECK_TIMERS, retry: COUNT, connect_port: PORT, misc_timeout: COUNT };

const RULES_BY_BLOCK: Readonly<Record<string, Readonly<Record<string, NumberRule>>>> = {
  vrrp_instance: {
    virtual_router_id: { min: 1, max: 255, isStrict: true },
    priority: { min: 1, max: 255, isStrict: true, fallback: 100, consequence: 'uses 100' },
    advert_int: { min: 0.01, max: 255, decimals: 6, consequence: 'sends an advert every second' },
    preempt_delay: { min: 0, max: 1000, decimals: 6, consequence: 'preempts without a delay' },
    garp_master_refresh: COUNT,
    version: { min: 2, max: 3 },
  },
  vrrp_script: { rise: { min: 1, max: MAX_SIGNED }, fall: { min: 1, max: MAX_SIGNED } },
  virtual_server: {
    ...SERVER_RULES,
    persistence_timeout: { min: 1, max: MAX_PERSISTENCE_SECONDS, isStrict: true },
    weight: { min: 1, max: MAX_SIGNED },
    hysteresis: COUNT,
  },
  real_server: { ...SERVER_RULES, weight: { min: 0, max: MAX_SIGNED }, uthreshold: COUNT, lthreshold: COUNT },
};

const CHECKER_BLOCK = /_(CHECK|GET)$/;
const ADDRESS_BLOCKS = ['virtual_ipaddress', 'virtual_ipaddress_excluded', 'static_ipaddress'];

/** A statement that keepalived reads otherwise than it is written. */
export interface Misreading {
  readonly location: ConfigLocation;
  /** Quotes the statement, and says what keepalived does. */
  readonly text: string;
  /** Set if keepalived uses the number that is written, and only drops a semicolon or a comma after it. */
  readonly isHarmless: boolean;
  /** The words that take effect. Undefined if keepalived ignores the statement. */
  readonly tokens: readonly string[] | undefined;
}

/**
 * Returns the number that keepalived computes, or NaN. For a fraction, it appends zeros to the text and reads the leading
 * digits, so that `3s` is 3 microseconds (read_decimal_unsigned_long_func in lib/parser.c).
 */
function parseNumber(text: string, { decimals = 0, isStrict }: NumberRule): number {
  const wellFormed = decimals > 0 ? /^\+?(\d+\.?\d*|\.\d+)$/ : /^\+?\d+$/;
  if (wellFormed.test(text)) return Number(text);
  if (isStrict || text.startsWith('-')) return Number.NaN;
  const digits = decimals > 0 ? text.replace('.', '') : text;
  return (Number.parseInt(digits, 10) || 0) / 10 ** decimals;
}

/** Checks the number that is the word at `index` of a statement. */
function checkNumber(statement: ConfigStatement, index: number, rule: NumberRule): Misreading | undefined {
  const { tokens, location } = statement;
  const written = tokens[index];
  if (written === undefined) return undefined;
  const { min, max, fallback, consequence, decimals = 0 } = rule;
  const value = parseNumber(written, rule);
  const isInRange = value >= min && value <= max;
  if (isInRange && value === Number(written)) return undefined;
  const quoted = `"${formatStatement(statement)}"`;
  if (isInRange) {
    const effective = value.toFixed(decimals);
    const isHarmless = /^\d+[;,]$/.test(written) && decimals === 0;
    const text = `keepalived reads "${written}" in ${quoted} as ${effective}; write only a number`;
    return { location, text, isHarmless, tokens: tokens.with(index, effective) };
  }
  const range = max >= MAX_SIGNED ? `of at least ${min}` : `from ${min} to ${max}`;
  const text = `keepalived ignores ${quoted}, because it expects a number ${range}${consequence ? `, and so ${consequence}` : ''}`;
  const replaced = fallback === undefined ? undefined : tokens.with(index, String(fallback));
  return { location, text, isHarmless: false, tokens: replaced };
}

/** An address with an invalid prefix length becomes a host address (parse_ipaddress in vrrp/vrrp_ipaddress.c). */
function checkPrefix({ tokens, location }: ConfigStatement): Misreading | undefined {
  const [, address, written] = /^([^/]+)\/(.+)$/.exec(tokens[0] ?? '') ?? [];
  if (address === undefined || written === undefined) return undefined;
  const hostPrefix = address.includes(':') ? 128 : 32;
  const value = parseNumber(written, COUNT);
  const prefix = Number.isNaN(value) ? hostPrefix : Math.min(value, hostPrefix);
  if (String(prefix) === written) return undefined;
  const isHarmless = /^\d+[;,]?$/.test(written) && prefix === value;
  const advice = written.endsWith(';') ? 'remove the semicolon' : 'write the prefix length as a number';
  const text = `keepalived reads "${tokens[0]}" as ${address}/${prefix}; ${advice}`;
  return { location, text, isHarmless, tokens: tokens.with(0, `${address}/${prefix}`) };
}

/** @param block The keyword of the block that has the statement. */
function checkStatement(statement: ConfigStatement, block: string): Misreading | undefined {
  const [keyword = '', first, second = ''] = statement.tokens;
  if (ADDRESS_BLOCKS.includes(block)) return checkPrefix(statement);
  if (['virtual_server', 'real_server', 'sorry_server'].includes(keyword)) {
    // Port 0 stands for any port.
    if (first === 'fwmark') return checkNumber(statement, 2, COUNT);
    return first === 'group' || first === 'match' || /^0+$/.test(second) ? undefined : checkNumber(statement, 2, PORT);
  }
  const rules: Readonly<Record<string, NumberRule>> | undefined = CHECKER_BLOCK.test(block)
    ? CHECKER_RULES
    : RULES_BY_BLOCK[block];
  const rule = rules && Object.hasOwn(rules, keyword) ? rules[keyword] : undefined;
  return rule && checkNumber(statement, 1, rule);
}

/** Lists the statements, at every depth, whose values keepalived ignores or cuts short. */
export function listMisreadings(statements: Block, block = ''): readonly Misreading[] {
  return statements.flatMap((statement) => [
    ...[checkStatement(statement, block) ?? []].flat(),
    ...listMisreadings(statement.block ?? [], statement.tokens[0]),
  ]);
}

/** Returns the statements with the values that take effect, and adds a remark for each that differs. */
export function withEffectiveValues(statements: Block, notes: ImportNotes, block = ''): Block {
  return statements.flatMap((statement) => {
    const misreading = checkStatement(statement, block);
    if (misreading) notes.remark(misreading.location, misreading.text);
    const { tokens } = misreading ?? statement;
    if (!tokens) return [];
    const children = statement.block && withEffectiveValues(statement.block, notes, tokens[0]);
    return { ...statement, tokens, ...(children && { block: children }) };
  });
}
