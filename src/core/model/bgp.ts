import type { Bfd, OspfDomain } from './ospf.ts';

/** Directors that all announce the same VIPs to routers by BGP (RFC 4271), with ECMP. */
export interface BgpDomain {
  readonly name: string;
  readonly family: 4 | 6;
  /** The segments that carry BGP sessions between directors and routers. */
  readonly segments: readonly string[];
  /** AS numbers of the directors (`as`) and the routers (`peer`). */
  readonly as: number;
  readonly peer: number;
  /** The BGP keepalive interval and hold time. */
  readonly keepaliveMs: number;
  readonly holdTimeMs: number;
  readonly bfd?: Bfd;
  readonly members: readonly string[];
  readonly routers: readonly string[];
  readonly services: readonly string[];
}

/** Directors that announce the same VIPs by a routing protocol. */
export type RoutingDomain = OspfDomain | BgpDomain;

export function isBgp(domain: RoutingDomain): domain is BgpDomain {
  return 'as' in domain;
}
