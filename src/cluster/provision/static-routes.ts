import type { Lab } from '../../core/model/lab.ts';
import { findSubnetLink, getAddressFamily, getLinks, hasAddress } from '../../core/model/lookup.ts';
import type { LabNode, Route } from '../../core/model/node.ts';
import { toNetworkCidr } from '../../core/net/cidr.ts';

/** Each route of a node has this many IDs for its next-hop group and the members. */
const NEXT_HOP_IDS_PER_ROUTE = 1000;

/** Builds the commands of ip(8) that install a route, or that leave it only some of its gateways. */
export function buildRouteCommands(node: LabNode, route: Route, gateways = route.gateways): readonly string[] {
  const { to, via, dev, resilient } = route;
  if (!gateways) {
    const nextHop = `${via ? ` via ${via}` : ''}${dev ? ` dev ${dev}` : ''}`;
    return [`route replace ${nextHop === '' ? 'blackhole ' : ''}${to}${nextHop}`];
  }
  if (!resilient) return [`route replace ${to} ${gateways.map((gateway) => `nexthop via ${gateway}`).join(' ')}`];
  const groupId = NEXT_HOP_IDS_PER_ROUTE * (node.routes.indexOf(route) + 1);
  const getId = (gateway: string) => groupId + 1 + (route.gateways ?? []).indexOf(gateway);
  const timers = `idle_timer ${resilient.idleTimerMs / 1000} unbalanced_timer ${resilient.unbalancedTimerMs / 1000}`;
  return [
    ...gateways.map((one) => `nexthop replace id ${getId(one)} via ${one} dev ${findSubnetLink(node, one)?.name}`),
    `nexthop replace id ${groupId} group ${gateways.map(getId).join('/')} type resilient buckets ${resilient.buckets} ${timers}`,
    `route replace ${to} nhid ${groupId}`,
  ];
}

/** Lists the switches' ECMP routes through a director, except those that FRR installs. */
export function listEcmpRoutesVia({ nodes }: Pick<Lab, 'nodes'>, director: LabNode) {
  const isVia = ({ gateways = [], bfd }: Route) =>
    !bfd && gateways.length > 1 && gateways.some((gateway) => hasAddress(director, gateway));
  const switches = director.kind === 'director' ? nodes.filter(({ kind }) => kind === 'switch') : [];
  return switches.flatMap((router) => router.routes.filter(isVia).map((route) => ({ router, route })));
}

/** Every other route wins, also in FRR, which takes the highest byte for the distance ("Administrative Distance" in its manual). */
export const PLACEHOLDER_METRIC = 0xff002000;

/**
 * Renders the command that gives a blank node a default route, from which Ansible and scripts learn its interface and address.
 * The route must not do the work of one that the user has forgotten, so its gateway is the network's address, which no node has.
 */
export function renderPlaceholderRoute(node: LabNode): string {
  const own = getLinks(node)
    .flatMap(({ addresses }) => addresses)
    .find(({ address, prefix }) => getAddressFamily(address) === 4 && prefix < 31);
  if (!own || node.kind === 'switch' || node.routes.some(({ to }) => to === 'default')) return '';
  const [gateway] = toNetworkCidr(own.address, own.prefix).split('/');
  // Before Linux 5.14, that is a broadcast address. The protocol keeps the route from counting as typed.
  return `ip route add default via ${gateway} proto dhcp metric ${PLACEHOLDER_METRIC} || true\n`;
}
