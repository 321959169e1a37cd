import { IMPORT_LIMITS } from './limits.ts';

/** The parameters defined so far, by name. */
export type ConfigVariables = Map<string, string>;

/** A line `$NAME=VALUE`. */
const DEFINITION = /^\$([A-Za-z_][A-Za-z0-9_]*)=(.*)$/s;
/** The use of a parameter: `$NAME` before whitespace, `${NAME}` anywhere (keepalived.conf(5)). */
const REFERENCE = /\$(?:\{(_ENV \w+|[A-Za-z_][A-Za-z0-9_]*)(?: [^{}]*)?\}|([A-Za-z_][A-Za-z0-9_]*)(?=\s|$))/g;
/** A parameter that is still expanding after this many passes is considered recursive. */
const MAX_EXPANSION_DEPTH = 32;

/** Returns the name and the value that a line defines; undefined if it defines none. */
export function parseVariableDefinition(line: string): { readonly name: string; readonly value: string } | undefined {
  const [, name, value] = DEFINITION.exec(line) ?? [];
  return name === undefined || value === undefined ? undefined : { name, value };
}

/** Returns the parameter's name if the line consists of a single reference. */
export function parseStandaloneVariable(line: string): string | undefined {
  const [, braced, plain] = /^\$(?:\{([A-Za-z_]\w*)\}|([A-Za-z_]\w*))$/.exec(line.trim()) ?? [];
  return braced ?? plain;
}

/**
 * Expands parameters recursively, leaving undefined ones as they are. Returns undefined if the line becomes too long or
 * a parameter is recursive.
 */
export function expandConfigVariables(line: string, variables: ConfigVariables): string | undefined {
  let text = line;
  for (let round = 0; round < MAX_EXPANSION_DEPTH; round++) {
    if (!text.includes('$')) return text;
    let size = 0;
    const next = text.replaceAll(REFERENCE, (match, braced?: string, plain?: string) => {
      const value = size > IMPORT_LIMITS.line ? match : (variables.get(braced ?? plain ?? '') ?? match);
      size += value.length;
      return value;
    });
    if (next.length > IMPORT_LIMITS.line) return undefined;
    if (next === text) return text;
    text = next;
  }
  return undefined;
}

/** The rest of a line, to be repeated once for each set of variable bindings. */
export interface Repetition {
  readonly rest: string;
  readonly rounds: readonly (readonly (readonly [name: string, value: string])[])[];
}

/**
 * Parses `~SEQ(var, start, step, end) REST` or `~LST(var, values) REST`. Returns undefined for other lines and
 * `invalid` for a syntax error.
 */
export function parseRepetition(line: string): Repetition | 'invalid' | undefined {
  const [, kind, inner, rest = ''] = /^~(SEQx?|LST)\(((?:[^(){}]|\{[^{}]*\})*)\)\s*(.*)$/s.exec(line) ?? [];
  if (kind === undefined || inner === undefined) return /^~(SEQ|LST)/.test(line) ? 'invalid' : undefined;
  const parts =
    inner
      .match(/\{[^}]*\}|[^,{}]+/g)
      ?.map((p) => p.trim())
      .filter((p) => p !== '') ?? [];
  const rounds = kind === 'LST' ? expandList(parts) : expandSequence(parts, kind === 'SEQx' ? 16 : 10);
  return rounds === undefined ? 'invalid' : { rest, rounds };
}

function expandList([names = '', ...values]: readonly string[]): Repetition['rounds'] | undefined {
  const split = (text: string) =>
    text
      .replace(/^\{|\}$/g, '')
      .split(',')
      .map((p) => p.trim());
  const keys = split(names);
  const rounds = values.map((value) => {
    const args = split(value);
    return keys.map((key, i) => [key, args[i] ?? ''] as const);
  });
  return values.length > 0 && keys.every((k) => /^[A-Za-z_]\w*$/.test(k)) ? rounds : undefined;
}

/** Parses a signed decimal or hexadecimal integer. Returns NaN for anything else. */
function parseInteger(text: string): number {
  if (!/^-?(0x[0-9a-f]+|\d+)$/i.test(text)) return Number.NaN;
  return text.startsWith('-') ? -Number(text.slice(1)) : Number(text);
}

function expandSequence([name = '', ...args]: readonly string[], base: 10 | 16): Repetition['rounds'] | undefined {
  const numbers = args.map(parseInteger);
  if (!/^[A-Za-z_]\w*$/.test(name) || numbers.length < 1 || numbers.length > 3 || numbers.some(Number.isNaN))
    return undefined;
  const end = numbers.at(-1) ?? 0;
  const defaultStart = end < 0 ? -1 : 1;
  const start = numbers.length > 1 ? (numbers[0] ?? 0) : defaultStart;
  const defaultStep = end < start ? -1 : 1;
  const step = numbers.length > 2 ? (numbers[1] ?? 0) : defaultStep;
  if (step === 0 || Math.abs(end - start) / Math.abs(step) > IMPORT_LIMITS.lines) return undefined;
  const rounds: (readonly (readonly [string, string])[])[] = [];
  for (let n = start; step > 0 ? n <= end : n >= end; n += step) rounds.push([[name, n.toString(base)]]);
  return rounds;
}
