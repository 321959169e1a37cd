import { isInNetwork } from '../net/cidr.ts';

/** The daemons of FRR that speak routing protocols. */
export const ROUTING_DAEMONS = ['ospfd', 'ospf6d', 'bgpd'] as const;
export type RoutingDaemon = (typeof ROUTING_DAEMONS)[number];

/** An FRR configuration line that announces VIPs, with its enclosing blocks, outermost first. */
export interface VipAnnouncement {
  readonly parentBlocks: readonly string[];
  readonly line: string;
  /** Commands that make the director the least preferred next hop for these VIPs. */
  readonly drainCommands: readonly string[];
  /** Commands that restore its normal preference. */
  readonly restoreCommands: readonly string[];
}

/** A statement of a user's frr.conf that originates routes. */
export interface FrrAnnouncement extends VipAnnouncement {
  readonly daemon: RoutingDaemon;
  /** The network that it names. It is `0.0.0.0/0` or `::/0` for `redistribute`, and for OSPF on `lo`. */
  readonly prefix: string;
  readonly metric: number;
  readonly routeMap?: string | undefined;
}

/** Returns whether a statement can announce a host route to a VIP. In BGP, `network` announces only that very prefix. */
export function announcesVip({ daemon, prefix, line }: FrrAnnouncement, vip: string): boolean {
  const isExact = daemon === 'bgpd' && line.startsWith('network ');
  return isInNetwork(vip, prefix) && (!isExact || prefix.endsWith(vip.includes(':') ? '/128' : '/32'));
}
