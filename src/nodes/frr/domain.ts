import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getDirectors, getRoutingDomains, getService } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  type BgpDomain,
  isBgp,
  isStatic,
  type OspfDomain,
  type RoutingDaemon,
  type RoutingDomain,
} from '../../core/model/routing-protocols.ts';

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

/** Returns the MED or OSPF cost with which a director announces a domain's VIPs. It is 0 unless it is a standby. */
export function getStandbyMetric({ standbyRanks }: RoutingDomain, { name }: LabNode): number {
  return 100 * (standbyRanks?.[name] ?? 0);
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
