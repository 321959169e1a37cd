// Explains why a prefix list does not match a route. Without `le` or `ge`, an entry matches only its own prefix length.

import { getAddressFamily } from '../../core/model/lookup.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import type { FilterError } from '../common/routing-state.ts';
import {
  type Block,
  type ConfigStatement,
  findStatements,
  flattenTree,
  formatStatement,
} from '../common/statements.ts';

const ENTRY = /^ip(v6)? prefix-list (\S+)(?: seq \d+)? (permit|deny) (\S+)(.*)/;

/** An entry whose network has a route. */
interface CoveringEntry {
  readonly statement: ConfigStatement;
  readonly permits: boolean;
  readonly length: number;
  readonly hasRange: boolean;
  readonly matchesLength: boolean;
}

function listCoveringEntries(all: Block, list: string, route: string): readonly CoveringEntry[] {
  const [address = '', routeLength] = route.split('/');
  const isIpv6 = getAddressFamily(address) === 6;
  return all.flatMap((statement) => {
    const [, v6, name, action, network = '', range = ''] = ENTRY.exec(formatStatement(statement)) ?? [];
    if (name !== list || (v6 !== undefined) !== isIpv6) return [];
    const isAny = network === 'any';
    const length = isAny ? 0 : Number(network.split('/')[1]);
    if (!isAny && !(length <= Number(routeLength) && isInNetwork(address, network))) return [];
    const hasRange = isAny || range !== '';
    const minLength = Number(/ ge (\d+)/.exec(range)?.[1] ?? length);
    const maxLength = Number(/ le (\d+)/.exec(range)?.[1] ?? (hasRange ? Infinity : length));
    const matchesLength = minLength <= Number(routeLength) && Number(routeLength) <= maxLength;
    return { statement, permits: action === 'permit', length, hasRange, matchesLength };
  });
}

/** Lists the prefix lists by which a route map could permit a route, up to an entry that may decide otherwise. */
function listPermittingLists(all: Block, routeMap: string, route: string): readonly string[] {
  const entries = all
    .filter(({ tokens: [keyword, name] }) => keyword === 'route-map' && name === routeMap)
    .sort((a, b) => Number(a.tokens[3]) - Number(b.tokens[3]));
  const lists: string[] = [];
  for (const { tokens, block = [] } of entries) {
    const conditions = block.map(formatStatement).filter((text) => text.startsWith('match '));
    const list = /^match ip(?:v6)? address prefix-list (\S+)$/.exec(conditions.join('\n'))?.[1];
    if (list === undefined || listCoveringEntries(all, list, route).some((entry) => entry.matchesLength)) break;
    if (tokens[2] === 'permit') lists.push(list);
  }
  return lists;
}

/** Finds the only entry of a prefix list or a route map that would permit a route, if it allowed for its length. */
export function findLengthError(tree: Block, filter: string, route: string): FilterError | undefined {
  const all = flattenTree(tree);
  const neighbours = findStatements(all, 'neighbor');
  const isList = neighbours.some(({ tokens: [, , kind, name] }) => kind === 'prefix-list' && name === filter);
  const lists = isList ? [filter] : listPermittingLists(all, filter, route);
  const entries = lists.flatMap((list) => listCoveringEntries(all, list, route));
  if (entries.some(({ matchesLength }) => matchesLength)) return undefined;
  // An entry for the default route is not meant to match any other.
  const [entry, other] = entries.filter(({ permits, length }) => permits && length > 0);
  if (!entry || other) return undefined;
  const routeLength = route.split('/')[1];
  // A list that names such routes one by one lacks an entry, or has a mistyped one.
  const hasEntryOfLength = all.some((statement) => {
    const [, , name = '', action, network = ''] = ENTRY.exec(formatStatement(statement)) ?? [];
    return lists.includes(name) && action === 'permit' && network.endsWith(`/${routeLength}`);
  });
  if (hasEntryOfLength) return undefined;
  const lengths = entry.hasRange ? 'other prefix lengths' : `the prefix length ${entry.length}`;
  return {
    statement: entry.statement,
    text: `the prefix list ${entry.statement.tokens[2]} matches only ${lengths}, and the route is a /${routeLength}`,
    // A wider range would also let every other route of that network through.
    hint: `add an entry with \`permit ${route}\``,
  };
}
