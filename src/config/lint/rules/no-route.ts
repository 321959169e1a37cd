import type { Lab } from '../../../core/model/lab.ts';
import {
  findUnusedClients,
  getAddressFamily,
  getNode,
  getNodeAddresses,
  getRoutingDomains,
} from '../../../core/model/lookup.ts';
import { buildWalkthroughsByMode } from '../../../nodes/paths/packet-path.ts';
import { type LintRule, locateKey } from '../rule.ts';

/**
 * Returns whether the lab file is the only source of a node's routes. Routers learn VIP routes through OSPF or BGP;
 * directors learn none.
 */
function hasOnlyDeclaredRoutes(lab: Lab, name: string): boolean {
  const node = getNode(lab, name);
  return (
    !node.manual &&
    node.setup === undefined &&
    node.keepalived === undefined &&
    node.frr === undefined &&
    node.container === undefined &&
    !getRoutingDomains(lab).some((d) => d.routers.includes(name))
  );
}

/** Finds the clients that cannot reach any VIP, each paired with a VIP of its address family. */
function findUnroutedClients(lab: Lab): readonly { readonly node: string; readonly to: string }[] {
  return findUnusedClients(lab).flatMap((n) => {
    const families = getNodeAddresses(n).map(getAddressFamily);
    const service = lab.services.find((s) => families.includes(getAddressFamily(s.vip)));
    return service ? [{ node: n.name, to: service.vip }] : [];
  });
}

export const noRouteRule: LintRule = {
  id: 'no-route',
  title: 'a node without a route',
  reason:
    'A node drops packets whose destination matches neither a connected subnet nor a route. A /32 address does not create a connected subnet.',
  fix: "Use the segment's prefix length for the address, or add a route.",
  find: ({ lab }) => {
    const unrouted = lab.services
      .flatMap((service) => buildWalkthroughsByMode(lab, service, []).flat())
      .flatMap(({ legs }) => legs.flatMap((leg) => leg.unrouted ?? []));
    const missingRoutes = [...unrouted, ...findUnroutedClients(lab)].filter(({ node }) =>
      hasOnlyDeclaredRoutes(lab, node),
    );
    return missingRoutes
      .filter(({ node }, i) => missingRoutes.findIndex((other) => other.node === node) === i)
      .map(({ node, to }) => ({ location: locateKey('nodes', node), message: `${node} has no route to ${to}` }));
  },
};
