import type { Lab } from '../model/lab.ts';
import { directors, familyOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';

/**
 * Returns a router ID that is unique in the lab: a director's LIP (as in the DPVS tutorial), the node's first IPv4
 * address, or an ID derived from its position in the node list.
 */
export function routerId(lab: Lab, node: LabNode): string {
  const own = node.interfaces.flatMap((i) => i.addresses.map((a) => a.address)).find((a) => familyOf(a) === 4);
  const lip = directors(lab).includes(node) ? node.lips.find((l) => familyOf(l.address) === 4)?.address : undefined;
  const place = lab.nodes.indexOf(node) + 1;
  return lip ?? own ?? `0.0.${place >> 8}.${place & 255}`;
}
