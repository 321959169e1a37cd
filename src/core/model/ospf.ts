/** Directors that all announce the same VIPs to routers, which distribute connections among them (OSPF with ECMP). */
export interface OspfDomain {
  readonly name: string;
  /** The family of its VIPs: OSPF version 2 announces IPv4, OSPFv3 IPv6. */
  readonly family: 4 | 6;
  /** The segments that run OSPF, between directors and routers. */
  readonly segments: readonly string[];
  /** The segments with more than two OSPF speakers, which elect a designated router (RFC 2328 §7.3). */
  readonly multiAccessSegments: readonly string[];
  readonly area: string;
  /** The OSPF HelloInterval and RouterDeadInterval. */
  readonly helloIntervalMs: number;
  readonly deadIntervalMs: number;
  readonly bfd?: Bfd;
  /** Minimum time between updates of the same LSA (RFC 2328, MinLSInterval). */
  readonly throttleMs: number;
  /** The directors that announce the VIPs, and the routers that learn them. */
  readonly members: readonly string[];
  readonly routers: readonly string[];
  readonly services: readonly string[];
}

/** BFD settings (RFC 5880): the transmit interval, and how many consecutive missed packets bring the session down. */
export interface Bfd {
  readonly intervalMs: number;
  readonly multiplier: number;
}
