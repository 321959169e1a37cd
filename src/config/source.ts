import { isUtf8 } from 'node:buffer';
import {
  type Alias,
  CST,
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  type Node,
  type Pair,
  Parser,
  parseDocument,
  visit,
  type YAMLError,
  type YAMLMap,
} from 'yaml';
import {
  type Diagnostic,
  DiagnosticCollector,
  redactDiagnostic,
  type SourceLocation,
} from '../core/errors/diagnostic.ts';
import { fail, ok, type Result } from '../core/errors/result.ts';
import type { Step } from '../core/model/step.ts';
import { PASSWORD_KEYWORD, Redactor } from '../core/text/secrets.ts';
import { memoize } from '../core/util/memoize.ts';
import { attempt, formatFileSize } from '../core/util/safe-read.ts';

/** The offsets of the start and the end of a part of the text. */
type Range = readonly [number, number];

/** A YAML syntax error, with a message that avoids YAML jargon. */
interface YamlSyntaxError {
  readonly range: Range;
  readonly message: string;
}

/** Friendlier replacements for parser messages, by error code. */
const MESSAGES_BY_CODE: Readonly<Record<string, string>> = {
  DUPLICATE_KEY: 'duplicate key; remove one of them',
  TAB_AS_INDENT: 'a tab is used for indentation; YAML needs spaces',
  TAG_RESOLVE_FAILED: 'YAML tags are not supported; remove the part that begins with "!"',
  BAD_DIRECTIVE: 'YAML directives are not supported; remove this line',
  MULTILINE_IMPLICIT_KEY: 'expected a key and a value separated by a colon and a space: `kind: realserver`',
  MULTIPLE_DOCS: 'a second YAML document starts here; a lab file must contain only one',
  BLOCK_IN_FLOW: 'invalid YAML: separate entries in { } or [ ] with commas, and quote any value that contains ": "',
};

/** Replacements for error codes that cover several problems, matched by the parser's message. */
const MESSAGES_BY_PATTERN: readonly (readonly [RegExp, string])[] = [
  [/^Nested mappings/, 'invalid YAML: a value that contains ": " must be quoted'],
  [/^A block sequence/, 'invalid YAML: list items and keys are mixed at the same level; indent the list below its key'],
  [/^All mapping items/, 'invalid YAML: this line is indented differently from its sibling keys'],
  [/^Unexpected flow-map-end/, 'invalid YAML: unmatched }'],
  [/^Unexpected flow-seq-end/, 'invalid YAML: unmatched ]'],
];

/**
 * Finds the offset of an unclosed brace, bracket or quote. The parser reports only where it expected the closing one.
 */
function findUnclosedDelimiter(document: Document, text: string, { message, pos }: YAMLError): number | undefined {
  const quote = /^Missing closing (["'])/.exec(message)?.[1];
  const closing = /end with an? ([}\]])$/.exec(message)?.[1];
  let openingOffset: number | undefined;
  visit(document, {
    Node: (_key, node) => {
      const [start, end] = node.range ?? [0, 0];
      if (start >= pos[0]) return;
      if (quote ? isScalar(node) && text[start] === quote : text[start] === (closing === '}' ? '{' : '['))
        if (quote || text[end - 1] !== closing) openingOffset = start;
    },
  });
  return quote || closing ? openingOffset : undefined;
}

function translateError(document: Document, text: string, error: YAMLError): YamlSyntaxError {
  const opening = findUnclosedDelimiter(document, text, error);
  if (opening !== undefined)
    return { range: [opening, opening + 1], message: `invalid YAML: this ${text[opening]} is not closed` };
  const message =
    MESSAGES_BY_CODE[error.code] ??
    MESSAGES_BY_PATTERN.find(([pattern]) => pattern.test(error.message))?.[1] ??
    `invalid YAML: ${lowerFirst(error.message)}`;
  return { range: [error.pos[0], Math.max(error.pos[1], error.pos[0] + 1)], message };
}

/**
 * Returns a document's syntax errors, without the follow-on errors that the parser reports on the same line or after an
 * unmatched closing bracket.
 */
function getSyntaxErrors(document: Document, text: string): readonly YamlSyntaxError[] {
  // The parser only warns about unknown tags and directives, then ignores them.
  const errors: readonly YAMLError[] = [...document.errors, ...document.warnings];
  const firstUnexpected = errors.find((e) => e.code === 'UNEXPECTED_TOKEN');
  const getLineStart = (e: YAMLError) => text.lastIndexOf('\n', e.pos[0] - 1);
  const isFollowUp = (e: YAMLError) =>
    (firstUnexpected !== undefined && e.code === 'UNEXPECTED_TOKEN' && e !== firstUnexpected) ||
    (/^(MULTILINE_IMPLICIT_KEY|MISSING_CHAR)$/.test(e.code) &&
      errors.some((o) => /^BLOCK_/.test(o.code) && getLineStart(o) === getLineStart(e)));
  return errors.filter((e) => !isFollowUp(e)).map((e) => translateError(document, text, e));
}

/** Returns the offset at which an item of a mapping or list begins: at its key, or at itself. */
function getItemStart(item: unknown): number {
  const node = isPair(item) ? item.key : item;
  return (isNode(node) && node.range?.[0]) || 0;
}

/**
 * Returns a collection's items with their keys or indexes, starting at the last item that begins before `offset`. The
 * parser reports an unterminated item at the start of the next one.
 */
function getItemsFrom(node: unknown, offset: number): readonly (readonly [string, unknown])[] {
  const items: readonly unknown[] = isCollection(node) ? node.items : [];
  const last = items.findLastIndex((item) => getItemStart(item) < offset);
  const toEntry = (item: unknown, i: number): readonly [string, unknown] =>
    isPair(item) ? [isScalar(item.key) ? String(item.key.value) : '', item.value] : [String(i), item];
  return items.map(toEntry).slice(Math.max(0, last));
}

/** Returns the paths affected by a syntax error: from the entry that contains it to the end of its section. */
function findUnparsedPaths(contents: unknown, offset: number): readonly string[] {
  const [[section, entries] = ['', undefined]] = getItemsFrom(contents, offset);
  return [`${section}.`, ...getItemsFrom(entries, offset).map(([entry]) => `${section}.${entry}`)];
}

/** Returns the keys that precede a syntax error within the same entry. */
function findKeysBeforeError(contents: unknown, offset: number): readonly string[] {
  const [[section, entries] = ['', undefined]] = getItemsFrom(contents, offset);
  const [[entry, parts] = ['', undefined]] = getItemsFrom(entries, offset);
  const all = getItemsFrom(parts, 0);
  return all.slice(0, all.length - getItemsFrom(parts, offset).length).map(([key]) => `${section}.${entry}.${key}`);
}

/** Size limits for a lab file, as listed in docs/reference/nodes.md. They leave room for the largest lab that is imported. */
export const LAB_FILE_LIMITS = {
  /** File size. */
  bytes: 1024 * 1024,
  /** YAML tokens: values, colons, brackets, the spaces between them, comments, line ends. */
  tokens: 200_000,
  /** Depth of nested mappings and lists. */
  depth: 32,
  /** Keys of one mapping, or items of one list. */
  entries: 6000,
  /** Aliases (`*name`). */
  aliases: 1000,
  /** Keys and values. Aliased values count once per use. */
  values: 60_000,
} as const;

type Limit = keyof typeof LAB_FILE_LIMITS;

/** An exceeded limit, and the offset at which a file exceeds it. */
interface LimitViolation {
  readonly offset: number;
  readonly message: string;
}

/** Returns the message for an exceeded limit. */
function describeExceededLimit(unit: string, limit: Limit): string {
  return `the lab file exceeds the limit of ${LAB_FILE_LIMITS[limit].toLocaleString('en')} ${unit}`;
}

/**
 * Scans YAML token by token and stops at the first exceeded limit. No document is built, so the token limit bounds the
 * running time.
 */
export function findLimitViolation(text: string): LimitViolation | undefined {
  const parser = new Parser();
  let tokens = 0;
  let aliases = 0;
  let offset = 0;
  const exceed = (unit: string, limit: Limit) => ({ offset, message: describeExceededLimit(unit, limit) });
  for (const token of new Lexer().lex(text)) {
    offset = parser.offset;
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
    if (tokens > LAB_FILE_LIMITS.tokens) return exceed('YAML tokens', 'tokens');
    if (aliases > LAB_FILE_LIMITS.aliases) return exceed('aliases', 'aliases');
    if (depth > LAB_FILE_LIMITS.depth) return exceed('levels of nested mappings and lists', 'depth');
    if (entries > LAB_FILE_LIMITS.entries) return exceed('entries in one mapping or list', 'entries');
  }
  return undefined;
}

/** Names the tool whose topology a document describes, unless it may be an incomplete lab file. */
function detectForeignTopology(document: Document): string | undefined {
  if (['lab', 'segments', 'nodes'].some((key) => document.has(key))) return undefined;
  if (document.hasIn(['topology', 'nodes'])) return 'containerlab';
  const services = document.get('services');
  const hasContainer =
    isMap(services) &&
    services.items.some(({ value }) => isMap(value) && ['image', 'build', 'extends'].some((key) => value.has(key)));
  return hasContainer ? 'Compose' : undefined;
}

const PASSWORD_KEY = new RegExp(`^(?:auth_)?${PASSWORD_KEYWORD.source}$`, 'i');

/**
 * Finds the secrets in a lab file, which need not be valid.
 * @returns Their redactor, and the file's lines with the value of every password key masked, in any YAML style.
 */
function findSourceSecrets(text: string, document: Document) {
  const redactor = new Redactor().scan([text]);
  const characters = text.split('');
  visit(document, {
    Pair: (_, { key, value }, ancestors) => {
      // A key at the depth of `nodes.NAME` or `services.NAME` is a name, not a setting.
      const isEntryName = ancestors.length === 4;
      if (isEntryName || !isScalar(key) || !PASSWORD_KEY.test(String(key.value))) return;
      const node = isAlias(value) ? value.resolve(document) : value;
      if (!isNode(node) || !node.range) return;
      if (isScalar(node) && node.value !== null) redactor.addSecret(String(node.value).trim());
      // An unescaped quote ends the YAML value early, but what follows it is still part of the password.
      let end = node.range[1];
      if (/["']/.test(text.charAt(end - 1))) while (/[^\s,}\]]/.test(text.charAt(end))) end++;
      for (let i = node.range[0]; i < end; i++) if (/[^\s"']/.test(text.charAt(i))) characters[i] = '*';
    },
  });
  return { redactor, maskedLines: characters.join('').split(/\r?\n/) };
}

/** The keys and indexes from the document root to a value. */
export type YamlPath = readonly (string | number)[];

/** Returns the path of a step. A default step has that of the service, SNAT rule or instance that it was generated from. */
export function getStepPath(step: Step): YamlPath {
  if (step.indexInFile !== undefined) return ['scenario', step.indexInFile];
  if (step.kind === 'contract') return ['services', step.service];
  if (step.kind === 'vrrp') return ['vrrp', step.instance];
  return step.kind === 'snat' ? ['snat', step.rule] : [];
}

/** Which part of an entry a diagnostic underlines. */
export type Anchor = 'key' | 'value';

/** Another place in the file that a diagnostic refers to. */
export interface RelatedPath {
  readonly message: string;
  readonly path: YamlPath;
}

/** The file parsed with the first value of each duplicate key, so that errors in those values are reported too. */
interface ShadowedValues {
  readonly source: LabSource;
  /** Returns whether a diagnostic lies in a shadowed value. The main pass finds all others. */
  has(diagnostic: Diagnostic): boolean;
}

/** A parsed YAML file, possibly partial, with the source location of every value. `parseLabSource` creates it. */
export class LabSource {
  readonly file: string;
  value: unknown = undefined;
  readonly lines: readonly string[];
  readonly document: Document;
  /** Syntax errors and duplicate keys. */
  readonly diagnostics: DiagnosticCollector;
  /**
   * Entries that a syntax error made unreliable, such as `nodes.rs1`: the entry with the error and the rest of its
   * section. `nodes.` means that further entries may be missing.
   */
  unparsedPaths: ReadonlySet<string> = new Set();
  /** Keys of the first unparsed entry that precede its syntax error, such as `nodes.rs1.kind`. */
  keysBeforeError: ReadonlySet<string> = new Set();
  /** Present only if the file has duplicate keys. */
  shadowed: ShadowedValues | undefined;
  readonly #counter = new LineCounter();
  readonly #text: string;
  readonly #aliasTargets = new Map<Alias, Node>();
  #secrets: ReturnType<typeof findSourceSecrets> | undefined;

  constructor(file: string, text: string) {
    this.file = file;
    this.diagnostics = new DiagnosticCollector(file);
    this.lines = text.split(/\r?\n/);
    this.document = parseYaml(text, this.#counter);
    this.#text = text;
  }

  getOffset({ line, column }: SourceLocation): number {
    return (this.#counter.lineStarts[line - 1] ?? 0) + column - 1;
  }

  /** Creates a diagnostic at the key or value of `path`, or at the nearest ancestor that exists. */
  createDiagnostic(path: YamlPath, message: string, anchor: Anchor = 'value', related?: RelatedPath): Diagnostic {
    const getLine = (other: YamlPath) => this.#counter.linePos(this.findRange(other, 'key')[0]).line;
    const other = related && { message: related.message, line: getLine(related.path) };
    return this.createRangeDiagnostic(this.findRange(path, anchor), message, other);
  }

  /** Reports undefined or circular aliases and invalid keys. Also returns the number of values with aliases expanded. */
  validate(): { readonly errors: DiagnosticCollector; readonly valueCount: number } {
    const errors = new DiagnosticCollector(this.file);
    const anchors = new Map<string, Node>();
    /** The number of values in each node whose end has been reached. */
    const sizes = new Map<Node, number>();
    const report = (node: Node, message: string) =>
      errors.add(() => this.createRangeDiagnostic(getNodeRange(node), message));
    const visitAlias = (alias: Alias) => {
      const name = alias.source;
      const target = anchors.get(name);
      if (!target) report(alias, `alias "*${name}" has no preceding anchor; add "&${name}" to the value it refers to`);
      else if (!sizes.has(target)) report(alias, `"*${name}" is inside the value that it refers to`);
      else this.#aliasTargets.set(alias, target);
      return (target && sizes.get(target)) ?? 1;
    };
    const visitPair = ({ key, value }: Pair): number => {
      if (isScalar(key) && key.value === '__proto__') report(key, 'invalid name "__proto__"');
      if (isCollection(key)) report(key, 'a key must be a plain name, not a mapping or list');
      const size = visitNode(key) + visitNode(value);
      // A merge key is a symbol in `yaml`. Undefined aliases have already been reported.
      if (!isScalar(key) || typeof key.value !== 'symbol') return size;
      const parts = (isSeq(value) ? value.items : [value]).map((part) =>
        isAlias(part) ? anchors.get(part.source) : part,
      );
      if (parts.some((part) => part !== undefined && !isMap(part)))
        report(key, '"<<" needs a mapping, or a list of mappings');
      return size;
    };
    const visitNode = (node: unknown): number => {
      if (isPair(node)) return visitPair(node);
      if (isAlias(node)) return visitAlias(node);
      if (!isNode(node)) return 0;
      if (node.anchor !== undefined) anchors.set(node.anchor, node);
      const items: readonly unknown[] = isCollection(node) ? node.items : [];
      const size = items.reduce<number>((sum, item) => sum + visitNode(item), 1);
      sizes.set(node, size);
      return size;
    };
    return { errors, valueCount: visitNode(this.document.contents) };
  }

  createRangeDiagnostic([start, end]: Range, message: string, related?: Diagnostic['related']): Diagnostic {
    const from = this.#counter.linePos(start);
    const to = this.#counter.linePos(end);
    const line = Math.max(1, from.line);
    const column = Math.max(1, from.col);
    this.#secrets ??= findSourceSecrets(this.#text, this.document);
    const source = this.#secrets.maskedLines[line - 1] ?? '';
    const length = to.line === from.line ? to.col - from.col : source.length - column + 1;
    const location: SourceLocation = { line, column, length: Math.max(1, length) };
    const diagnostic = { file: this.file, message, location, source, ...(related ? { related } : {}) };
    return redactDiagnostic(diagnostic, this.#secrets.redactor);
  }

  private findRange(path: YamlPath, anchor: Anchor): Range {
    let node: unknown = this.document.contents;
    let range: Range =
      isNode(node) && node.range ? [node.range[0], Math.min(node.range[1], node.range[0] + 1)] : [0, 0];
    for (const [i, key] of path.entries()) {
      if (isAlias(node)) node = this.#aliasTargets.get(node);
      const pair = isMap(node) ? indexPairs(node).get(String(key)) : undefined;
      node = isSeq(node) ? node.items[Number(key)] : pair?.value;
      const marksValue = !pair || (i === path.length - 1 && anchor === 'value' && isNode(node));
      const target = marksValue ? node : pair.key;
      if (!isNode(target)) break;
      range = getNodeRange(target);
    }
    return range;
  }
}

function parseYaml(text: string, lineCounter: LineCounter): Document.Parsed {
  const options = { merge: true, prettyErrors: false, logLevel: 'error' } as const;
  // The parser's own search for duplicate keys compares each key with all others.
  const document = parseDocument(text, { ...options, lineCounter, uniqueKeys: false });
  return hasDuplicateKeys(document) ? parseDocument(text, options) : document;
}

function hasDuplicateKeys(document: Document): boolean {
  let hasDuplicates = false;
  visit(document, {
    Map(_, { items }) {
      const keys = new Set(items.map(({ key }) => (isScalar(key) ? key.value : key)));
      hasDuplicates ||= keys.size < items.length;
    },
  });
  return hasDuplicates;
}

/** Returns the pairs of a mapping by key. Of those with the same key, the last one counts. */
const indexPairs = memoize(
  ({ items }: YAMLMap) =>
    new Map(items.flatMap((pair) => (isScalar(pair.key) ? [[String(pair.key.value), pair] as const] : []))),
);

/** Returns the range of a node. Only the start of a collection or of an empty value is marked. */
function getNodeRange(node: Node): Range {
  const [start, end] = node.range ?? [0, 0];
  return [start, isCollection(node) ? start + 1 : Math.max(end, start + 1)];
}

/** Parses the file again, keeping the first value of each duplicate key. Returns undefined if that fails. */
function parseShadowedValues(original: LabSource, text: string): ShadowedValues | undefined {
  const source = new LabSource(original.file, text);
  const { document } = source;
  const ranges: Range[] = [];
  visit(document, {
    Map: (_, map) => {
      const first = new Map<string, Pair>();
      map.items = map.items.filter((pair) => {
        const key = isScalar(pair.key) && typeof pair.key.value !== 'symbol' ? String(pair.key.value) : undefined;
        const firstPair = key === undefined ? undefined : first.get(key);
        if (key !== undefined && !firstPair) first.set(key, pair);
        if (firstPair)
          ranges.push([getItemStart(firstPair), (isNode(firstPair.value) && firstPair.value.range?.[1]) || 0]);
        return !firstPair;
      });
    },
  });
  source.unparsedPaths = original.unparsedPaths;
  source.keysBeforeError = original.keysBeforeError;
  const { errors, valueCount } = source.validate();
  // Removing a later anchor with the same name can make an alias expand to more values.
  if (valueCount > LAB_FILE_LIMITS.values || errors.count > 0) return undefined;
  source.value = attempt(() => document.toJS({ maxAliasCount: -1 }));
  if (source.value === undefined) return undefined;
  const has = ({ location }: Diagnostic) => {
    const offset = location && source.getOffset(location);
    return offset !== undefined && ranges.some(([start, end]) => offset >= start && offset < end);
  };
  return { source, has };
}

/** Parser errors that leave the document usable. */
const RECOVERABLE_ERRORS: readonly string[] = ['DUPLICATE_KEY', 'MULTIPLE_DOCS'];

/**
 * Parses a lab file with source positions. Syntax errors and duplicate keys are collected in the source's
 * `diagnostics`, and the rest remains usable. Fails only if nothing is usable: binary, oversized or empty input, or
 * invalid aliases.
 */
export function parseLabSource(file: string, bytes: Buffer): Result<LabSource, readonly Diagnostic[]> {
  const reject = (message: string) => fail([{ file, message }]);
  const limit = formatFileSize(LAB_FILE_LIMITS.bytes);
  if (bytes.length > LAB_FILE_LIMITS.bytes)
    return reject(`the file is ${formatFileSize(bytes.length)}; the limit for a lab file is ${limit}`);
  if (/^(\xff\xfe|\xfe\xff)/.test(bytes.toString('latin1', 0, 2)))
    return reject('this is UTF-16 text; save the file as UTF-8');
  if (bytes.includes(0)) return reject('this is a binary file; a lab file is YAML text');
  const text = new TextDecoder().decode(bytes);
  const message = 'invalid UTF-8; save the file as UTF-8';
  if (!isUtf8(bytes)) return fail([createOffsetDiagnostic(file, text, { offset: text.indexOf('\ufffd'), message })]);
  if (/\r(?!\n)/.test(text)) return reject('the file has CR line endings; use LF or CRLF');
  const violation = findLimitViolation(text);
  if (violation) return fail([createOffsetDiagnostic(file, text, violation)]);
  const source = new LabSource(file, text);
  const { diagnostics, document } = source;
  const { contents } = document;
  const rejectUnlessReported = (message: string) =>
    diagnostics.count > 0 ? fail(diagnostics.list()) : reject(message);
  for (const { range, message } of getSyntaxErrors(document, text))
    diagnostics.add(() => source.createRangeDiagnostic(range, message));
  const fatalOffsets = document.errors.filter((e) => !RECOVERABLE_ERRORS.includes(e.code)).map((e) => e.pos[0]);
  source.unparsedPaths = new Set(fatalOffsets.flatMap((offset) => findUnparsedPaths(contents, offset)));
  if (fatalOffsets.length > 0)
    source.keysBeforeError = new Set(findKeysBeforeError(contents, Math.min(...fatalOffsets)));
  if (contents === null)
    return rejectUnlessReported('the file is empty; run `lab schema --reference` to list the available keys');
  const { errors, valueCount } = source.validate();
  // An alias may refer to something in an unreadable part.
  if (fatalOffsets.length === 0) diagnostics.merge(errors);
  if (errors.count > 0) return fail(diagnostics.list());
  if (valueCount > LAB_FILE_LIMITS.values)
    return reject(describeExceededLimit('keys and values (with aliases expanded)', 'values'));
  try {
    source.value = document.toJS({ maxAliasCount: -1 }); // Alias expansion was checked above.
  } catch (error) {
    return rejectUnlessReported(`cannot resolve merge keys: ${lowerFirst((error as Error).message)}`);
  }
  const format = detectForeignTopology(document);
  if (format)
    return reject(
      `this is a ${format} file, not a lab file; give \`lab test\` the load balancers' own files, such as keepalived.conf, or copy the addresses into the lab of \`lab init --blank\``,
    );
  if (document.errors.some((e) => e.code === 'DUPLICATE_KEY')) source.shadowed = parseShadowedValues(source, text);
  return ok(source);
}

function lowerFirst(text: string): string {
  return text.charAt(0).toLowerCase() + text.slice(1);
}

/** Creates a diagnostic at an offset in unparsed text. */
function createOffsetDiagnostic(file: string, text: string, { offset, message }: LimitViolation): Diagnostic {
  const precedingLines = text.slice(0, offset).split('\n');
  const column = (precedingLines.at(-1) ?? '').length + 1;
  const source = text.slice(offset - column + 1).split('\n', 1)[0] ?? '';
  const diagnostic = { file, message, location: { line: precedingLines.length, column, length: 1 }, source };
  return redactDiagnostic(diagnostic, new Redactor().scan([source]));
}
