import type { FrameRef } from '../../core/events.ts';
import type { Packet } from '../../core/net/packet.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { type Frame, PcapReader } from '../../core/net/pcap.ts';
import { readReportData } from '../../verify/recording/saved-run.ts';
import { getPcapFileName } from '../../verify/results/evidence.ts';

const CHUNK_BYTES = 1 << 20;

/** A time range on the engine's wall clock. */
export interface CaptureTimeRange {
  readonly startUs: number;
  readonly endUs: number;
}

/** The captured packets that the page needs. */
export interface ReportPackets {
  /** Packets that checks refer to, keyed by `getFrameKey`. */
  readonly referenced: ReadonlyMap<string, Packet>;
  /** VRRP, ARP and neighbour discovery packets in the requested time ranges, sorted by time. */
  readonly announcements: readonly Packet[];
}

/** Returns the file name for a capture that was reduced to the frames that checks refer to. */
export function toExcerptName(captureName: string): string {
  return captureName.replace(/\.pcap$/, '.excerpt.pcap');
}

/** Identifies a frame by segment and timestamp. */
export function getFrameKey({ segment, timeUs }: Pick<FrameRef, 'segment' | 'timeUs'>): string {
  return `${segment} ${timeUs}`;
}

/**
 * Reads the referenced frames, and the announcements in the time ranges, from a report's captures. A corrupt capture is
 * read up to the first error.
 */
export function readPackets(
  folder: string,
  segments: readonly string[],
  frames: readonly FrameRef[],
  timeRanges: readonly CaptureTimeRange[],
): ReportPackets {
  const wanted = new Set(frames.map(getFrameKey));
  const referenced = new Map<string, Packet>();
  const announcements: Packet[] = [];
  if (wanted.size === 0 && timeRanges.length === 0) return { referenced, announcements };
  for (const segment of segments)
    for (const frame of readFrames(folder, segment)) {
      const { timeUs, bytes } = frame;
      const key = getFrameKey({ segment, timeUs });
      const isCandidate = mayBeAnnouncement(bytes) && timeRanges.some((s) => timeUs >= s.startUs && timeUs <= s.endUs);
      if (!wanted.has(key) && !isCandidate) continue;
      // A view would keep the whole capture in memory.
      const packet = parsePacket({ ...frame, bytes: Buffer.from(bytes) }, segment);
      if (wanted.has(key) && !referenced.has(key)) referenced.set(key, packet);
      if (isCandidate && ['vrrp', 'arp', 'neighbour'].includes(packet.kind)) announcements.push(packet);
    }
  return { referenced, announcements: announcements.sort((a, b) => a.timeUs - b.timeUs) };
}

/** Cheaply rules out most frames that are not VRRP, ARP or neighbour discovery. */
function mayBeAnnouncement(bytes: Buffer): boolean {
  const type = bytes.length < 24 ? 0 : bytes.readUInt16BE(12);
  const protocol = bytes[23];
  return type !== 0x0800 || protocol === 112;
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
