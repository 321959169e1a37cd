import { CST, Lexer, Parser } from 'yaml';

/** Size limits for a lab file, as listed in docs/writing.md. A 300-node lab uses about a tenth of each. */
export const LAB_FILE_LIMITS = {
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
  readonly offset: number;
  readonly message: string;
}

/** Returns the message for an exceeded limit. */
export function describeExceededLimit(unit: string, max: number): string {
  return `the lab file exceeds the limit of ${max.toLocaleString('en')} ${unit}`;
}

/**
 * Scans YAML token by token and stops at the first exceeded limit. No document is built, so the token limit bounds the
 * running time.
 */
export function findLimitViolation(text: string): LimitViolation | undefined {
  const parser = new Parser();
  let tokens = 0;
  let aliases = 0;
  for (const token of new Lexer().lex(text)) {
    const offset = parser.offset;
    tokens++;
    if (CST.tokenType(token) === 'alias') aliases++;
    for (const _ of parser.next(token));
    // This runs for every token, so avoid allocations.
    let depth = 0;
    let entries = 0;
    for (const collection of parser.stack) {
      if (!('items' in collection)) continue;
      depth++;
      if (collection.items.length > entries) entries = collection.items.length;
    }
    if (tokens > LAB_FILE_LIMITS.tokens)
      return { offset, message: describeExceededLimit('YAML tokens', LAB_FILE_LIMITS.tokens) };
    if (aliases > LAB_FILE_LIMITS.aliases)
      return { offset, message: describeExceededLimit('aliases', LAB_FILE_LIMITS.aliases) };
    if (depth > LAB_FILE_LIMITS.depth)
      return { offset, message: describeExceededLimit('levels of nested mappings and lists', LAB_FILE_LIMITS.depth) };
    if (entries > LAB_FILE_LIMITS.entries)
      return { offset, message: describeExceededLimit('entries in one mapping or list', LAB_FILE_LIMITS.entries) };
  }
  return undefined;
}
