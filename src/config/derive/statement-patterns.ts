// Reduces the user's statements to patterns, which are equal for parts of a cluster that differ only in their names and addresses.

import type { Lab } from '../../core/model/lab.ts';
import type { Service } from '../../core/model/service.ts';
import type { SourceItem } from '../../core/model/source-map.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { groupBy, toSortedSet } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { readFileText, STAND_IN_PATH } from '../../nodes/base/node-config.ts';
import { listLines } from '../../programs/common/lines.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import { type Block, type ConfigStatement, formatStatement } from '../../programs/common/statements.ts';
import type { DeriveContext } from './context.ts';
import { listSourceItems, listStatements } from './source-map.ts';

const ADDRESS = /\b\d{1,3}(?:\.\d{1,3}){3}\b|(?<![\w:])(?:[\da-f]{0,4}:){2,7}[\da-f]{0,4}(?![\w:])/gi;

/**
 * What a pattern leaves out, with its replacement: addresses, ports, names, and the values that are checked for every service,
 * because each health check must pass and each weight must be in the table.
 */
const INDIVIDUAL_PARTS: readonly (readonly [RegExp, string])[] = [
  [ADDRESS, 'ADDRESS'],
  [/ADDRESS\]?[: ]\d+/g, 'ADDRESS'],
  [/^(bind|listen|connect_port) \S+/, '$1'],
  [/^(frontend|backend|default_backend|upstream|vrrp_instance|virtual_router_id|auth_pass) \S+/, '$1'],
  [/^server \S+( \S+:\d+| ADDRESS)?/, 'server'],
  [/^(proxy_pass \w+:\/\/)[^/]+/, '$1'],
  [/^(virtual_server (?:fwmark|group)) \S+/, '$1'],
  [/^(path|digest|regex|virtualhost|weight|request|receive) .*/, '$1'],
  [/^(option httpchk\b.*?) \/\S*/, '$1'],
];

function toPattern(text: string): string {
  return INDIVIDUAL_PARTS.reduce((pattern, [part, replacement]) => pattern.replace(part, replacement), text);
}

/** A statement, and the blocks around it. */
interface NestedLine {
  /** Tells it apart from the other statements of a director. */
  readonly text: string;
  readonly pattern: string;
}

const listNestedLines = memoize((statement: ConfigStatement): readonly NestedLine[] => {
  const text = formatStatement(statement);
  const pattern = toPattern(text);
  const children = (statement.block ?? []).flatMap(listNestedLines);
  const nested = children.map((child) => ({
    text: `${text} > ${child.text}`,
    pattern: `${pattern} > ${child.pattern}`,
  }));
  return [{ text, pattern }, ...nested];
});

function subtractLines(lines: readonly NestedLine[], others: readonly NestedLine[]): readonly NestedLine[] {
  const otherTexts = new Set(others.map(({ text }) => text));
  return lines.filter(({ text }) => !otherTexts.has(text));
}

/** Where a statement is in the files of a director. */
interface Place {
  readonly statement: ConfigStatement;
  readonly parent: ConfigStatement | undefined;
  /** How many of HAProxy's `defaults` sections precede it. The last of them applies. */
  readonly defaultsCount: number;
}

function listPlaces(block: Block, parent?: ConfigStatement, earlierDefaultsCount = 0): readonly Place[] {
  let defaultsCount = earlierDefaultsCount;
  return block.flatMap((statement) => {
    if (statement.tokens[0] === 'defaults') defaultsCount++;
    return [{ statement, parent, defaultsCount }, ...listPlaces(statement.block ?? [], statement, defaultsCount)];
  });
}

function toPlaceKey({ node, file, line }: Pick<SourceItem, 'node' | 'file' | 'line'>): string {
  return `${node} ${file} ${line}`;
}

/** Returns the block whose settings apply to an item: its own, or else the one around it. */
function getSettingsBlock({ statement, parent }: Place, { kind }: SourceItem): ConfigStatement {
  const hasOwnBlock = statement.block !== undefined && (kind === 'service' || kind === 'instance');
  return hasOwnBlock ? statement : (parent ?? statement);
}

/** Returns the patterns of the lines that name each address, in any file of any node. */
function indexMentions({ nodes }: Lab): ReadonlyMap<string, readonly { readonly pattern: string }[]> {
  const mentions = nodes.flatMap(({ name, keepalived, setup, restore, routing, files }) => {
    const allFiles = [keepalived, setup, restore, routing?.file, ...Object.values(files)];
    const userFiles = allFiles.filter((file) => file !== undefined && file.path !== STAND_IN_PATH);
    return userFiles
      .flatMap((file) => listLines(readFileText(file)))
      .flatMap(({ text }) =>
        (text.match(ADDRESS) ?? []).map((address) => {
          const pattern = `${name} ${toPattern(text).replaceAll(/\d+/g, '0')}`;
          return { address, pattern };
        }),
      );
  });
  return groupBy(mentions, ({ address }) => address);
}

/** Describes the statements about a part of a cluster. The descriptions are JSON values that are only meant to be compared. */
export class StatementPatterns {
  readonly #directors: readonly string[];
  readonly #places: ReadonlyMap<string, readonly Place[]>;
  readonly #items: readonly SourceItem[];
  readonly #itemsByService: ReadonlyMap<string, readonly { readonly item: SourceItem }[]>;
  readonly #mentions: ReturnType<typeof indexMentions>;

  constructor(lab: Lab, context: DeriveContext) {
    const { directors } = context.cluster;
    const places = directors.flatMap((director) =>
      listPlaces(listStatements(director, context)).map((place) => ({ ...place, node: director.name })),
    );
    this.#directors = directors.map(({ name }) => name);
    this.#places = groupBy(places, ({ node, statement: { location } }) =>
      toPlaceKey({ node, file: toDisplayPath(location.file), line: location.line }),
    );
    this.#items = listSourceItems(lab, context).filter(({ kind }) => kind !== 'check');
    const uses = this.#items.flatMap((item) => item.services.map((service) => ({ service, item })));
    this.#itemsByService = groupBy(uses, ({ service }) => service);
    this.#mentions = indexMentions(lab);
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
    return this.#describeStatements(items, ({ statement }) => statement);
  }

  readonly describeInstance = memoize(({ name }: VrrpInstance): unknown => {
    const items = this.#items.filter(({ instance }) => instance === name);
    return this.#describeStatements(items, getSettingsBlock);
  });

  /** Describes the lines that name an address, such as those of a script or a firewall. */
  describeMentions(address: string): unknown {
    return toSortedSet((this.#mentions.get(address) ?? []).map(({ pattern }) => pattern));
  }

  #listItems({ name }: Service): readonly SourceItem[] {
    return (this.#itemsByService.get(name) ?? []).map(({ item }) => item);
  }

  /** A line can have several statements. */
  #findPlaces(item: SourceItem): readonly Place[] {
    return this.#places.get(toPlaceKey(item)) ?? [];
  }

  /** Returns the patterns that each director has, and those of the lines in which it differs from the first director. */
  #describeStatements(items: readonly SourceItem[], select: (place: Place, item: SourceItem) => ConfigStatement) {
    const linesByDirector = this.#directors.map((director) => {
      const own = items.filter(({ node }) => node === director);
      const statements = own.flatMap((item) => this.#findPlaces(item).map((place) => select(place, item)));
      return [...new Set(statements)].flatMap(listNestedLines);
    });
    const [firstLines = []] = linesByDirector;
    const toPatterns = (lines: readonly NestedLine[]) => toSortedSet(lines.map(({ pattern }) => pattern));
    return linesByDirector.map((lines) =>
      [lines, subtractLines(lines, firstLines), subtractLines(firstLines, lines)].map(toPatterns),
    );
  }
}
