import type { Lab } from './lab.ts';
import { findSubnetLink, getNode, getNodeAddresses } from './lookup.ts';
import type { LabNode } from './node.ts';

/** Lists the addresses of the real servers and backends that a director reaches without a router. */
export function listNeighbourServers(lab: Lab, director: LabNode): readonly string[] {
  const realServers = lab.services.flatMap((service) => service.realServers.map(({ address }) => address));
  const backends = (lab.blackBoxServices ?? []).flatMap((service) => service.backends ?? []);
  const addresses = new Set([...realServers, ...backends.flatMap((name) => getNodeAddresses(getNode(lab, name)))]);
  return [...addresses].filter((address) => findSubnetLink(director, address));
}
