// Follows one request through a capture, from node to node.

import type { Lab } from '../../core/model/lab.ts';
import { getNodeMacs, getVirtualMacs } from '../../core/model/lookup.ts';
import type { Packet, SctpPacket, TcpPacket, UdpPacket } from '../../core/net/packet.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { findAdvertSenders } from './vrrp-sender.ts';

/** A frame that opens or refuses a connection, or a datagram. */
export type RequestFrame = TcpPacket | UdpPacket | SctpPacket;

/** A frame of a request or its reply. `from` and `to` are node names, or MAC addresses that belong to no node. */
export interface RequestHop {
  readonly frame: RequestFrame;
  readonly from: string;
  readonly to: string;
  readonly isReply: boolean;
}

/** How long a request is followed: until just before TCP retransmits it (RFC 6298). */
export const TRACE_WINDOW_US = 900_000;
/** How long a packet may be in flight. */
const MAX_TRANSIT_US = 100_000;

export function isRequestFrame(p: Packet): p is RequestFrame {
  return p.kind === 'tcp' ? p.syn || p.rst : p.kind === 'udp' || p.kind === 'sctp';
}

/**
 * Chains the frames that carry a request and its reply, across address translation and tunnels. For TCP these are the SYN
 * and the SYN-ACK. The chain ends before a reset or an abort. The capture also has frames that a link then dropped, so the
 * last hop's `to` may never have received it.
 * @param frames Packets of all segments in time order. Earlier VRRP adverts tell who has a virtual MAC address.
 * @param request The client's first frame, an element of `frames`.
 */
export function traceRequest(lab: Lab, frames: readonly Packet[], request: RequestFrame): RequestHop[] {
  const clientPorts = new Set([request.srcPort]);
  const hops: RequestHop[] = [];
  for (const frame of frames.slice(frames.indexOf(request))) {
    if (frame.timeUs > request.timeUs + TRACE_WINDOW_US) break;
    if (!isRequestFrame(frame) || frame.kind !== request.kind) continue;
    // An SCTP request is part of the handshake, so only DATA shows that it got a response. INIT ACK does not.
    if (hasChunk(request, 'data') && hasChunk(frame, 'other')) continue;
    const previous = hops.at(-1);
    if (previous && isTranslation(lab, previous, frame)) clientPorts.add(frame.srcPort);
    const isReply = clientPorts.has(frame.dstPort);
    if (!isReply && !clientPorts.has(frame.srcPort)) continue;
    if (frame.kind === 'tcp' ? frame.rst : hasChunk(frame, 'abort')) break;
    const from = findMacOwner(lab, frames, frame.srcMac, frame.timeUs);
    const to = findMacOwner(lab, frames, frame.dstMac, frame.timeUs);
    const isRepeat = hops.some((hop) => hop.from === from && hop.isReply === isReply);
    if (!isRepeat && from === (previous?.to ?? from)) hops.push({ frame, from, to, isReply });
  }
  return hops;
}

function hasChunk(frame: RequestFrame, chunk: SctpPacket['chunk']): boolean {
  return frame.kind === 'sctp' && frame.chunk === chunk;
}

/** Returns whether a frame continues a request with another source port. */
function isTranslation(lab: Lab, { frame: received, to, isReply }: RequestHop, frame: RequestFrame): boolean {
  if (isReply) return false;
  if (frame.kind === 'tcp' && received.kind === 'tcp' && frame.seq === received.seq) return true;
  // DPVS also changes the sequence number, and a datagram has none. That leaves only the order of the frames.
  const director = lab.nodes.find(({ name, kind }) => name === to && kind === 'director');
  if (!director || (frame.kind === 'tcp' && !getDriver(director).ports)) return false;
  const sources = [...director.lips.map((lip) => lip.address), ...lab.snat.map((rule) => rule.to)];
  return sources.includes(frame.src) && frame.timeUs < received.timeUs + MAX_TRANSIT_US;
}

/** A virtual MAC belongs to the director that sent the latest advert, or else to the first member of the instance. */
function findMacOwner(lab: Lab, frames: readonly Packet[], mac: string, timeUs: number): string {
  const node = lab.nodes.find((n) => getNodeMacs(n).includes(mac));
  const vrrp = lab.vrrp.find((instance) => getVirtualMacs(instance).includes(mac));
  if (node || !vrrp) return node?.name ?? mac;
  const earlier = frames.filter((p) => p.timeUs <= timeUs);
  return findAdvertSenders(lab, vrrp, earlier)[0]?.node.name ?? vrrp.members[0]?.node ?? mac;
}
