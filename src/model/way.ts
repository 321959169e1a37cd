import type { Lab } from './lab.ts';
import { addressesOf, clientsOf, familyOf, hasAddress, linksOf, linkTo, linkTowards, routeTo } from './lookup.ts';
import type { LabNode } from './node.ts';
import type { Service } from './service.ts';

/** Maximum number of routers to follow when tracing a path. */
const MOST_HOPS = 16;

/**
 * Follows the lab file's routes from a node to an address and returns the first director on the path, if any. If the
 * gateway is a VRRP address, returns every director that can have it. A node on the destination's subnet is assumed to
 * reach it directly, even if it has a route through a director.
 */
export function directorsBetween(lab: Pick<Lab, 'nodes' | 'vrrp'>, from: LabNode, to: string): readonly string[] {
  let at: LabNode | undefined = from;
  for (let hops = 0; at && hops < MOST_HOPS; hops++) {
    const gateway: string | undefined = linkTo(at, to) ? undefined : routeTo(at, to)?.via;
    if (gateway === undefined) return [];
    const owners = holdersOf(lab, gateway);
    const own = owners.filter((n) => n.kind === 'director').map((n) => n.name);
    if (own.length > 0) return own;
    at = owners[0];
  }
  return [];
}

/** Returns the node that an address is assigned to, or all members of the VRRP instances that manage it. */
export function holdersOf({ nodes, vrrp }: Pick<Lab, 'nodes' | 'vrrp'>, address: string): readonly LabNode[] {
  const own = nodes.filter((n) => hasAddress(n, address));
  if (own.length > 0) return own;
  const movers = vrrp.filter((v) => v.addresses.some((a) => a.address === address));
  return nodes.filter((n) => movers.some((v) => v.members.some((m) => m.node === n.name)));
}

/**
 * Returns a client's source address for a service. Prefers the link towards the VIP, then the first link, then any
 * address in the VIP's family.
 */
export function askingAddress(client: LabNode, { vip }: Pick<Service, 'vip'>): string | undefined {
  const own = (linkTowards(client, vip) ?? linksOf(client)[0])?.addresses ?? [];
  return [...own.map((a) => a.address), ...addressesOf(client)].find((a) => familyOf(a) === familyOf(vip));
}

/**
 * Returns the directors that a real server uses as a gateway to reach the service's client. Empty if replies bypass the
 * directors.
 */
export function gatewaysOf(
  lab: Pick<Lab, 'nodes' | 'vrrp'>,
  service: Pick<Service, 'vip'>,
  real: string,
): readonly string[] {
  const [client] = clientsOf(lab, service);
  const node = lab.nodes.find((n) => n.name === real);
  const source = client && askingAddress(client, service);
  return source === undefined || !node ? [] : directorsBetween(lab, node, source);
}
