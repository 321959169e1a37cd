import { walksByMode } from '../graph/packet-path.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, domainsIn, familyOf, idleClients, nodeOf } from '../model/lookup.ts';
import { keyAt, type LintRule } from './rule.ts';

/**
 * Returns whether the lab file is the only source of a node's routes. Routers learn VIP routes through OSPF or BGP;
 * directors learn none.
 */
function isRoutedByLab(lab: Lab, name: string): boolean {
  const node = nodeOf(lab, name);
  return (
    !node.manual &&
    node.setup === undefined &&
    node.keepalived === undefined &&
    node.container === undefined &&
    !domainsIn(lab).some((d) => d.routers.includes(name))
  );
}

/** Finds the clients that cannot reach any VIP, each paired with a VIP of its address family. */
function withoutWay(lab: Lab): readonly { readonly node: string; readonly to: string }[] {
  return idleClients(lab).flatMap((n) => {
    const families = addressesOf(n).map(familyOf);
    const service = lab.services.find((s) => families.includes(familyOf(s.vip)));
    return service ? [{ node: n.name, to: service.vip }] : [];
  });
}

export const noRoute: LintRule = {
  id: 'no-route',
  title: 'a node without a route',
  why: 'A node drops packets whose destination matches neither a connected subnet nor a route. A /32 address does not create a connected subnet.',
  instead: "Use the segment's prefix length for the address, or add a route.",
  find: ({ lab }) => {
    const unrouted = lab.services
      .flatMap((service) => walksByMode(lab, service, []).flat())
      .flatMap(({ legs }) => legs.flatMap((leg) => leg.unrouted ?? []));
    const lost = [...unrouted, ...withoutWay(lab)].filter(({ node }) => isRoutedByLab(lab, node));
    return lost
      .filter(({ node }, i) => lost.findIndex((other) => other.node === node) === i)
      .map(({ node, to }) => ({ at: keyAt('nodes', node), message: `${node} has no route to ${to}` }));
  },
};
