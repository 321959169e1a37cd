import type { Redactor } from '../text/secrets.ts';
import { redactFrame } from './redact-frame.ts';

/** A captured frame, timestamped with the wall clock of the capturing machine. */
export interface Frame {
  readonly timeUs: number;
  readonly bytes: Buffer;
  /** The length on the wire, if only the start of the frame was captured. */
  readonly originalLength?: number;
}

const FILE_HEADER_BYTES = 24;
const RECORD_HEADER_BYTES = 16;
/** The largest frame that tcpdump captures (MAXIMUM_SNAPLEN). */
const MAX_FRAME_BYTES = 256 * 1024;

/** Reads a pcap stream as it arrives (the classic format that tcpdump writes; Ethernet only). See pcap-savefile(5). */
export class PcapReader {
  #pending: Buffer = Buffer.alloc(0);
  #format: { little: boolean; nano: boolean } | undefined;

  /**
   * Consumes a chunk and returns the frames that it completes. They may share its memory.
   * @throws Error if the data is not a pcap stream.
   */
  push(chunk: Buffer): Frame[] {
    const data = this.#pending.length > 0 ? Buffer.concat([this.#pending, chunk]) : chunk;
    let offset = this.#format ? 0 : FILE_HEADER_BYTES;
    if (data.length < offset) {
      this.#pending = data;
      return [];
    }
    this.#format ??= readFormat(data);
    const frames: Frame[] = [];
    const { little, nano } = this.#format;
    const readUint32 = (position: number) => (little ? data.readUInt32LE(position) : data.readUInt32BE(position));
    while (data.length - offset >= RECORD_HEADER_BYTES) {
      const length = readUint32(offset + 8);
      if (length > MAX_FRAME_BYTES) throw new Error(`not a pcap stream: invalid frame length of ${length} bytes`);
      if (data.length - offset < RECORD_HEADER_BYTES + length) break;
      const fraction = readUint32(offset + 4);
      frames.push({
        timeUs: readUint32(offset) * 1e6 + (nano ? Math.floor(fraction / 1000) : fraction),
        bytes: data.subarray(offset + RECORD_HEADER_BYTES, offset + RECORD_HEADER_BYTES + length),
        ...(readUint32(offset + 12) > length ? { originalLength: readUint32(offset + 12) } : {}),
      });
      offset += RECORD_HEADER_BYTES + length;
    }
    this.#pending = data.subarray(offset);
    return frames;
  }
}

function readFormat(data: Buffer): { little: boolean; nano: boolean } {
  for (const little of [true, false]) {
    const magic = little ? data.readUInt32LE(0) : data.readUInt32BE(0);
    if (magic !== 0xa1b2c3d4 && magic !== 0xa1b23c4d) continue;
    const linkType = little ? data.readUInt32LE(20) : data.readUInt32BE(20);
    if (linkType !== 1) throw new Error(`unsupported capture link type ${linkType}; expected Ethernet (1)`);
    return { little, nano: magic === 0xa1b23c4d };
  }
  throw new Error('not a pcap stream');
}

/** Encodes Ethernet frames as a pcap file (little-endian, microsecond timestamps). */
export function encodePcap(frames: readonly Frame[]): Buffer {
  const header = Buffer.alloc(FILE_HEADER_BYTES);
  header.writeUInt32LE(0xa1b2c3d4, 0);
  header.writeUInt16LE(2, 4);
  header.writeUInt16LE(4, 6);
  header.writeUInt32LE(MAX_FRAME_BYTES, 16);
  header.writeUInt32LE(1, 20); // Ethernet
  return Buffer.concat([header, encodePcapRecords(frames)]);
}

/** Encodes frames for appending to the output of `encodePcap`. */
export function encodePcapRecords(frames: readonly Frame[]): Buffer {
  const records = Buffer.allocUnsafe(frames.reduce((sum, { bytes }) => sum + RECORD_HEADER_BYTES + bytes.length, 0));
  let offset = 0;
  for (const { timeUs, bytes, originalLength = bytes.length } of frames) {
    records.writeUInt32LE(Math.floor(timeUs / 1e6), offset);
    records.writeUInt32LE(timeUs % 1e6, offset + 4);
    records.writeUInt32LE(bytes.length, offset + 8);
    records.writeUInt32LE(originalLength, offset + 12);
    records.set(bytes, offset + RECORD_HEADER_BYTES);
    offset += RECORD_HEADER_BYTES + bytes.length;
  }
  return records;
}

/** Returns a frame without its secrets. The caller's bytes are not modified. */
export function copyRedactedFrame(frame: Frame, redactor: Redactor): Frame {
  const bytes = Buffer.from(frame.bytes);
  redactFrame(bytes, redactor);
  return { ...frame, bytes };
}
