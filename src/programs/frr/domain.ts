import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDomains, getService } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  type BgpDomain,
  isBgp,
  isStatic,
  type OspfDomain,
  type RoutingDaemon,
  type RoutingDomain,
} from '../../core/model/routing-protocols.ts';

/** The path of FRR's integrated configuration. */
export const FRR_CONF = '/etc/frr/frr.conf';

/** The OSPF default of five seconds, capped at the hello interval. */
export function ospfRetransmitIntervalMs(domain: OspfDomain): number {
  return domain.retransmitIntervalMs ?? Math.min(5000, domain.helloIntervalMs);
}

/** Returns the domains for which a node runs FRR. */
export function getNodeDomains(lab: Lab, { name }: LabNode): readonly RoutingDomain[] {
  return getRoutingDomains(lab).filter((domain) => {
    if (isStatic(domain) && !domain.bfd) return false;
    return domain.routers.includes(name) || (domain.members.includes(name) && !(isBgp(domain) && domain.program));
  });
}

export function runsFrr(lab: Lab, node: LabNode): boolean {
  return node.frr !== undefined || getNodeDomains(lab, node).length > 0;
}

/** Returns the daemon that speaks a domain's protocol. */
export function getRoutingDaemon(domain: BgpDomain | OspfDomain): RoutingDaemon {
  if (isBgp(domain)) return 'bgpd';
  return domain.family === 6 ? 'ospf6d' : 'ospfd';
}

/**
 * How the routing daemon learns a director's VIPs: from interface `addresses`, or by redistributing blackhole kernel
 * `routes` (RFC 2328 §16.4) when another program serves the VIPs.
 */
export type AnnouncementSource = 'addresses' | 'routes';

/** Returns the unique VIPs that a domain announces. */
export function getDomainVips(lab: Lab, domain: RoutingDomain): readonly string[] {
  return [...new Set(domain.services.map((s) => getService(lab, s).vip))];
}
