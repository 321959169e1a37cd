import type { RoutingDomain } from '../../core/model/bgp.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDomains } from '../../core/model/lookup.ts';

/** Returns the domains in which a director announces VIPs. */
export function getAnnouncingDomains(lab: Pick<Lab, 'ospf' | 'bgp'>, node: string): readonly RoutingDomain[] {
  return getRoutingDomains(lab).filter((o) => o.members.includes(node));
}
