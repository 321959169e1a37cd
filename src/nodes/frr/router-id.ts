import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';

/**
 * Returns a router ID that is unique in the lab: a director's LIP (as in the DPVS tutorial), the node's first IPv4
 * address, or an ID derived from its position in the node list.
 */
export function getRouterId(lab: Lab, node: LabNode): string {
  const address = node.interfaces
    .flatMap((i) => i.addresses.map((a) => a.address))
    .find((a) => getAddressFamily(a) === 4);
  const lip = getDirectors(lab).includes(node)
    ? node.lips.find((l) => getAddressFamily(l.address) === 4)?.address
    : undefined;
  const position = lab.nodes.indexOf(node) + 1;
  return lip ?? address ?? `0.0.${position >> 8}.${position & 255}`;
}
