import { isBgp, type RoutingDomain } from '../../core/model/bgp.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDomains, getService } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { OspfDomain } from '../../core/model/ospf.ts';

/** The OSPF default of five seconds, capped at the hello interval. */
export function ospfRetransmitIntervalMs(domain: OspfDomain): number {
  return Math.min(5000, domain.helloIntervalMs);
}

/** Returns the OSPF network type of a segment. A link with only two routers needs no designated router. */
export function getOspfNetworkType(domain: OspfDomain, segment: string): string {
  return domain.multiAccessSegments.includes(segment) ? 'broadcast' : 'point-to-point';
}

/** Returns the domains in which a node runs a routing protocol. */
export function getNodeDomains(lab: Lab, node: LabNode): readonly RoutingDomain[] {
  return getRoutingDomains(lab).filter((o) => [...o.members, ...o.routers].includes(node.name));
}

/** The daemons of FRR that speak routing protocols. */
export const ROUTING_DAEMONS = ['ospfd', 'ospf6d', 'bgpd'] as const;
export type RoutingDaemon = (typeof ROUTING_DAEMONS)[number];

/** Returns the daemon that speaks a domain's protocol. */
export function getRoutingDaemon(domain: RoutingDomain): RoutingDaemon {
  if (isBgp(domain)) return 'bgpd';
  return domain.family === 6 ? 'ospf6d' : 'ospfd';
}

/**
 * How the routing daemon learns a director's VIPs: from interface `addresses`, or by redistributing blackhole kernel
 * `routes` (RFC 2328 §16.4) when another program serves the VIPs.
 */
export type AnnouncementSource = 'addresses' | 'routes';

/** An FRR configuration line that announces VIPs, with its enclosing blocks, outermost first. */
export interface VipAnnouncement {
  readonly parentBlocks: readonly string[];
  readonly line: string;
  /** Commands that make the director the least preferred next hop for these VIPs. */
  readonly drainCommands: readonly string[];
  /** Commands that restore its normal preference. */
  readonly restoreCommands: readonly string[];
}

/** Returns the unique VIPs that a domain announces. */
export function getDomainVips(lab: Lab, domain: RoutingDomain): readonly string[] {
  return [...new Set(domain.services.map((s) => getService(lab, s).vip))];
}
