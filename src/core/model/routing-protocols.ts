/** A link on which a router exchanges routes with another router or a director. */
export interface Adjacency {
  readonly segment: string;
  readonly nodes: readonly [router: string, neighbour: string];
  /** Set if a director announces its VIPs with a lower preference here than on another uplink. */
  readonly isBackup?: true;
  /** Set for a cable that the files of both ends ignore. */
  readonly isUnconfigured?: true;
  /** The timers of each protocol on a link between routers with their own files. */
  readonly timers?: readonly SessionTimers[];
}

/** Directors to which routers send the connections for the same VIPs. */
export interface DomainBase {
  readonly name: string;
  /** The family of its VIPs: OSPF version 2 announces IPv4, OSPFv3 IPv6. */
  readonly family: 4 | 6;
  /** The segments on which the directors speak the protocol, and those that the lab file adds. */
  readonly segments: readonly string[];
  readonly bfd?: Bfd;
  /** The directors that serve the VIPs, and the routers that have routes to them. */
  readonly members: readonly string[];
  readonly routers: readonly string[];
  /** The routers at which the requests of clients arrive. */
  readonly ingressRouters: readonly string[];
  /** Those of them that may have no route at all. Only a prediction's copy of a domain has any. */
  readonly optionalRouters?: readonly string[];
  readonly adjacencies: readonly Adjacency[];
  /** The slowest timers of each protocol between routers with their own files. Generated ones have the domain's. */
  readonly transitTimers?: readonly SessionTimers[];
  readonly services: readonly string[];
  /** The standby directors, ranked from 1; the others have rank 0. Routers use the members of the lowest rank (ECMP). */
  readonly standbyRanks?: Readonly<Record<string, number>>;
  /** The program that speaks the protocol in place of FRR, on the directors that have it. */
  readonly program?: string;
  /** The larger networks as part of which the directors may announce the VIPs. */
  readonly aggregates?: readonly string[];
  /** The timers of each director, if their files differ. Those of the domain are then the slowest. */
  readonly memberTimers?: Readonly<Record<string, MemberTimers>>;
}

/** The timers by which routers notice the loss of one director. */
export interface MemberTimers
  extends Partial<Pick<BgpDomain, 'bfd' | 'holdTimeMs' | 'keepaliveMs' | 'restartTimeMs'>>,
    Partial<Pick<OspfDomain, 'helloIntervalMs' | 'deadIntervalMs'>> {
  /** What only its peers' files set up. That is a promise of the cluster, so it gets their limit. */
  readonly lacks?: readonly ('BFD' | 'BGP timers')[];
}

/** Returns a domain with the timers of one of its directors. */
export function withMemberTimers<D extends RoutingDomain>(domain: D, director: string): D {
  if (!domain.memberTimers) return domain;
  const { lacks: _, ...timers } = domain.memberTimers[director] ?? {};
  return { ...domain, ...timers };
}

/** Lists the directors that have BFD sessions. */
export function listBfdMembers({ bfd, members, memberTimers }: RoutingDomain): readonly string[] {
  return bfd ? members.filter((name) => !memberTimers?.[name]?.lacks?.includes('BFD')) : [];
}

export interface OspfTimers {
  /**
   * Set for a protocol that also finds its neighbours by hellos, and that routers speak with `program` instead of FRR:
   * OSPFv3 for IPv4 (RFC 5838), or Babel (RFC 8966), which has no areas and uses one director at a time.
   */
  readonly dialect?: 'ospf3' | 'babel' | undefined;
  readonly bfd?: Bfd;
  /** The segments with more than two OSPF speakers, which elect a designated router (RFC 2328 §7.3). */
  readonly multiAccessSegments: readonly string[];
  /** The OSPF HelloInterval and RouterDeadInterval. */
  readonly helloIntervalMs: number;
  readonly deadIntervalMs: number;
  /** The RxmtInterval of a user's file. */
  readonly retransmitIntervalMs?: number;
  /** Minimum time between updates of the same LSA (RFC 2328, MinLSInterval). */
  readonly throttleMs: number;
}

/** Directors that announce the same VIPs by OSPF. */
export interface OspfDomain extends DomainBase, OspfTimers {
  readonly area: string;
  readonly areaType?: 'stub' | 'nssa' | undefined;
  readonly authentication?: OspfAuthentication | undefined;
  /** Set if the links have the network type point-to-multipoint (RFC 2328 §2.1.1). */
  readonly isMultipoint?: boolean | undefined;
  /** Set if hellos go to each neighbour's address instead of a multicast group (RFC 2328 §9.5.1). */
  readonly isNonBroadcast?: boolean | undefined;
  /** The settings of a generated router on each segment, if the files differ. */
  readonly linkSettings?: Readonly<Record<string, OspfLinkSettings>>;
}

/** What the two ends of a link must agree on (RFC 2328 §10.5). */
type OspfLinkSettings = Pick<
  OspfDomain,
  'area' | 'areaType' | 'authentication' | 'isMultipoint' | 'isNonBroadcast' | 'helloIntervalMs' | 'deadIntervalMs'
>;

/** A simple password, or with `keyId` an MD5 key (RFC 2328 appendix D). */
export interface OspfAuthentication {
  readonly password: string;
  readonly keyId?: number | undefined;
  /** Set if the key is for another algorithm than MD5 (RFC 5709). */
  readonly algorithm?: 'hmac-sha-256';
}

/** BFD settings (RFC 5880): the transmit interval, and how many consecutive missed packets bring the session down. */
export interface Bfd {
  readonly intervalMs: number;
  readonly multiplier: number;
}

export interface BgpTimers {
  readonly bfd?: Bfd;
  /** Set if a session must first learn its peer's address from a router advertisement. */
  readonly isUnnumbered?: boolean;
  /** The BGP keepalive interval and hold time. */
  readonly keepaliveMs: number;
  readonly holdTimeMs: number;
  /** The longest ConnectRetryTime and MinRouteAdvertisementIntervalTimer in the users' files. */
  readonly connectRetryMs?: number;
  readonly advertisementIntervalMs?: number;
  /** How long a daemon with a user's file waits after it has started, before it opens sessions. */
  readonly startDelayMs?: number;
  /** The longest time for which it refuses a session after an error, such as an expired hold time. */
  readonly errorWaitMs?: number;
  /** That time after the first error. */
  readonly firstErrorWaitMs?: number;
  /** With graceful restart, how long routers keep a director's routes after its session has ended (RFC 4724 §4.2). */
  readonly restartTimeMs?: number;
}

export type SessionTimers = BgpTimers | OspfTimers;

/** Directors that announce the same VIPs by BGP (RFC 4271). */
export interface BgpDomain extends DomainBase, BgpTimers {
  /** AS numbers of the directors (`as`) and the routers (`peer`). */
  readonly as: number;
  readonly peer: number;
  /** The AS numbers that the routers' files expect of directors without a file. */
  readonly memberAs?: Readonly<Record<string, number>>;
  /** The sessions that the directors' own files ask for. Other directors have one with each router on each link. */
  readonly sessions?: readonly BgpSession[];
}

/** A BGP session as a director's file describes it. A generated router gets the matching settings. */
export interface BgpSession {
  readonly director: string;
  readonly router: string;
  /** The addresses and AS numbers of the two ends. */
  readonly directorAddress: string;
  readonly routerAddress: string;
  readonly directorAs: number;
  readonly routerAs: number;
  /** The director's address on the link, if `directorAddress` is a loopback address behind it. */
  readonly via?: string;
  /** The router's interface, if the session is unnumbered. Both addresses are then link-local. */
  readonly routerDevice?: string;
  /** The director's interface, if its file names the router's link-local address. The lab then assigns both addresses. */
  readonly directorDevice?: string;
  /** The TCP port on which the director listens, unless that is 179. */
  readonly directorPort?: number;
  /** Set if the director only accepts sessions from a range of addresses, and so has no BFD session before one. */
  readonly isDynamic?: true;
  readonly isMultihop?: boolean;
  /** The identifier of the confederation (RFC 5065), if both ends are members of it. */
  readonly confederation?: number;
  /** The key of the TCP MD5 option (RFC 2385). */
  readonly password?: string;
  /** The most hops that TTL security permits (RFC 5082). */
  readonly ttlSecurityHops?: number;
}

/**
 * The address that a router takes as the next hop to a director whose session has a `directorDevice`. FRR 10.3 calls
 * a next hop inaccessible if it is the link-local address by which a neighbour is named (bgp_find_or_add_nexthop).
 */
export const LINK_LOCAL_NEXT_HOP = 'fe80::1ab:1';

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

export function isBabel(domain: RoutingDomain): boolean {
  return isOspf(domain) && domain.dialect === 'babel';
}

export function hasDialect(domain: RoutingDomain): boolean {
  return isOspf(domain) && domain.dialect !== undefined;
}

/** Lists the domains whose protocol a router speaks with the directors' program. */
export function listDialectDomains(domains: readonly OspfDomain[], router: string): readonly OspfDomain[] {
  return domains.filter((domain) => hasDialect(domain) && domain.routers.includes(router));
}

/** Returns the directors that the routers must use, if one is `without` its routes. */
export function listNextHops({ members, standbyRanks = {} }: DomainBase, without?: string): readonly string[] {
  const candidates = members.filter((name) => name !== without);
  const getRank = (name: string) => standbyRanks[name] ?? 0;
  return candidates.filter((name) => candidates.every((other) => getRank(name) <= getRank(other)));
}

/** Returns the directors that announce the VIPs, but must get no traffic. */
export function listStandbys(domain: RoutingDomain): readonly string[] {
  return domain.members.filter((name) => !listNextHops(domain).includes(name));
}

/** The daemons of FRR that speak routing protocols. */
export const ROUTING_DAEMONS = ['ospfd', 'ospf6d', 'bgpd'] as const;
export type RoutingDaemon = (typeof ROUTING_DAEMONS)[number];

/** Returns the daemon that speaks a domain's protocol. */
export function getRoutingDaemon(domain: BgpDomain | OspfDomain): RoutingDaemon {
  if (isBgp(domain)) return 'bgpd';
  return domain.family === 6 ? 'ospf6d' : 'ospfd';
}

/** The OSPF default of five seconds, capped at the hello interval. */
export function ospfRetransmitIntervalMs(domain: OspfTimers): number {
  return domain.retransmitIntervalMs ?? Math.min(5000, domain.helloIntervalMs);
}

/** Returns whether a domain's `throttleMs` leaves OSPF its MinLSInterval of five seconds (RFC 2328 appendix B). */
export function keepsDefaultOspfTimers(throttleMs: number): boolean {
  return throttleMs >= 5000;
}

/** The ConnectRetryTimer of a BGP session, unless the domain has a `connectRetryMs`. */
export const BGP_CONNECT_RETRY_SECONDS = 1;

/** An FRR configuration line that announces VIPs, with its enclosing blocks, outermost first. */
export interface VipAnnouncement {
  readonly parentBlocks: readonly string[];
  readonly line: string;
  /** Commands that make the director the least preferred next hop for these VIPs. */
  readonly drainCommands: readonly string[];
  /** Commands that restore its normal preference. */
  readonly restoreCommands: readonly string[];
}
