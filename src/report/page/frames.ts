import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { FrameRef } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { describeMacOwner } from '../../core/model/lookup.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { Packet, TcpPacket } from '../../core/net/packet.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import type { Frame } from '../../core/net/pcap.ts';
import { isRequestFrame } from '../../verify/analysis/hops.ts';
import { readReportFrames } from '../../verify/recording/saved-run.ts';
import { getPcapFileName } from '../../verify/results/evidence.ts';
import type { FrameViewModel } from './data.ts';

/** The captured packets that the page needs. */
export interface ReportPackets {
  /** Packets that checks refer to, keyed by `getFrameKey`. */
  readonly referenced: ReadonlyMap<string, Packet>;
  /** All packets in time order, except the TCP segments that neither open nor reset a connection. */
  readonly signalling: readonly Packet[];
}

/** Returns the file name for a capture that was reduced to the frames that checks refer to. */
export function toExcerptName(captureName: string): string {
  return captureName.replace(/\.pcap$/, '.excerpt.pcap');
}

/** Identifies a frame by segment and timestamp. */
function getFrameKey({ segment, timeUs }: Pick<FrameRef, 'segment' | 'timeUs'>): string {
  return `${segment} ${timeUs}`;
}

/** Reads a report's captures. A corrupt capture is read up to the first error. */
export function readPackets(folder: string, segments: readonly string[], frames: readonly FrameRef[]): ReportPackets {
  const wantedTimesUs = new Set(frames.map(({ timeUs }) => timeUs));
  const referenced = new Map<string, Packet>();
  const signalling: Packet[] = [];
  for (const segment of segments)
    for (const frame of readFrames(folder, segment)) {
      const isWanted = wantedTimesUs.has(frame.timeUs);
      if (!isWanted && isPlainTcpData(frame.bytes)) continue;
      // A view would keep the whole capture in memory.
      const packet = parsePacket({ ...frame, bytes: Buffer.from(frame.bytes) }, segment);
      if (isWanted && !referenced.has(getFrameKey(packet))) referenced.set(getFrameKey(packet), packet);
      if (packet.kind === 'tcp' ? isRequestFrame(packet) : packet.kind !== 'other') signalling.push(packet);
    }
  return { referenced, signalling: signalling.sort((a, b) => a.timeUs - b.timeUs) };
}

/** Rules out most of a capture without decoding it: TCP without SYN or RST, in IPv4 without options. */
function isPlainTcpData(bytes: Buffer): boolean {
  const isTcp = bytes.length >= 54 && bytes.readUInt16BE(12) === 0x0800 && bytes[14] === 0x45 && bytes[23] === 6;
  return isTcp && (bytes.readUInt8(47) & 0x06) === 0;
}

/** Yields the frames of a segment's capture, or else of its excerpt, up to the first error. */
function* readFrames(folder: string, segment: string): Generator<Frame> {
  const name = getPcapFileName(segment);
  const isComplete = [name, `${name}.gz`].some((file) => existsSync(join(folder, file)));
  try {
    yield* readReportFrames(folder, isComplete ? name : toExcerptName(name));
  } catch {
    // The page is still useful without the rest.
  }
}

/** Decodes the frames that a check refers to, skipping any that were not captured. */
export function decodeReferencedFrames(
  lab: Pick<Lab, 'nodes' | 'vrrp'>,
  refs: readonly FrameRef[],
  packets: ReadonlyMap<string, Packet>,
): readonly FrameViewModel[] {
  const found = refs.flatMap((ref) => {
    const packet = packets.get(getFrameKey(ref));
    return packet ? [{ packet, isUnexpected: ref.unexpected === true }] : [];
  });
  const originUs = found[0]?.packet.timeUs ?? 0;
  return found.map(({ packet, isUnexpected }) => toFramePage(lab, packet, { originUs, isUnexpected }));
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
  const [protocol, info] = describePacket(packet);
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
    ...('outer' in packet && packet.outer
      ? { outer: `${packet.outer.kind.toUpperCase()} ${packet.outer.src} → ${packet.outer.dst}` }
      : {}),
    ...describeClientOption(packet),
    isUnexpected,
  };
}

/** Tests the group bit, the lowest bit of the first octet. */
function isMulticastMac(mac: string): boolean {
  return Number.parseInt(mac.slice(0, 2), 16) % 2 === 1;
}

function describeClientOption(packet: Packet): { client?: string } {
  if (packet.kind !== 'tcp' && packet.kind !== 'udp') return {};
  const client = packet.kind === 'tcp' ? packet.toa : packet.uoa;
  return client
    ? { client: `${packet.kind === 'tcp' ? 'TOA' : 'UOA'} ${formatEndpoint(client.address, client.port)}` }
    : {};
}

function formatAddresses(packet: Packet): Pick<FrameViewModel, 'src' | 'dst'> {
  if ('srcPort' in packet)
    return { src: formatEndpoint(packet.src, packet.srcPort), dst: formatEndpoint(packet.dst, packet.dstPort) };
  if ('src' in packet) return { src: packet.src, dst: packet.dst };
  return { src: packet.kind === 'arp' ? packet.sender : '', dst: 'target' in packet ? packet.target : '' };
}

function describePacket(packet: Packet): [protocol: string, info: string] {
  switch (packet.kind) {
    case 'tcp':
      return ['TCP', describeTcp(packet)];
    case 'udp':
      return ['UDP', `${packet.payload.length} bytes, TTL ${packet.ttl}`];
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
      return ['ARP', describeArp(packet)];
    case 'neighbour':
      return ['NDP', packet.op];
    case 'receipt':
      return ['receipt', `${packet.payload.length} bytes`];
    case 'other':
      return ['other', ''];
  }
}

function describeTcp(packet: TcpPacket): string {
  const flags = (['syn', 'ack', 'fin', 'rst'] as const).filter((f) => packet[f]).map((f) => f.toUpperCase());
  return [
    flags.join(' '),
    ...(packet.payload.length > 0 ? [`${packet.payload.length} bytes`] : []),
    `TTL ${packet.ttl}`,
  ].join(', ');
}

function describeArp(packet: Packet & { kind: 'arp' }): string {
  if (packet.sender === packet.target) return 'gratuitous';
  return packet.op === 'request' ? `who has ${packet.target}?` : `${packet.sender} is at ${packet.senderMac}`;
}
