/** Fields common to all captured frames. */
export interface PacketBase {
  /** Wall-clock time in microseconds. */
  readonly timeUs: number;
  /** The segment on which it was captured. */
  readonly segment: string;
  /** Its position in the segment's pcap file, counted from 1 as in Wireshark. */
  readonly frameNumber?: number;
  readonly srcMac: string;
  readonly dstMac: string;
  /** 802.1Q VLAN, if the frame had a tag. */
  readonly vlan?: number;
}

/** Encapsulation types: IP-in-IP, GRE and Generic UDP Encapsulation. */
export const TUNNEL_KINDS = ['ipip', 'gre', 'gue'] as const;
export type TunnelKind = (typeof TUNNEL_KINDS)[number];
/** The port of Generic UDP Encapsulation (IANA). */
export const GUE_PORT = 6080;

/** The outer header of a tunnelled packet. */
export interface OuterHeader {
  readonly kind: TunnelKind;
  /** Whether the tunnel header has a payload checksum. */
  readonly checksum?: true;
  readonly src: string;
  readonly dst: string;
  readonly ttl: number;
  /** Length of the outer packet in bytes, including its header. */
  readonly length: number;
}

/** An IP packet; inside a tunnel, the inner header. */
export interface IpPacket extends PacketBase {
  readonly src: string;
  readonly dst: string;
  readonly ttl: number;
  /** Length in bytes, including the IP header. */
  readonly length: number;
  readonly outer?: OuterHeader;
}

interface ArpPacket extends PacketBase {
  readonly kind: 'arp';
  readonly op: 'request' | 'reply';
  readonly senderMac: string;
  readonly sender: string;
  readonly target: string;
}

/** An IPv6 neighbour solicitation or advertisement for `target` (RFC 4861). */
interface NeighbourPacket extends PacketBase {
  readonly kind: 'neighbour';
  readonly op: 'solicitation' | 'advertisement';
  readonly target: string;
}

/** The original client address and port, which a Full-NAT director passes to the real server. */
export interface ClientAddress {
  readonly address: string;
  readonly port: number;
}

export interface Ports {
  readonly srcPort: number;
  readonly dstPort: number;
}

export interface TcpPacket extends IpPacket, Ports {
  readonly kind: 'tcp';
  readonly seq: number;
  /** The Identification field of IPv4 (RFC 791). Linux increments it for each packet of a connection. */
  readonly ipId?: number;
  /** The acknowledgement number, if the ACK flag is set. */
  readonly ackSeq?: number;
  /** What the first SACK block reports: data beyond a gap (RFC 2018), or data that arrived twice (RFC 2883). */
  readonly sack?: 'gap' | 'duplicate';
  /** The sequence numbers of that block. `end` is the first one after it. */
  readonly sackBlock?: { readonly start: number; readonly end: number };
  readonly syn: boolean;
  readonly ack: boolean;
  readonly rst: boolean;
  readonly fin: boolean;
  /** The advertised window, if the SYN flag is set. */
  readonly window?: number;
  /** The content of the TOA option, if present. */
  readonly toa?: ClientAddress;
  readonly payload: Buffer;
}

export interface UdpPacket extends IpPacket, Ports {
  readonly kind: 'udp';
  /** The content of the UOA IP option, if present. */
  readonly uoa?: ClientAddress;
  /** The content of the UOA header, if the datagram came in IP protocol 248. */
  readonly opp?: ClientAddress;
  readonly payload: Buffer;
}

/** An SCTP packet (RFC 9260). */
export interface SctpPacket extends IpPacket, Ports {
  readonly kind: 'sctp';
  /** The type of the first DATA, INIT or ABORT chunk, or `other` if the packet has none. */
  readonly chunk: 'data' | 'init' | 'abort' | 'other';
  /** The transmission sequence number of that chunk, if it is DATA. */
  readonly tsn?: number;
  /** Everything after the common header. NAT does not change it. */
  readonly payload: Buffer;
}

export interface IcmpPacket extends IpPacket {
  readonly kind: 'icmp';
  readonly family: 4 | 6;
  readonly type: number;
  readonly code: number;
  /** The next-hop MTU in a "fragmentation needed" or "packet too big" message. */
  readonly mtu?: number;
  /** For an ICMP error, the packet that caused it (RFC 792, RFC 4443). */
  readonly quotedPacket?: QuotedPacket;
}

/** The headers of the packet quoted in an ICMP error. */
export interface QuotedPacket extends Ports {
  readonly src: string;
  readonly dst: string;
  /** Total length of the original packet in bytes. */
  readonly length: number;
}

/** A VRRP advert (RFC 3768, RFC 5798). */
export interface VrrpPacket extends IpPacket {
  readonly kind: 'vrrp';
  readonly version: number;
  readonly id: number;
  /** 0 if the master resigns. */
  readonly priority: number;
  /** The advert interval declared by the sender. */
  readonly intervalMs: number;
  readonly addresses: readonly string[];
}

/** A server's confirmation that it received a one-way datagram (images/node/src/udp-server/udp-server.c, -w). */
interface ReceiptPacket extends PacketBase {
  readonly kind: 'receipt';
  /** The payload of the datagram. */
  readonly payload: Buffer;
}

interface OtherPacket extends PacketBase {
  readonly kind: 'other';
}

export type Packet =
  | ArpPacket
  | NeighbourPacket
  | TcpPacket
  | UdpPacket
  | SctpPacket
  | IcmpPacket
  | VrrpPacket
  | ReceiptPacket
  | OtherPacket;
