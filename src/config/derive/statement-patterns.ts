// Reduces the user's statements to patterns, which are equal for parts of a cluster that differ only in their names and addresses.

import type { Service } from '../../core/model/service.ts';
import type { SourceItem } from '../../core/model/source-map.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { groupBy, toSortedSet } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import { type Block, type ConfigStatement, formatStatement } from '../../programs/common/statements.ts';
import type { DeriveContext } from './context.ts';
import { listStatements } from './source-map.ts';

export const ADDRESS = /\b\d{1,3}(?:\.\d{1,3}){3}\b|(?<![\w:])(?:[\da-f]{0,4}:){2,7}[\da-f]{0,4}(?![\w:])/gi;
const ADDRESS_OR_NUMBER = new RegExp(`${ADDRESS.source}|\\b\\d+\\b`, 'gi');

/** Matches a statement up to the end of the endpoint that it defines. One that begins with an address is an item of a list. */
const DEFINITION =
  /^(?:(?:virtual_server|real_server) \S+ \S+|(?:virtual6?|real6?) ?= ?\S+|server(?: [^\s:]+(?= \S+:\d))? \S+|(?:bind|listen|proxy_pass) \S+|[\da-f]*[.:][\da-f.:]+(?: \d+)?)/i;

/**
 * What a pattern leaves out, with its replacement: names, and the values that are checked for every service, because each health
 * check must pass and each weight must be in the table.
 */
const INDIVIDUAL_PARTS: readonly (readonly [RegExp, string])[] = [
  [/^(frontend|backend|listen|default_backend|upstream|vrrp_instance|virtual_router_id|auth_pass) \S+/, '$1'],
  [/^bind \S+/, 'bind'],
  [/^server \S+( \S+:(PORT\d|\d+))?/, 'server'],
  [/^(proxy_pass (?:\w+:\/\/)?)[^/]+/, '$1'],
  [/^(virtual_server group) \S+/, '$1'],
  [/^(path|digest|regex|virtualhost|weight|request|receive) .*/, '$1'],
  [/^(option httpchk\b.*?) \/\S*/, '$1'],
];

/** For each address and port that a statement or a block around it defines, the word that stands for it. */
type Roles = ReadonlyMap<string, string>;

/** Adds the endpoint that a statement defines, such as the address and the port of a real server, to the roles around it. */
function addRoles(outer: Roles, text: string, depth: number): Roles {
  const values = DEFINITION.exec(text)?.[0].match(ADDRESS_OR_NUMBER) ?? [];
  if (values.length === 0) return outer;
  const toRole = (value: string) => `${/^\d+$/.test(value) ? 'PORT' : 'ADDRESS'}${depth}`;
  return new Map([...outer, ...values.map((value) => [value, toRole(value)] as const)]);
}

/** Any other address or port stays in the pattern, so a health check that names the server of another block sets its service apart. */
export function toPattern(text: string, roles: Roles = new Map()): string {
  const relative = text.replace(ADDRESS_OR_NUMBER, (value) => roles.get(value) ?? value);
  return INDIVIDUAL_PARTS.reduce((pattern, [part, replacement]) => pattern.replace(part, replacement), relative);
}

/** A statement in the files of a director, and what is around it. */
interface Place {
  readonly statement: ConfigStatement;
  readonly parent: Place | undefined;
  readonly children: Place[];
  readonly depth: number;
  readonly roles: Roles;
  /** How many of HAProxy's `defaults` sections precede it. The last of them applies. */
  readonly defaultsCount: number;
}

function listPlaces(block: Block, parent?: Place): readonly Place[] {
  const depth = parent ? parent.depth + 1 : 0;
  let defaultsCount = parent?.defaultsCount ?? 0;
  return block.flatMap((statement) => {
    if (statement.tokens[0] === 'defaults') defaultsCount++;
    const roles = addRoles(parent?.roles ?? new Map(), formatStatement(statement), depth);
    const place = { statement, parent, children: [], depth, roles, defaultsCount };
    parent?.children.push(place);
    return [place, ...listPlaces(statement.block ?? [], place)];
  });
}

/** A statement, after the blocks around it. */
interface NestedLine {
  /** Tells it apart from the other statements of a director. */
  readonly text: string;
  readonly pattern: string;
}

const listNestedLines = memoize(({ statement, roles, children }: Place): readonly NestedLine[] => {
  const text = formatStatement(statement);
  const pattern = toPattern(text, roles);
  const nested = children.flatMap(listNestedLines).map((child) => ({
    text: `${text} > ${child.text}`,
    pattern: `${pattern} > ${child.pattern}`,
  }));
  return [{ text, pattern }, ...nested];
});

function subtractLines(lines: readonly NestedLine[], others: readonly NestedLine[]): readonly NestedLine[] {
  const otherTexts = new Set(others.map(({ text }) => text));
  return lines.filter(({ text }) => !otherTexts.has(text));
}

function toPlaceKey({ node, file, line }: Pick<SourceItem, 'node' | 'file' | 'line'>): string {
  return `${node} ${file} ${line}`;
}

/** Returns the block whose settings apply to an item: its own, or else the one around it. */
function getSettingsBlock(place: Place, { kind }: SourceItem): Place {
  const hasOwnBlock = place.statement.block !== undefined && (kind === 'service' || kind === 'instance');
  return hasOwnBlock ? place : (place.parent ?? place);
}

/** Describes the statements about a part of a cluster. The descriptions are JSON values that are only meant to be compared. */
export class StatementPatterns {
  readonly #directors: readonly string[];
  readonly #places: ReadonlyMap<string, readonly { readonly place: Place }[]>;
  readonly #items: readonly SourceItem[];
  readonly #itemsByService: ReadonlyMap<string, readonly { readonly item: SourceItem }[]>;

  constructor(items: readonly SourceItem[], context: DeriveContext) {
    const { directors } = context.cluster;
    const places = directors.flatMap((director) =>
      listPlaces(listStatements(director, context)).map((place) => ({ place, node: director.name })),
    );
    this.#directors = directors.map(({ name }) => name);
    this.#places = groupBy(places, ({ node, place }) => {
      const { file, line } = place.statement.location;
      return toPlaceKey({ node, file: toDisplayPath(file), line });
    });
    this.#items = items.filter(({ kind }) => kind !== 'check');
    const uses = this.#items.flatMap((item) => item.services.map((service) => ({ service, item })));
    this.#itemsByService = groupBy(uses, ({ service }) => service);
  }

  /** Describes the blocks that define a service and its servers. */
  describeService(service: Service): unknown {
    const items = this.#listItems(service);
    const defaults = items.flatMap((item) => this.#findPlaces(item).map((p) => `${item.node} ${p.defaultsCount}`));
    return [this.#describeStatements(items, getSettingsBlock), toSortedSet(defaults)];
  }

  /** Describes the statements that add the server on a node to a service. */
  describeServer(service: Service, node: string): unknown {
    const items = this.#listItems(service).filter(({ server }) => server === node);
    return this.#describeStatements(items, (place) => place);
  }

  readonly describeInstance = memoize(({ name }: VrrpInstance): unknown => {
    const items = this.#items.filter(({ instance }) => instance === name);
    return this.#describeStatements(items, getSettingsBlock);
  });

  #listItems({ name }: Service): readonly SourceItem[] {
    return (this.#itemsByService.get(name) ?? []).map(({ item }) => item);
  }

  /** A line can have several statements. */
  #findPlaces(item: SourceItem): readonly Place[] {
    return (this.#places.get(toPlaceKey(item)) ?? []).map(({ place }) => place);
  }

  /** Returns the patterns that each director has, and those of the lines in which it differs from the first director. */
  #describeStatements(items: readonly SourceItem[], select: (place: Place, item: SourceItem) => Place) {
    const linesByDirector = this.#directors.map((director) => {
      const own = items.filter(({ node }) => node === director);
      const places = own.flatMap((item) => this.#findPlaces(item).map((place) => select(place, item)));
      return [...new Set(places)].flatMap(listNestedLines);
    });
    const [firstLines = []] = linesByDirector;
    const toPatterns = (lines: readonly NestedLine[]) => toSortedSet(lines.map(({ pattern }) => pattern));
    return linesByDirector.map((lines) =>
      [lines, subtractLines(lines, firstLines), subtractLines(firstLines, lines)].map(toPatterns),
    );
  }
}
