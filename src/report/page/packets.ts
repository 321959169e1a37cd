import type { FrameRef } from '../../core/events.ts';
import type { Packet } from '../../core/net/packet.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { type Frame, PcapReader } from '../../core/net/pcap.ts';
import { isRequestFrame } from '../../verify/analysis/hops.ts';
import { readReportData } from '../../verify/recording/saved-run.ts';
import { getPcapFileName } from '../../verify/results/evidence.ts';

const CHUNK_BYTES = 1 << 20;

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
export function getFrameKey({ segment, timeUs }: Pick<FrameRef, 'segment' | 'timeUs'>): string {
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

/** Yields the frames of a segment's capture or of its excerpt, up to the first error. */
function* readFrames(folder: string, segment: string): Generator<Frame> {
  const name = getPcapFileName(segment);
  const reader = new PcapReader();
  try {
    const data = readReportData(folder, name) ?? readReportData(folder, toExcerptName(name)) ?? Buffer.of();
    for (let offset = 0; offset < data.length; offset += CHUNK_BYTES)
      yield* reader.push(data.subarray(offset, offset + CHUNK_BYTES));
  } catch {
    // The page is still useful without the rest.
  }
}
