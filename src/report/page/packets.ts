import { closeSync, existsSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import type { FrameRef } from '../../core/events.ts';
import type { Packet } from '../../core/net/packet.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { type Frame, PcapReader } from '../../core/net/pcap.ts';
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

function findCapture(folder: string, segment: string): string {
  const path = join(folder, getPcapFileName(segment));
  return existsSync(path) ? path : toExcerptName(path);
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
    forEachPacket(findCapture(folder, segment), segment, ({ timeUs, bytes }) => {
      const key = getFrameKey({ segment, timeUs });
      const isCandidate = mayBeAnnouncement(bytes) && timeRanges.some((s) => timeUs >= s.startUs && timeUs <= s.endUs);
      if (!wanted.has(key) && !isCandidate) return undefined;
      return (packet) => {
        if (wanted.has(key) && !referenced.has(key)) referenced.set(key, packet);
        if (isCandidate && ['vrrp', 'arp', 'neighbour'].includes(packet.kind)) announcements.push(packet);
      };
    });
  return { referenced, announcements: announcements.sort((a, b) => a.timeUs - b.timeUs) };
}

/** Cheaply rules out most frames that are not VRRP, ARP or neighbour discovery. */
function mayBeAnnouncement(bytes: Buffer): boolean {
  const type = bytes.length < 24 ? 0 : bytes.readUInt16BE(12);
  const protocol = bytes[23];
  return type !== 0x0800 || protocol === 112;
}

/** Reads a capture in chunks. A frame is only parsed if `selectHandler` returns a handler for it. */
function forEachPacket(
  path: string,
  segment: string,
  selectHandler: (frame: Frame) => ((packet: Packet) => void) | undefined,
): void {
  if (!existsSync(path)) return;
  const file = openSync(path, 'r');
  try {
    const reader = new PcapReader();
    const chunk = Buffer.alloc(CHUNK_BYTES);
    for (;;) {
      const length = readSync(file, chunk, 0, CHUNK_BYTES, null);
      if (length === 0) return;
      for (const frame of parseFrames(reader, Buffer.from(chunk.subarray(0, length))))
        selectHandler(frame)?.(parsePacket(frame, segment));
    }
  } catch (error) {
    if (!(error instanceof CorruptCaptureError)) throw error;
  } finally {
    closeSync(file);
  }
}

class CorruptCaptureError extends Error {}

function parseFrames(reader: PcapReader, chunk: Buffer): readonly Frame[] {
  try {
    return reader.push(chunk);
  } catch (error) {
    throw new CorruptCaptureError('', { cause: error });
  }
}
