import type { DomainBase, OspfDomain } from './ospf.ts';

/** Directors that announce the same VIPs by BGP (RFC 4271). */
export interface BgpDomain extends DomainBase {
  /** AS numbers of the directors (`as`) and the routers (`peer`). */
  readonly as: number;
  readonly peer: number;
  /** The BGP keepalive interval and hold time. */
  readonly keepaliveMs: number;
  readonly holdTimeMs: number;
  /** The longest ConnectRetryTime and MinRouteAdvertisementIntervalTimer in the users' frr.conf files. */
  readonly connectRetryMs?: number;
  readonly advertisementIntervalMs?: number;
  /** How long a bgpd with a user's route maps waits after it has started, before it opens sessions. */
  readonly startDelayMs?: number;
  /** With graceful restart, how long routers keep a director's routes after its session has ended (RFC 4724 §4.2). */
  readonly restartTimeMs?: number;
  /** The user's program that speaks BGP on the directors, in place of FRR. */
  readonly program?: string;
}

/** Directors that are the gateways of static routes to a VIP. Only BFD can remove one. */
export interface StaticDomain extends DomainBase {
  readonly isStatic: true;
}

export type RoutingDomain = OspfDomain | BgpDomain | StaticDomain;

export function isBgp(domain: RoutingDomain): domain is BgpDomain {
  return 'as' in domain;
}

export function isStatic(domain: RoutingDomain): domain is StaticDomain {
  return 'isStatic' in domain;
}

export function isOspf(domain: RoutingDomain): domain is OspfDomain {
  return 'area' in domain;
}

/** Returns the directors that the routers must use, if one is `without` its routes. */
export function listNextHops({ members, standbyRanks = {} }: RoutingDomain, without?: string): readonly string[] {
  const candidates = members.filter((name) => name !== without);
  const getRank = (name: string) => standbyRanks[name] ?? 0;
  return candidates.filter((name) => candidates.every((other) => getRank(name) <= getRank(other)));
}

/** Returns the directors that announce the VIPs, but must get no traffic. */
export function listStandbys(domain: RoutingDomain): readonly string[] {
  return domain.members.filter((name) => !listNextHops(domain).includes(name));
}
