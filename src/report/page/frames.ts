import { join } from 'node:path';
import { InputError } from '../../core/errors/input-error.ts';
import type { FrameRef } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { describeMacOwner } from '../../core/model/lookup.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { Packet } from '../../core/net/packet.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import type { Frame } from '../../core/net/pcap.ts';
import { statEntry } from '../../core/util/safe-read.ts';
import { isRequestFrame } from '../../verify/analysis/hops.ts';
import { readReportFrames } from '../../verify/recording/saved-run.ts';
import { getPcapFileName } from '../../verify/results/evidence.ts';
import type { FrameViewModel } from './data.ts';

/** The largest IP packet, with its Ethernet header and two VLAN tags. */
const MAX_FRAME_BYTES = 65_535 + 22;

/** Returns the file name for a capture that was reduced to the frames that checks refer to. */
export function toExcerptName(captureName: string): string {
  return captureName.replace(/\.pcap$/, '.excerpt.pcap');
}

/** Identifies a frame by segment and timestamp. */
function getFrameKey({ segment, timeUs }: Pick<FrameRef, 'segment' | 'timeUs'>): string {
  return `${segment} ${timeUs}`;
}

/** Reads a report's captures. A corrupt capture is read up to the first error. */
export function readCaptures(folder: string, lab: Lab, allRefs: readonly FrameRef[]) {
  const wantedTimesUs = new Set(allRefs.map(({ timeUs }) => timeUs));
  const referenced = new Map<string, Packet>();
  const signalling: Packet[] = [];
  for (const { name: segment } of lab.segments)
    for (const frame of readFrames(folder, segment)) {
      const isWanted = wantedTimesUs.has(frame.timeUs);
      if (!isWanted && isPlainTcpData(frame.bytes)) continue;
      // A view would keep the whole capture in memory. Zeros in place of a payload that was cut give it its true length.
      const bytes = Buffer.concat([frame.bytes], Math.min(frame.originalLength ?? frame.bytes.length, MAX_FRAME_BYTES));
      const packet = parsePacket({ ...frame, bytes }, segment);
      if (isWanted && !referenced.has(getFrameKey(packet))) referenced.set(getFrameKey(packet), packet);
      if (packet.kind === 'tcp' ? isRequestFrame(packet) : packet.kind !== 'other') signalling.push(packet);
    }
  return {
    /** All packets in time order, except the TCP segments that neither open nor reset a connection. */
    signalling: signalling.sort((a, b) => a.timeUs - b.timeUs),
    /** Decodes some of `allRefs`, skipping any that were not captured. */
    decode(refs: readonly FrameRef[]): readonly FrameViewModel[] {
      const originUs = refs.find((ref) => referenced.has(getFrameKey(ref)))?.timeUs ?? 0;
      return refs.flatMap((ref) => {
        const packet = referenced.get(getFrameKey(ref));
        return packet ? toFramePage(lab, packet, { originUs, isUnexpected: ref.unexpected === true }) : [];
      });
    },
  };
}

/** Rules out most of a capture without decoding it: TCP without SYN or RST, in IPv4 without options. */
function isPlainTcpData(bytes: Buffer): boolean {
  const isTcp = bytes.length >= 54 && bytes.readUInt16BE(12) === 0x0800 && bytes[14] === 0x45 && bytes[23] === 6;
  return isTcp && (bytes.readUInt8(47) & 0x06) === 0;
}

/** Yields the frames of a segment's capture, or else of its excerpt, up to the first error. */
function* readFrames(folder: string, segment: string): Generator<Frame> {
  const name = getPcapFileName(segment);
  const isComplete = [name, `${name}.gz`].some((file) => statEntry(join(folder, file)));
  try {
    yield* readReportFrames(folder, isComplete ? name : toExcerptName(name));
  } catch (error) {
    // The page is still useful without the rest of a damaged capture.
    if (error instanceof InputError) throw error;
  }
}

/**
 * Formats a packet for display, with node names for MAC addresses and a time relative to `originUs`. Set `isUnexpected`
 * if the packet caused a check to fail.
 */
export function toFramePage(
  lab: Pick<Lab, 'nodes' | 'vrrp'>,
  packet: Packet,
  { originUs, isUnexpected = false }: { readonly originUs: number; readonly isUnexpected?: boolean },
): FrameViewModel {
  const [protocol, info, client] = describePacket(packet);
  const outer = 'outer' in packet && packet.outer;
  return {
    offsetMs: (packet.timeUs - originUs) / 1000,
    segment: packet.segment,
    from: describeMacOwner(lab, packet.srcMac),
    to: isMulticastMac(packet.dstMac) ? 'all' : describeMacOwner(lab, packet.dstMac),
    fromMac: packet.srcMac,
    toMac: packet.dstMac,
    ...formatAddresses(packet),
    protocol: packet.vlan === undefined ? protocol : `VLAN ${packet.vlan} ${protocol}`,
    info,
    ...(outer && { outer: `${outer.kind.toUpperCase()} ${outer.src} → ${outer.dst}` }),
    ...(client && { client }),
    isUnexpected,
  };
}

/** Tests the group bit, the lowest bit of the first octet. */
function isMulticastMac(mac: string): boolean {
  return Number.parseInt(mac.slice(0, 2), 16) % 2 === 1;
}

function formatAddresses(packet: Packet): Pick<FrameViewModel, 'src' | 'dst'> {
  if ('srcPort' in packet)
    return { src: formatEndpoint(packet.src, packet.srcPort), dst: formatEndpoint(packet.dst, packet.dstPort) };
  if ('src' in packet) return { src: packet.src, dst: packet.dst };
  return { src: packet.kind === 'arp' ? packet.sender : '', dst: 'target' in packet ? packet.target : '' };
}

function describePacket(packet: Packet): [protocol: string, info: string, client?: string | undefined] {
  switch (packet.kind) {
    case 'tcp': {
      const { payload, ttl, toa } = packet;
      const flags = (['syn', 'ack', 'fin', 'rst'] as const).filter((flag) => packet[flag]).join(' ');
      const size = payload.length > 0 ? `, ${payload.length} bytes` : '';
      const client = toa && `TOA ${formatEndpoint(toa.address, toa.port)}`;
      return ['TCP', `${flags.toUpperCase()}${size}, TTL ${ttl}`, client];
    }
    case 'udp': {
      const { payload, ttl, uoa } = packet;
      return ['UDP', `${payload.length} bytes, TTL ${ttl}`, uoa && `UOA ${formatEndpoint(uoa.address, uoa.port)}`];
    }
    case 'sctp':
      return ['SCTP', `${packet.chunk}, TTL ${packet.ttl}`];
    case 'icmp': {
      const mtu = packet.mtu === undefined ? '' : `, MTU ${packet.mtu}`;
      return [packet.family === 4 ? 'ICMP' : 'ICMPv6', `type ${packet.type} code ${packet.code}${mtu}`];
    }
    case 'vrrp': {
      const priority = packet.priority === 0 ? '0 (resigns)' : packet.priority;
      return [`VRRPv${packet.version}`, `id ${packet.id}, priority ${priority}, ${packet.addresses.join(' ')}`];
    }
    case 'arp':
      if (packet.sender === packet.target) return ['ARP', 'gratuitous'];
      if (packet.op === 'request') return ['ARP', `who has ${packet.target}?`];
      return ['ARP', `${packet.sender} is at ${packet.senderMac}`];
    case 'neighbour':
      return ['NDP', packet.op];
    case 'receipt':
      return ['receipt', `${packet.payload.length} bytes`];
    case 'other':
      return ['other', ''];
  }
}
