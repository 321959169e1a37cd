// The wiring of a routing domain. It says which directors a router must reach, whatever the routing files make of it.

import type { Lab } from './lab.ts';
import { findRoute, findSubnetLink, getLinkSegment, getNode } from './lookup.ts';
import type { LabNode } from './node.ts';
import { type NextHop, type RouteWalk, walkRoutes } from './route-walk.ts';
import { findAddressOwners } from './routing.ts';
import { type Adjacency, type DomainBase, listNextHops } from './routing-protocols.ts';

type Graph = Pick<DomainBase, 'adjacencies' | 'routers'>;
type Nodes = Pick<Lab, 'nodes' | 'vrrp' | 'observedRoutes'>;

/** Returns whether a domain has more than one tier of routers, or several links between two nodes. */
export function isFabric({ adjacencies, routers }: Graph): boolean {
  const pairs = new Set(adjacencies.map(({ nodes }) => nodes.join()));
  return pairs.size < adjacencies.length || adjacencies.some(({ nodes }) => nodes.every((n) => routers.includes(n)));
}

export function listNeighbours({ adjacencies }: Pick<Graph, 'adjacencies'>, name: string): readonly NextHop[] {
  return adjacencies
    .filter(({ nodes }) => nodes.includes(name))
    .map(({ segment, nodes: [a, b] }) => ({ node: a === name ? b : a, segment, weight: 1 }));
}

/** Returns the number of links from the nearest of `starts` to each node that they reach. Only routers forward. */
export function measureDistances(graph: Graph, starts: readonly string[]): ReadonlyMap<string, number> {
  const distances = new Map(starts.map((name) => [name, 0]));
  for (const [name, distance] of distances) {
    if (distance > 0 && !graph.routers.includes(name)) continue;
    for (const { node } of listNeighbours(graph, name)) if (!distances.has(node)) distances.set(node, distance + 1);
  }
  return distances;
}

/** Lists the neighbours of a node that are on a shortest path to the nearest of `targets`. */
export function listShortestHops(graph: Graph, name: string, targets: readonly string[]): readonly NextHop[] {
  const distances = measureDistances(graph, targets);
  const remaining = (distances.get(name) ?? 0) - 1;
  const forwards = (node: string) => graph.routers.includes(node) || targets.includes(node);
  return listNeighbours(graph, name).filter(({ node }) => forwards(node) && distances.get(node) === remaining);
}

/**
 * Returns the directors that a router may use, and those that it must: the nearest, as in any anycast. A director to
 * which no link leads from any client is required too, so that the test shows it.
 */
export function predictDirectors(domain: DomainBase, router: string) {
  // A cable without sessions must not make a director the nearest, and so excuse the others.
  const adjacencies = domain.adjacencies.filter(({ isUnconfigured }) => !isUnconfigured);
  const distances = new Map([
    ...measureDistances(domain, [router]),
    ...measureDistances({ ...domain, adjacencies }, [router]),
  ]);
  const wired = measureDistances(domain, domain.ingressRouters);
  const members = domain.members.filter((name) => distances.has(name) || !wired.has(name));
  const allowed = listNextHops({ ...domain, members });
  const primaries = measureDistances(
    { ...domain, adjacencies: domain.adjacencies.filter(({ isBackup }) => !isBackup) },
    [router],
  );
  const preferred = allowed.filter((name) => primaries.has(name) || !distances.has(name));
  const candidates = preferred.length > 0 ? preferred : allowed;
  const minDistance = Math.min(...candidates.map((name) => distances.get(name) ?? Infinity));
  const required = candidates.filter((name) => (distances.get(name) ?? minDistance) === minDistance);
  return { allowed, required, minDistance };
}

/** Lists the ingress routers that have only a longer path in `remaining` than in the healthy `domain`. */
export function listDetouredRouters(domain: DomainBase, remaining: DomainBase): readonly string[] {
  return domain.ingressRouters.filter((router) => {
    const { required, minDistance } = predictDirectors(remaining, router);
    return required.every((name) => Number(measureDistances(domain, [router]).get(name)) < minDistance);
  });
}

export function listDirectorsWithBackupUplink({ adjacencies }: Graph): readonly string[] {
  return adjacencies.flatMap(({ isBackup, nodes: [, director] }) => (isBackup ? director : []));
}

/** Lists the directors that some client must reach. */
export function listNearestDirectors(domain: DomainBase): readonly string[] {
  return [...new Set(domain.ingressRouters.flatMap((router) => predictDirectors(domain, router).required))];
}

/**
 * Returns a domain without a node, or only without its links on `segments`. The directors that clients then cannot reach
 * are no members of it.
 */
export function withoutNode<D extends DomainBase>(domain: D, name: string, segments: readonly string[] = []): D {
  const isWholeNode = segments.length === 0;
  const isLost = ({ nodes, segment }: Adjacency) => nodes.includes(name) && (isWholeNode || segments.includes(segment));
  const remains = (router: string) => router !== name || !isWholeNode;
  const reduced = {
    ...domain,
    adjacencies: domain.adjacencies.filter((adjacency) => !isLost(adjacency)),
    routers: domain.routers.filter(remains),
    ingressRouters: domain.ingressRouters.filter(remains),
  };
  const distances = measureDistances(reduced, reduced.ingressRouters);
  return { ...reduced, members: domain.members.filter((member) => distances.has(member)) };
}

/** Lists the gateways that the lab file gives a node for an address. */
function listStaticHops(lab: Nodes, node: LabNode | undefined, address: string): readonly NextHop[] {
  const route = node && findRoute(node, address);
  if (!route?.via || !node) return [];
  return (route.gateways ?? [route.via]).map((gateway) => {
    const link = findSubnetLink(node, gateway);
    const [owner] = findAddressOwners(lab, gateway);
    return { node: owner?.name ?? gateway, segment: link ? getLinkSegment(node, link) : '', weight: 1 };
  });
}

/** Lists the first of `routers` on each path that the lab file's routes give a node to an address. */
export function listGatewayRouters(lab: Nodes, routers: readonly string[], from: string, address: string): string[] {
  const findNode = (name: string) => lab.nodes.find((node) => node.name === name);
  return [...walkRoutes(from, routers, (name) => listStaticHops(lab, findNode(name), address)).shares.keys()];
}

/** Walks from a node to the directors. `getRouterHops` answers for the domain's routers, and the lab file for other nodes. */
export function walkDomain(
  lab: Nodes,
  domain: DomainBase,
  { from, vip }: { readonly from: string; readonly vip: string },
  getRouterHops = (router: string) =>
    lab.observedRoutes?.findLast((route) => route.router === router && route.vip === vip)?.nextHops ??
    listShortestHops(domain, router, listNearestDirectors(domain)),
): RouteWalk {
  const findNode = (name: string) => lab.nodes.find((node) => node.name === name);
  // A script may give a client its routes.
  const isUnrouted = listGatewayRouters(lab, domain.routers, from, vip).length === 0;
  return walkRoutes(from, domain.members, (name) => {
    if (name === from && isUnrouted) return [{ node: domain.ingressRouters[0] ?? '', segment: '', weight: 1 }];
    return domain.routers.includes(name) ? getRouterHops(name) : listStaticHops(lab, findNode(name), vip);
  });
}

/** Returns whether a host has a gateway among the routers of `domain` that clients no longer reach in `remaining`. */
export function losesGateway(lab: Nodes, domain: DomainBase, remaining: DomainBase, host: string): boolean {
  const reached = measureDistances(remaining, remaining.ingressRouters);
  const gateways = getNode(lab, host).routes.flatMap(({ via, gateways }) => gateways ?? via ?? []);
  const owners = gateways.flatMap((gateway) => findAddressOwners(lab, gateway));
  return owners.some(({ name }) => domain.routers.includes(name) && !reached.has(name));
}
