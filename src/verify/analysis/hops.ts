// Follows connections through a capture, from node to node. The checks, the diagnosis and the report all read these hops.

import { listSharedEndpoints } from '../../cluster/server-pools.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAdvertFamily,
  getNodeAddresses,
  getNodeMacs,
  getVirtualMacs,
  toChangedMac,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { listSnatSources } from '../../core/model/snat.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { Packet, SctpPacket, TcpPacket, UdpPacket } from '../../core/net/packet.ts';
import { memoize } from '../../core/util/memoize.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { packetHistoryUs, type Recording } from '../recording/recording.ts';
import { findAdvertSenders } from './vrrp-sender.ts';

export type TransportPacket = TcpPacket | UdpPacket | SctpPacket;

/** A lab and its captured packets. */
export type Capture = Pick<Recording, 'lab' | 'packets'>;

/**
 * A frame between two nodes. `from` and `to` are node names, or MAC addresses that belong to no node. The capture also
 * has frames that a link then dropped, so `to` may never have received it.
 */
export interface Hop<P extends Packet = TransportPacket> {
  readonly frame: P;
  readonly from: string;
  readonly to: string;
}

/** A hop of a connection or a UDP flow, in either direction. */
export interface ConnectionHop extends Hop {
  /** Identifies the connection: the frame that opened it, or this hop's own frame if that was not captured. */
  readonly origin: TransportPacket;
  readonly isReply: boolean;
}

/** How long a request is followed: until just before TCP retransmits it (RFC 6298). */
export const TRACE_WINDOW_US = 900_000;
/** How long a packet may be in flight. */
export const MAX_TRANSIT_US = 100_000;

/** Returns the names of the nodes by `MAC`, and of the pooled servers by `MAC ADDRESS` and by `MAC VIP PORT`. */
const getOwners = memoize((lab: Lab): ReadonlyMap<string, string> => {
  const listServerKeys = (server: LabNode) => [
    ...getNodeAddresses(server),
    ...listSharedEndpoints(lab, server).map(({ vip, port }) => `${vip} ${port}`),
  ];
  const listEntries = (node: LabNode, mac: string): [string, string][] => [
    [mac, node.name],
    ...(node.pooledServers ?? []).flatMap((server) =>
      listServerKeys(server).map((key): [string, string] => [`${mac} ${key}`, server.name]),
    ),
  ];
  const listMacs = (node: LabNode) => getNodeMacs(node).flatMap((mac) => [mac, toChangedMac(mac)]);
  return new Map(lab.nodes.flatMap((node) => listMacs(node).flatMap((mac) => listEntries(node, mac))));
});

/**
 * Attributes frames to nodes by MAC address, and to the servers of a pool by their endpoint too. A virtual MAC belongs to
 * whoever was master at its first frame.
 */
export function toHops<P extends Packet>(capture: Capture, frames: readonly P[]): Hop<P>[] {
  const owners = getOwners(capture.lab);
  const hasPool = capture.lab.nodes.some(({ pooledServers }) => pooledServers);
  const others = new Map<string, string>();
  const findPooledServer = (frame: Packet, mac: string, side: 'src' | 'dst') => {
    if (!hasPool || !('src' in frame)) return undefined;
    const port = 'srcPort' in frame ? frame[`${side}Port`] : undefined;
    return owners.get(`${mac} ${frame[side]}`) ?? owners.get(`${mac} ${frame[side]} ${port}`);
  };
  const findOwner = (frame: Packet, mac: string, side: 'src' | 'dst') =>
    findPooledServer(frame, mac, side) ?? owners.get(mac) ?? findOtherOwner(frame, mac);
  const findOtherOwner = (frame: Packet, mac: string) => {
    const key = `${mac} ${frame.segment}`;
    if (!others.has(key)) others.set(key, findMaster(capture, frame, mac) ?? mac);
    return others.get(key) ?? mac;
  };
  return frames.map((frame) => ({
    frame,
    from: findOwner(frame, frame.srcMac, 'src'),
    to: findOwner(frame, frame.dstMac, 'dst'),
  }));
}

/** Returns the sender of the latest advert of a virtual MAC's instance, or else the instance's first member. */
function findMaster(capture: Capture, { segment, timeUs }: Packet, mac: string): string | undefined {
  const { lab } = capture;
  // Instances on different segments, or of different address families, can have the same ID.
  const countMatches = (vrrp: VrrpInstance) =>
    Number(vrrp.segment === segment) + Number(getVirtualMacs(vrrp)[getAdvertFamily(vrrp) === 4 ? 0 : 1] === mac);
  const [vrrp] = lab.vrrp
    .filter((instance) => getVirtualMacs(instance).includes(mac))
    .sort((a, b) => countMatches(b) - countMatches(a));
  if (!vrrp) return undefined;
  const adverts = capture.packets({ startUs: timeUs - packetHistoryUs(lab), endUs: timeUs }, 'control');
  return findAdvertSenders(lab, vrrp, adverts)[0]?.node.name ?? vrrp.members[0]?.node;
}

/**
 * Assigns every frame to its connection, across address translation and tunnels but not across a proxy.
 * @param frames Frames of one protocol, in time order.
 * @param ports The destination ports of the connections to follow.
 */
export function traceConnections(
  capture: Capture,
  frames: readonly TransportPacket[],
  ports: readonly number[],
): ConnectionHop[] {
  // The connection of each client endpoint, before and after its translations.
  const origins = new Map<string, TransportPacket>();
  // The requests that each node has received and not forwarded.
  const waiting = new Map(capture.lab.nodes.map(({ name }): [string, ConnectionHop[]] => [name, []]));
  return toHops(capture, frames).map((hop) => {
    const { frame, from, to } = hop;
    const source = `${frame.src} ${frame.srcPort}`;
    const known = origins.get(source);
    const answered = known ? undefined : origins.get(`${frame.dst} ${frame.dstPort}`);
    // Object spread would take most of the time here.
    if (answered) return { frame, from, to, origin: answered, isReply: true };
    // An SCTP request is a DATA chunk, which is followed without its handshake.
    const isFirst = opensFlow(frame) || (!known && hasChunk(frame, 'data'));
    if (!isFirst) return { frame, from, to, origin: known ?? frame, isReply: false };
    const received = takeReceivedRequest(capture.lab, waiting.get(from) ?? [], hop);
    const origin = received?.origin ?? (known && !reusesPort(known, frame) ? known : frame);
    const request = { frame, from, to, origin, isReply: false };
    if (received || ports.includes(frame.dstPort)) {
      origins.set(source, origin);
      waiting.get(to)?.push(request);
    }
    return request;
  });
}

/** Returns whether a client opens a new connection from the port of an earlier one. */
function reusesPort(origin: TransportPacket, frame: TransportPacket): boolean {
  return frame.kind !== 'udp' && frame.srcMac === origin.srcMac && getFlowKey(frame) !== getFlowKey(origin);
}

/** Finds the request that a node forwards in a hop, and removes it from those that the node has received. */
function takeReceivedRequest(lab: Lab, received: ConnectionHop[], { frame, from }: Hop): ConnectionHop | undefined {
  const director = lab.nodes.find(({ name, driver }) => name === from && driver);
  // DPVS also changes the sequence number, which leaves only the order of the frames.
  const isRewritten =
    director &&
    getDriver(director).ports &&
    (director.lips.some(({ address }) => address === frame.src) ||
      lab.snat.flatMap(listSnatSources).includes(frame.src));
  const request =
    received.findLast((hop) => hop.frame.src === frame.src && hop.frame.srcPort === frame.srcPort) ??
    received.findLast((hop) => getFlowKey(hop.frame) === getFlowKey(frame)) ??
    received.find((hop) => isRewritten && frame.timeUs < hop.frame.timeUs + MAX_TRANSIT_US);
  if (request) received.splice(received.indexOf(request), 1);
  return request;
}

/**
 * Returns the path of one request and its reply, which for TCP are the SYN and the SYN-ACK. It ends before a reset or an
 * abort, and at the first node that the request or the reply visits twice.
 * @param request The client's first frame.
 */
export function traceRequest(capture: Capture, request: TransportPacket): ConnectionHop[] {
  const frames = capture
    .packets({ startUs: request.timeUs, endUs: request.timeUs + TRACE_WINDOW_US })
    .filter(isRequestFrame)
    .filter((frame) => frame.kind === request.kind && !(hasChunk(request, 'data') && isSctpControl(frame)));
  const path: ConnectionHop[] = [];
  for (const hop of traceConnections(capture, frames.slice(frames.indexOf(request)), [request.dstPort])) {
    if (hop.origin !== request) continue;
    if (isRefusal(hop.frame)) break;
    const isRepeat = path.some(({ from, isReply }) => from === hop.from && isReply === hop.isReply);
    if (!isRepeat && hop.from === (path.at(-1)?.to ?? hop.from)) path.push(hop);
  }
  return path;
}

/** Returns whether a packet opens a connection, or is a datagram. */
export function opensFlow(p: TransportPacket): boolean {
  return p.kind === 'tcp' ? p.syn && !p.ack : p.kind === 'udp' || p.chunk === 'init';
}

/** Returns what identifies the packet that opens a flow across NAT: its TCP sequence number, or else its payload. */
export function getFlowKey(p: Extract<Packet, { payload: Buffer }>): string {
  // A receipt has only the start of a full-size datagram.
  return p.kind === 'tcp' ? String(p.seq) : p.payload.toString('base64', 0, 256);
}

/** Returns whether a packet is a TCP handshake or reset, a datagram or an SCTP packet. */
export function isRequestFrame(p: Packet): p is TransportPacket {
  return p.kind === 'tcp' ? p.syn || p.rst : p.kind === 'udp' || p.kind === 'sctp';
}

export function isRefusal(p: TransportPacket): boolean {
  return p.kind === 'tcp' ? p.rst : hasChunk(p, 'abort');
}

/** An SCTP request is part of the handshake, so only DATA shows that it got a response. INIT ACK does not. */
export function isSctpControl(p: TransportPacket): boolean {
  return hasChunk(p, 'other');
}

function hasChunk(p: TransportPacket, chunk: SctpPacket['chunk']): boolean {
  return p.kind === 'sctp' && p.chunk === chunk;
}
