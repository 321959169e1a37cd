import {
  type Alias,
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  type Pair,
  parseDocument,
  visit,
} from 'yaml';
import { fail, ok, type Result } from '../core/errors/result.ts';
import { Redactor } from '../core/text/secrets.ts';
import { type Diagnostic, DiagnosticCollector, redactDiagnostic, type SourceLocation } from './diagnostic.ts';
import { describeExceededLimit, findLimitViolation, LAB_FILE_LIMITS, type LimitViolation } from './limits.ts';
import { formatFileSize } from './safe-read.ts';
import { findSourceSecrets, type SourceSecrets } from './source-secrets.ts';
import { getSyntaxErrors } from './syntax.ts';
import { findKeysBeforeError, findUnparsedPaths, getItemStart } from './unparsed-paths.ts';

/** The keys and indexes from the document root to a value. */
export type YamlPath = readonly (string | number)[];

/** A parsed YAML file, possibly partial, with the source location of every value. */
export interface LabSource {
  readonly file: string;
  readonly value: unknown;
  readonly lines: readonly string[];
  /** Syntax errors and duplicate keys. */
  readonly diagnostics: DiagnosticCollector;
  /**
   * Entries that a syntax error made unreliable, such as `nodes.rs1`: the entry with the error and the rest of its
   * section. `nodes.` means that further entries may be missing.
   */
  readonly unparsedPaths: ReadonlySet<string>;
  /** Keys of the first unparsed entry that precede its syntax error, such as `nodes.rs1.kind`. */
  readonly keysBeforeError: ReadonlySet<string>;
  /** Present only if the file has duplicate keys. */
  readonly shadowed?: ShadowedValues | undefined;
  /** Creates a diagnostic at the key or value of `path`, or at the nearest ancestor that exists. */
  createDiagnostic(
    path: YamlPath,
    message: string,
    anchor?: 'key' | 'value',
    related?: { message: string; path: YamlPath },
  ): Diagnostic;
}

/** The file parsed with the first value of each duplicate key, so that errors in those values are reported too. */
interface ShadowedValues {
  readonly source: LabSource;
  /** Returns whether a diagnostic lies in a shadowed value. The main pass finds all others. */
  has(diagnostic: Diagnostic): boolean;
}

class YamlSource implements LabSource {
  readonly file: string;
  value: unknown = undefined;
  readonly diagnostics: DiagnosticCollector;
  readonly unparsedPaths = new Set<string>();
  readonly keysBeforeError = new Set<string>();
  shadowed: ShadowedValues | undefined;
  readonly lines: readonly string[];
  readonly #counter: LineCounter;
  readonly #document: Document;
  readonly #text: string;
  #secrets: SourceSecrets | undefined;
  /** The target of each alias. */
  readonly aliasTargets = new Map<Alias, Node>();

  constructor(file: string, text: string, counter: LineCounter, document: Document) {
    this.file = file;
    this.diagnostics = new DiagnosticCollector(file);
    this.lines = text.split(/\r?\n/);
    this.#counter = counter;
    this.#document = document;
    this.#text = text;
  }

  createDiagnostic(
    path: YamlPath,
    message: string,
    anchor: 'key' | 'value' = 'value',
    related?: { message: string; path: YamlPath },
  ): Diagnostic {
    const range = this.#findRange(path, anchor);
    const relatedLine = related && this.#counter.linePos(this.#findRange(related.path, 'key')[0]).line;
    return this.createRangeDiagnostic(
      range[0],
      range[1],
      message,
      related && relatedLine ? { message: related.message, line: relatedLine } : undefined,
    );
  }

  createRangeDiagnostic(
    start: number,
    end: number,
    message: string,
    related?: { message: string; line: number },
  ): Diagnostic {
    const from = this.#counter.linePos(start);
    const to = this.#counter.linePos(end);
    const line = Math.max(1, from.line);
    const column = Math.max(1, from.col);
    this.#secrets ??= findSourceSecrets(this.#text, this.#document);
    const source = this.#secrets.maskedLines[line - 1] ?? '';
    const length = to.line === from.line ? to.col - from.col : source.length - column + 1;
    const location: SourceLocation = { line, column, length: Math.max(1, length) };
    const diagnostic = { file: this.file, message, location, source, ...(related ? { related } : {}) };
    return redactDiagnostic(diagnostic, this.#secrets.redactor);
  }

  #findRange(path: YamlPath, anchor: 'key' | 'value'): readonly [number, number] {
    let node: unknown = this.#document.contents;
    let range: readonly [number, number] =
      isNode(node) && node.range ? [node.range[0], Math.min(node.range[1], node.range[0] + 1)] : [0, 0];
    for (const [i, key] of path.entries()) {
      if (isAlias(node)) node = this.aliasTargets.get(node);
      const isLast = i === path.length - 1;
      if (isMap(node)) {
        const pair = findPair(node.items, String(key));
        if (!pair) break;
        const target = isLast && anchor === 'value' && isNode(pair.value) && pair.value.range ? pair.value : pair.key;
        if (isNode(target) && target.range)
          range = getNodeRange(target, isLast && anchor === 'value' && target !== pair.key);
        node = pair.value;
      } else if (isSeq(node)) {
        const item: unknown = node.items[Number(key)];
        if (!isNode(item) || !item.range) break;
        range = getNodeRange(item, true);
        node = item;
      } else break;
    }
    return range;
  }
}

/** Returns the range of a node. An empty value has no width, so its start is marked. */
function getNodeRange(node: Node, isValue: boolean): readonly [number, number] {
  const [start, end] = node.range ?? [0, 0, 0];
  return isValue && !isScalar(node) && !isAlias(node) ? [start, start + 1] : [start, Math.max(end, start + 1)];
}

/**
 * Walks a document once, in text order. Reports undefined or circular aliases and non-scalar keys, and counts the
 * values that aliases expand to.
 */
class DocumentValidator {
  readonly diagnostics: DiagnosticCollector;
  readonly #source: YamlSource;
  readonly #anchors = new Map<string, Node>();
  readonly #ancestors = new Set<Node>();
  /** The number of values in each anchored node, with aliases expanded. */
  readonly #sizes = new Map<Node, number>();

  constructor(source: YamlSource) {
    this.#source = source;
    this.diagnostics = new DiagnosticCollector(source.file);
  }

  /** Validates a node and returns the number of values it contains. */
  visit(node: unknown): number {
    if (isAlias(node)) return this.#visitAlias(node);
    if (!isNode(node)) return 0;
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, node);
    if (!isCollection(node)) return this.#recordSize(node, 1);
    this.#ancestors.add(node);
    let sum = 1;
    for (const item of node.items) {
      if (isPair(item)) this.#validateKey(item.key);
      sum += isPair(item) ? this.visit(item.key) + this.visit(item.value) : this.visit(item);
      if (isPair(item) && isScalar(item.key) && typeof item.key.value === 'symbol')
        this.#validateMerge(item.key, item.value);
    }
    this.#ancestors.delete(node);
    return this.#recordSize(node, sum);
  }

  #recordSize(node: Node, size: number): number {
    if (node.anchor !== undefined) this.#sizes.set(node, size);
    return size;
  }

  #visitAlias(alias: Alias): number {
    const target = this.#anchors.get(alias.source);
    if (!target)
      this.#reportError(
        alias,
        `alias "*${alias.source}" has no preceding anchor; add "&${alias.source}" to the value it refers to`,
      );
    else if (this.#ancestors.has(target))
      this.#reportError(alias, `"*${alias.source}" is inside the value that it refers to`);
    else this.#source.aliasTargets.set(alias, target);
    return (target && this.#sizes.get(target)) ?? 1;
  }

  /**
   * Reports a merge key (a symbol in `yaml`) whose value cannot be merged. Undefined aliases have already been
   * reported.
   */
  #validateMerge(key: Node, value: unknown): void {
    const parts = isSeq(value) ? value.items : [value];
    const resolved = parts.map((part) => (isAlias(part) ? this.#anchors.get(part.source) : part));
    if (resolved.some((part) => part !== undefined && !isMap(part)))
      this.#reportError(key, '"<<" needs a mapping, or a list of mappings');
  }

  #validateKey(key: unknown): void {
    if (isScalar(key) && key.value === '__proto__') this.#reportError(key, 'invalid name "__proto__"');
    if (isCollection(key)) this.#reportError(key, 'a key must be a plain name, not a mapping or list');
  }

  #reportError(node: Node, message: string): void {
    const [start, end] = getNodeRange(node, true);
    this.diagnostics.add(() => this.#source.createRangeDiagnostic(start, end, message));
  }
}

function parse(text: string, counter: LineCounter): Document {
  return parseDocument(text, { lineCounter: counter, merge: true, prettyErrors: false, logLevel: 'error' });
}

/** Parses the file again, keeping the first value of each duplicate key. Returns undefined if that fails. */
function parseShadowedValues(
  { file, unparsedPaths, keysBeforeError }: LabSource,
  text: string,
): ShadowedValues | undefined {
  const counter = new LineCounter();
  const document = parse(text, counter);
  const ranges: (readonly [number, number])[] = [];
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
  const source = new YamlSource(file, text, counter, document);
  for (const part of unparsedPaths) source.unparsedPaths.add(part);
  for (const part of keysBeforeError) source.keysBeforeError.add(part);
  const validator = new DocumentValidator(source);
  // Removing a later anchor with the same name can make an alias expand to more values.
  if (validator.visit(document.contents) > LAB_FILE_LIMITS.values || validator.diagnostics.count > 0) return undefined;
  try {
    source.value = document.toJS({ maxAliasCount: -1 });
  } catch {
    return undefined;
  }
  const has = ({ location }: Diagnostic) => {
    const offset = location && (counter.lineStarts[location.line - 1] ?? 0) + location.column - 1;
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
  if (bytes.length > LAB_FILE_LIMITS.bytes)
    return fail([
      {
        file,
        message: `the file is ${formatFileSize(bytes.length)}; the limit for a lab file is ${formatFileSize(LAB_FILE_LIMITS.bytes)}`,
      },
    ]);
  if (/^(\xff\xfe|\xfe\xff)/.test(bytes.toString('latin1', 0, 2)))
    return fail([{ file, message: 'this is UTF-16 text; save the file as UTF-8' }]);
  if (bytes.includes(0)) return fail([{ file, message: 'this is a binary file; a lab file is YAML text' }]);
  let text: string;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    const lossyText = bytes.toString('utf8');
    const message = 'invalid UTF-8; save the file as UTF-8';
    return fail([createOffsetDiagnostic(file, lossyText, { offset: lossyText.indexOf('\ufffd'), message })]);
  }
  if (/\r(?!\n)/.test(text)) return fail([{ file, message: 'the file has CR line endings; use LF or CRLF' }]);
  const violation = findLimitViolation(text);
  if (violation) return fail([createOffsetDiagnostic(file, text, violation)]);
  const counter = new LineCounter();
  const document = parse(text, counter);
  const source = new YamlSource(file, text, counter, document);
  const { diagnostics } = source;
  const { contents } = document;
  const fatalErrors = document.errors.filter((e) => !RECOVERABLE_ERRORS.includes(e.code));
  for (const { start, end, message } of getSyntaxErrors(document, text))
    diagnostics.add(() => source.createRangeDiagnostic(start, end, message));
  for (const e of fatalErrors) for (const part of findUnparsedPaths(contents, e.pos[0])) source.unparsedPaths.add(part);
  if (fatalErrors.length > 0)
    for (const part of findKeysBeforeError(contents, Math.min(...fatalErrors.map((e) => e.pos[0]))))
      source.keysBeforeError.add(part);
  if (contents === null) {
    if (diagnostics.count > 0) return fail(diagnostics.list());
    return fail([{ file, message: 'the file is empty; run `lab schema --reference` to list the available keys' }]);
  }
  const validator = new DocumentValidator(source);
  const valueCount = validator.visit(contents);
  // An alias may refer to something in an unreadable part.
  if (fatalErrors.length === 0) diagnostics.merge(validator.diagnostics);
  if (validator.diagnostics.count > 0) return fail(diagnostics.list());
  if (valueCount > LAB_FILE_LIMITS.values)
    return fail([
      { file, message: describeExceededLimit('keys and values (with aliases expanded)', LAB_FILE_LIMITS.values) },
    ]);
  try {
    source.value = document.toJS({ maxAliasCount: -1 }); // Alias expansion was checked above.
  } catch (error) {
    if (diagnostics.count > 0) return fail(diagnostics.list());
    return fail([{ file, message: `cannot resolve merge keys: ${lowerFirst((error as Error).message)}` }]);
  }
  if (document.errors.some((e) => e.code === 'DUPLICATE_KEY')) source.shadowed = parseShadowedValues(source, text);
  return ok(source);
}

/** Creates a diagnostic at an offset in unparsed text. */
function createOffsetDiagnostic(file: string, text: string, { offset, message }: LimitViolation): Diagnostic {
  const precedingLines = text.slice(0, offset).split('\n');
  const column = (precedingLines.at(-1) ?? '').length + 1;
  const source = text.slice(offset - column + 1).split('\n', 1)[0] ?? '';
  const diagnostic = { file, message, location: { line: precedingLines.length, column, length: 1 }, source };
  return redactDiagnostic(diagnostic, new Redactor().scan([source]));
}

function lowerFirst(text: string): string {
  return text.charAt(0).toLowerCase() + text.slice(1);
}

function findPair(pairs: readonly Pair[], key: string): Pair | undefined {
  return pairs.findLast((p) => isPair(p) && isScalar(p.key) && String(p.key.value) === key);
}
