import { macToLinkLocal } from '../net/cidr.ts';
import type { Lab } from './lab.ts';
import {
  findEgressLink,
  findRoute,
  findSubnetLink,
  getAddressFamily,
  getNodeAddresses,
  getServiceClients,
  hasAddress,
  listUnpooledNodes,
} from './lookup.ts';
import type { LabNode } from './node.ts';
import type { Service } from './service.ts';

/** Maximum number of routers to follow when tracing a path. */
const MAX_HOPS = 16;

/**
 * Follows the lab file's routes from a node to an address and returns the first director on the path, if any. If the
 * gateway is a VRRP address, returns every director that can have it. A node on the destination's subnet is assumed to
 * reach it directly, even if it has a route through a director.
 */
function findDirectorsOnPath(lab: Pick<Lab, 'nodes' | 'vrrp'>, from: LabNode, to: string): readonly string[] {
  let current: LabNode | undefined = from;
  for (let hops = 0; current && hops < MAX_HOPS; hops++) {
    const gateway: string | undefined = findSubnetLink(current, to) ? undefined : findRoute(current, to)?.via;
    if (gateway === undefined) return [];
    const owners = findAddressOwners(lab, gateway);
    const directorNames = owners.filter((n) => n.kind === 'director').map((n) => n.name);
    if (directorNames.length > 0) return directorNames;
    current = owners[0];
  }
  return [];
}

/** Returns the node that an address is assigned to, or all members of the VRRP instances that manage it. */
export function findAddressOwners({ nodes, vrrp }: Pick<Lab, 'nodes' | 'vrrp'>, address: string): readonly LabNode[] {
  const staticOwners = nodes.filter((n) => hasAddress(n, address));
  if (staticOwners.length > 0) return staticOwners;
  const instances = vrrp.filter((v) => v.addresses.some((a) => a.address === address));
  return nodes.filter((n) => instances.some((v) => v.members.some((m) => m.node === n.name)));
}

/** Finds the other end of an unnumbered BGP link, which is the gateway of a route that names only that link. */
export function findUnnumberedPeer(lab: Lab, node: LabNode, device: string | undefined) {
  const own = node.interfaces.find(({ name, addresses }) => name === device && addresses.length === 0);
  const adjacency = lab.bgp?.flatMap(({ adjacencies }) => adjacencies).find(({ segment }) => segment === own?.segment);
  const peer = lab.nodes.find(({ name }) => name !== node.name && adjacency?.nodes.includes(name));
  const link = peer?.interfaces.find(({ segment }) => segment === own?.segment);
  return peer && link && { node: peer, address: macToLinkLocal(link.mac) };
}

/** Returns a node's source address for a destination. Prefers the link towards it, then any address in its family. */
export function findSourceAddress(node: LabNode, to: string): string | undefined {
  const linkAddresses = (findEgressLink(node, to)?.addresses ?? []).map((a) => a.address);
  return [...linkAddresses, ...getNodeAddresses(node)].find((a) => getAddressFamily(a) === getAddressFamily(to));
}

/**
 * Returns the directors that a real server uses as a gateway to reach the service's client. Empty if replies bypass the
 * directors.
 */
export function findReturnPathDirectors(
  lab: Pick<Lab, 'nodes' | 'vrrp'>,
  service: Pick<Service, 'vip'>,
  realServer: string,
): readonly string[] {
  const [client] = getServiceClients(lab, service);
  const node = listUnpooledNodes(lab).find((n) => n.name === realServer);
  const source = client && findSourceAddress(client, service.vip);
  return source === undefined || !node ? [] : findDirectorsOnPath(lab, node, source);
}
