import type { RoutingDomain } from '../model/bgp.ts';
import type { Lab } from '../model/lab.ts';
import { domainsIn } from '../model/lookup.ts';

/** Returns the domains in which a director announces VIPs. */
export function announcedBy(lab: Pick<Lab, 'ospf' | 'bgp'>, node: string): readonly RoutingDomain[] {
  return domainsIn(lab).filter((o) => o.members.includes(node));
}
