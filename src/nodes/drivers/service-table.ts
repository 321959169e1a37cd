/** A director's virtual server table, in a driver-independent form. */
export interface ServiceTable {
  readonly services: readonly TableService[];
  /** The director that the table was read from. */
  readonly director?: string;
  /** Present only if requested. */
  readonly timeouts?: TableTimeouts;
}

/** Connection timeouts in seconds: established TCP, TCP after a FIN, and UDP. */
export interface TableTimeouts {
  readonly tcp: number;
  readonly fin: number;
  readonly udp: number;
}

export interface TableService {
  /** tcp, udp, sctp, fwm (firewall mark) or match (DPVS match expression). */
  readonly protocol: string;
  /** The VIP, firewall mark or match expression. */
  readonly address: string;
  readonly port: number;
  /** Set only for firewall marks. */
  readonly family?: 4 | 6;
  readonly scheduler: string;
  /** Seconds; absent if the service is not persistent. */
  readonly persistence?: number;
  /** Prefix length by which persistence groups clients. Absent if each address is tracked separately. */
  readonly mask?: number;
  /** Any other flags that the admin tool prints, such as `(sh-port)`, `ops` or `pe sip`. */
  readonly flags: readonly string[];
  readonly realServers: readonly TableRealServer[];
}

export interface TableRealServer {
  readonly address: string;
  /** Set if the real server is the director itself and is listed under this loopback address instead of `address`. */
  readonly loopback?: string;
  readonly port: number;
  /** The forwarding method as the admin tool prints it, such as Masq, Route, Tunnel or FullNat. */
  readonly forward: string;
  readonly weight: number;
  readonly activeConnections: number;
  readonly inactiveConnections: number;
  /**
   * Connection thresholds: the server gets no new connections from `upper` until it falls to `lower`. 0 means no limit.
   * Present only if requested.
   */
  readonly upper?: number;
  readonly lower?: number;
  /** The kind of tunnel, `n/a` if there is none; only if requested. */
  readonly tunnel?: string;
  /** Totals since the server was added; only if requested. */
  readonly stats?: TrafficCounters;
  /** Per-second rates, averaged over the last few seconds; only if requested. */
  readonly rate?: TrafficCounters;
}

/** A connection entry, or a persistence template if the client port is 0. */
export interface TableConnection {
  readonly client: string;
  readonly clientPort: number;
  /** The service's address and port. */
  readonly address: string;
  readonly port: number;
}

/** An address on a node's interface, in CIDR notation (`192.168.100.254/32`). */
export interface AssignedAddress {
  readonly interface: string;
  readonly address: string;
}

/** Connections, packets and bytes: in total, or per second. */
export interface TrafficCounters {
  readonly connections: number;
  readonly inPackets: number;
  readonly outPackets: number;
  readonly inBytes: number;
  readonly outBytes: number;
}
