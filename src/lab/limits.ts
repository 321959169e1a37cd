import { CST, Lexer, Parser } from 'yaml';

/** Size limits for a lab file, as listed in docs/writing.md. A 300-node lab uses about a tenth of each. */
export const LIMITS = {
  /** File size. */
  bytes: 1024 * 1024,
  /** YAML tokens: values, colons, brackets, the spaces between them, comments, line ends. */
  tokens: 60_000,
  /** Depth of nested mappings and lists. */
  depth: 32,
  /** Keys of one mapping, or items of one list. */
  entries: 1000,
  /** Aliases (`*name`). */
  aliases: 1000,
  /** Keys and values. Aliased values count once per use. */
  values: 20_000,
} as const;

/** An exceeded limit, and the offset at which a file exceeds it. */
export interface LimitViolation {
  readonly at: number;
  readonly message: string;
}

/** Returns the message for an exceeded limit. */
export function excess(what: string, most: number): string {
  return `the lab file exceeds the limit of ${most.toLocaleString('en')} ${what}`;
}

/**
 * Scans YAML token by token and stops at the first exceeded limit. No document is built, so the token limit bounds the
 * running time.
 */
export function excessOf(text: string): LimitViolation | undefined {
  const parser = new Parser();
  let [tokens, aliases] = [0, 0];
  for (const token of new Lexer().lex(text)) {
    const at = parser.offset;
    tokens++;
    if (CST.tokenType(token) === 'alias') aliases++;
    for (const _ of parser.next(token));
    // This runs for every token, so avoid allocations.
    let [depth, entries] = [0, 0];
    for (const open of parser.stack) {
      if (!('items' in open)) continue;
      depth++;
      if (open.items.length > entries) entries = open.items.length;
    }
    if (tokens > LIMITS.tokens) return { at, message: excess('YAML tokens', LIMITS.tokens) };
    if (aliases > LIMITS.aliases) return { at, message: excess('aliases', LIMITS.aliases) };
    if (depth > LIMITS.depth) return { at, message: excess('levels of nested mappings and lists', LIMITS.depth) };
    if (entries > LIMITS.entries) return { at, message: excess('entries in one mapping or list', LIMITS.entries) };
  }
  return undefined;
}
