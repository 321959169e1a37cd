/** Directors to which routers send the connections for the same VIPs. */
export interface DomainBase {
  readonly name: string;
  /** The family of its VIPs: OSPF version 2 announces IPv4, OSPFv3 IPv6. */
  readonly family: 4 | 6;
  /** The segments between directors and routers. */
  readonly segments: readonly string[];
  readonly bfd?: Bfd;
  /** The directors that serve the VIPs, and the routers that have routes to them. */
  readonly members: readonly string[];
  readonly routers: readonly string[];
  readonly services: readonly string[];
  /** The standby directors, ranked from 1; the others have rank 0. Routers use the members of the lowest rank (ECMP). */
  readonly standbyRanks?: Readonly<Record<string, number>>;
}

/** Directors that announce the same VIPs by OSPF. */
export interface OspfDomain extends DomainBase {
  /** The segments with more than two OSPF speakers, which elect a designated router (RFC 2328 §7.3). */
  readonly multiAccessSegments: readonly string[];
  readonly area: string;
  /** The OSPF HelloInterval and RouterDeadInterval. */
  readonly helloIntervalMs: number;
  readonly deadIntervalMs: number;
  /** The RxmtInterval of a user's frr.conf. */
  readonly retransmitIntervalMs?: number;
  /** Minimum time between updates of the same LSA (RFC 2328, MinLSInterval). */
  readonly throttleMs: number;
}

/** BFD settings (RFC 5880): the transmit interval, and how many consecutive missed packets bring the session down. */
export interface Bfd {
  readonly intervalMs: number;
  readonly multiplier: number;
}
