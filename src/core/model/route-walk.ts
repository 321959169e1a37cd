// Follows the routes to a VIP from router to router. The same walk serves the kernels' tables and the wiring.

import { groupBy, sum } from '../util/lists.ts';

export interface NextHop {
  /** The name of a node, or the address of a gateway that no node has. */
  readonly node: string;
  readonly segment: string;
  readonly weight: number;
}

export interface ObservedRoute {
  readonly router: string;
  readonly vip: string;
  readonly nextHops: readonly NextHop[];
}

export interface RouteWalk {
  /** The share of the connections, from 0 to 1, for each director that is reached. */
  readonly shares: ReadonlyMap<string, number>;
  /** `depth` counts from 0 at the first node. A link that paths of several lengths use is listed for each. */
  readonly hops: readonly (NextHop & { readonly from: string; readonly depth: number })[];
  /** A clause for each loop and each black hole. */
  readonly errors: readonly string[];
}

/** Follows every next hop from a node until it reaches one of the directors. */
export function walkRoutes(
  start: string,
  directors: readonly string[],
  getNextHops: (node: string) => readonly NextHop[],
): RouteWalk {
  const shares = new Map<string, number>();
  const hops = new Map<string, RouteWalk['hops'][number]>();
  const errors = new Set<string>();
  const visit = (node: string, share: number, path: readonly string[]) => {
    if (directors.includes(node)) shares.set(node, (shares.get(node) ?? 0) + share);
    else if (path.includes(node)) errors.add(`loop ${[...path.slice(path.indexOf(node)), node].join(' → ')}`);
    else forward(node, share, path);
  };
  const forward = (from: string, share: number, path: readonly string[]) => {
    const nextHops = getNextHops(from);
    if (nextHops.length === 0) errors.add(`${from} has no route`);
    const totalWeight = sum(nextHops.map(({ weight }) => weight));
    for (const hop of nextHops) {
      hops.set([path.length, from, hop.segment, hop.node].join(), { ...hop, from, depth: path.length });
      visit(hop.node, (share * hop.weight) / totalWeight, [...path, from]);
    }
  };
  visit(start, 1, []);
  return { shares, hops: [...hops.values()], errors: [...errors] };
}

/** Lists the routers at each distance from the start, such as `leaf1` and `spine1 or spine2`. */
export function formatTiers({ hops }: RouteWalk): readonly string[] {
  const tiers = [...groupBy(hops, ({ depth }) => depth).values()];
  return tiers.slice(1).map((tier) => [...new Set(tier.map(({ from }) => from))].sort().join(' or '));
}

/** For example, `client → leaf1 → spine1 or spine2 → leaf2 → lb1 (75%) or lb2 (25%)`. */
export function formatWalk(walk: RouteWalk): string {
  const { hops, shares, errors } = walk;
  const directors = [...shares]
    .sort()
    .map(([name, share]) => (areUnequal(shares) ? `${name} (${formatShare(share)})` : name));
  const path = [hops[0]?.from, ...formatTiers(walk), directors.join(' or ') || 'no director'].join(' → ');
  return errors.length > 0 ? `${path} (${errors.join('; ')})` : path;
}

export function areUnequal(shares: RouteWalk['shares']): boolean {
  return new Set([...shares.values()].map(formatShare)).size > 1;
}

/** Formats a share from 0 to 1, such as `0.39%` or `25%`. */
export function formatShare(share: number): string {
  return `${Number((100 * share).toPrecision(share > 0.99 ? 4 : 2))}%`;
}
