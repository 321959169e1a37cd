import {
  Document,
  isCollection,
  isNode,
  isPair,
  LineCounter,
  type Node,
  Pair,
  parseDocument,
  Scalar,
  YAMLMap,
  YAMLSeq,
} from 'yaml';
import { formatConfigLocation } from '../keepalived/notes.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';
import { type EntryOrigin, type EntrySource, getOriginKey, type ImportExclusions } from './input.ts';

/** A lab file under construction. Records the source of each entry so that validation errors can be traced back. */
export class ImportDocument {
  readonly root: ImportSection;
  readonly #document = new Document();
  readonly #sources = new Map<unknown, EntrySource>();
  readonly #exclusions: ImportExclusions;

  constructor(exclusions: ImportExclusions) {
    this.#exclusions = exclusions;
    const contents = new YAMLMap();
    this.#document.contents = contents;
    this.root = new ImportSection(this, contents, { kind: 'lab', name: 'lab' });
  }

  isExcluded(origin: EntryOrigin): boolean {
    return this.#exclusions.has(getOriginKey(origin));
  }

  /** Converts a value to a single-line node, omitting undefined properties. Pass `source` for keys and list items. */
  createNode(value: unknown, source?: EntrySource) {
    const node = this.#document.createNode(value, { flow: true, aliasDuplicateObjects: false });
    if (source) this.#sources.set(node, source);
    return node;
  }

  toString(): string {
    return this.#document.toString({ lineWidth: 0, blockQuote: false, singleQuote: false, doubleQuotedAsJSON: true });
  }

  /** Returns the source of each entry, keyed by its line number in `toString()`. */
  buildSourceMap(): ReadonlyMap<number, EntrySource> {
    const lineCounter = new LineCounter();
    const sourceMap = new Map<number, EntrySource>();
    // Only parsed nodes have positions, so walk the document alongside a parsed copy.
    const walk = (node: unknown, parsed: unknown): void => {
      const source = this.#sources.get(node);
      if (source && isNode(parsed) && parsed.range) sourceMap.set(lineCounter.linePos(parsed.range[0]).line, source);
      if (isPair(node) && isPair(parsed)) {
        walk(node.key, parsed.key);
        walk(node.value, parsed.value);
      } else if (isCollection(node) && isCollection(parsed)) {
        for (const [i, item] of node.items.entries()) walk(item, parsed.items[i]);
      }
    };
    walk(this.#document.contents, parseDocument(this.toString(), { lineCounter, uniqueKeys: false }).contents);
    return sourceMap;
  }
}

/** A list item and its source. */
export interface ImportListItem extends EntrySource {
  /** If set, the item is written as `- key: value`. */
  readonly key?: string;
  readonly value: unknown;
}

/** A block mapping in the lab file. Its entries inherit its origin by default. */
export class ImportSection {
  readonly #document: ImportDocument;
  readonly #map: YAMLMap;
  readonly #origin: EntryOrigin;

  constructor(document: ImportDocument, map: YAMLMap, origin: EntryOrigin) {
    this.#document = document;
    this.#map = map;
    this.#origin = origin;
  }

  has(key: string): boolean {
    return this.#map.has(key);
  }

  isPartExcluded(part: string): boolean {
    return this.#document.isExcluded({ ...this.#origin, part });
  }

  /** Adds a single-line entry, unless the value is undefined. */
  add(key: string, value: unknown, source: Partial<EntrySource> = {}): void {
    if (value !== undefined) this.#addPair(key, this.#document.createNode(value), source);
  }

  /** Adds an entry that can be excluded on its own if it fails validation. */
  addOptional(key: string, value: unknown, location?: ConfigLocation, part = key): void {
    if (!this.isPartExcluded(part)) this.add(key, value, { origin: { ...this.#origin, part }, location });
  }

  /** Adds a nested mapping, with its location in the original configuration as a comment. */
  addSection(key: string, source: Partial<EntrySource> = {}): ImportSection {
    const map = new YAMLMap();
    this.#addPair(key, map, source, source.location ? [formatConfigLocation(source.location)] : []);
    return new ImportSection(this.#document, map, source.origin ?? this.#origin);
  }

  /** Adds a block list of the items that are not excluded, unless it is empty. */
  addList(key: string, candidates: readonly ImportListItem[]): void {
    const items = candidates.filter(({ origin }) => !this.#document.isExcluded(origin));
    if (items.length === 0) return;
    const list = new YAMLSeq();
    list.items = items.map((item) => {
      const node = this.#createItem(item);
      node.commentBefore = formatComment([], item);
      return node;
    });
    this.#addPair(key, list, {});
  }

  #createItem(item: ImportListItem): Node {
    if (item.key === undefined) return this.#document.createNode(item.value, item);
    const map = new YAMLMap();
    map.set(this.#document.createNode(item.key, item), this.#document.createNode(item.value));
    return map;
  }

  #addPair(key: string, value: unknown, source: Partial<EntrySource>, comments: readonly string[] = []): void {
    const keyNode = this.#document.createNode(key, { origin: this.#origin, ...source });
    keyNode.commentBefore = formatComment(comments, source);
    keyNode.spaceBefore = this === this.#document.root && isCollection(value);
    this.#map.items.push(new Pair(keyNode, value));
  }
}

function formatComment(lines: readonly string[], { guesses = [] }: Partial<EntrySource>): string {
  return [...lines, ...guesses.map((guess) => `guess: ${guess}`)].map((line) => ` ${line}`).join('\n');
}

/** Builds a mapping that, unlike an object, keeps duplicate keys for validation to report. Undefined if empty. */
export function toYamlMap(entries: readonly (readonly [string, unknown])[]): YAMLMap | undefined {
  if (entries.length === 0) return undefined;
  const map = new YAMLMap();
  map.items = entries.map(([key, value]) => {
    const keyNode = new Scalar(key);
    // YAML 1.1 parsers reject an unquoted `::/0` in a flow mapping.
    if (key.includes(':')) keyNode.type = Scalar.QUOTE_DOUBLE;
    return new Pair(keyNode, value);
  });
  return map;
}

/** Returns the only item of a list, or else the list. Many lab file keys accept both forms. */
export function unwrapSingle<T>(items: readonly T[]): T | readonly T[] | undefined {
  return items.length === 1 ? items[0] : items;
}
