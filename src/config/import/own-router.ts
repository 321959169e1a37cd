// The file of the router may come with those of the directors. If it fits their links, the lab's router runs it.

import { isInNetwork, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import { LOOPBACK } from '../../programs/common/routing-hints.ts';
import { type Cluster, findUnusedName, type RoutingSource } from './cluster.ts';
import type { RoutedTopology } from './routing.ts';
import type { AddressAssignment } from './segments.ts';

/** Lists the addresses that a router's file gives to its links. */
function listLinks({ hints }: RoutingSource) {
  return hints.addresses.flatMap(({ device, address }) => {
    const subnet = parseSubnet(address);
    return subnet && !LOOPBACK.test(device) ? { device, subnet } : [];
  });
}

/** Returns whether a router's file has a session with a director, or OSPF on a link to it. */
function seeksDirector(router: RoutingSource, assignments: readonly AddressAssignment[], usesBgp: boolean): boolean {
  const { neighbours, findOspfSettings } = router.hints;
  return assignments.some(({ address }) => {
    if (usesBgp)
      return neighbours.some((one) => one.address === address.text || isInNetwork(address.text, one.address));
    const link = listLinks(router).find(({ subnet }) => subnetContains(subnet, address));
    const addresses = link ? [{ address: link.subnet.address.text, prefix: link.subnet.prefix }] : [];
    return link !== undefined && findOspfSettings({ name: link.device, addresses }, address.family) !== undefined;
  });
}

/**
 * Returns the file that the lab's router can run, with the names of its interfaces by segment. Undefined unless the only
 * router and the directors name each other, because the lab would otherwise have to guess the wiring.
 */
export function fitOwnRouter({ routers = [], directors }: Cluster, topology: RoutedTopology) {
  const [router, other] = routers;
  const { otherRouters, unnumbered, staticRoutes, routerLoopbacks } = topology;
  if (!router || other || [otherRouters, unnumbered, staticRoutes, routerLoopbacks].some((some) => some.length > 0))
    return undefined;
  const { program, file, included, tree, hints } = router;
  const needsChanges =
    program.findPredecessor?.(file) !== undefined || program.listChanges?.(file, [])[0] !== undefined;
  const isPlain = included.size === 0 && hints.vrf === undefined && hints.unsupported.length === 0 && !needsChanges;
  // The lab reads the sessions of a switch only from FRR.
  if (program.name !== 'frr' || !isPlain) return undefined;

  const usesBgp = directors.every(({ routing }) => routing?.hints.neighbours[0]);
  if (!directors.every(({ name }) => seeksDirector(router, topology.directors.get(name) ?? [], usesBgp)))
    return undefined;
  // A router may prefer one site on purpose, but the lab expects it to use every director.
  const systemCount = new Set(directors.map(({ routing }) => routing?.hints.neighbours[0]?.localAs)).size;
  if (program.findMultipathLimit(tree, directors.length, systemCount) !== undefined) return undefined;

  const links = listLinks(router);
  const taken = [...hints.addresses, ...hints.ospfLinks].flatMap(({ device }) => device ?? []);
  const devices = new Map<string, string>();
  for (const { segment, subnet, address } of topology.router) {
    const link = links.find((one) => subnetContains(subnet, one.subnet.address));
    if (link && link.subnet.address.text !== address.text) return undefined;
    if (link) devices.set(segment.name, link.device);
  }
  if (new Set(devices.values()).size < devices.size) return undefined;
  for (const { segment } of topology.router.filter((one) => !devices.has(one.segment.name)))
    devices.set(segment.name, findUnusedName('link', [...taken, ...devices.values()], 0));
  return { router, devices };
}
