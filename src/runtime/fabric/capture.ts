import { Failure } from '../../core/errors/failure.ts';
import type { Packet } from '../../core/net/packet.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { type Frame, PcapReader } from '../../core/net/pcap.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { type Engine, type ExecStream, READ_ONLY_LANE } from '../engine/engine.ts';

/** Receives raw pcap data as it arrives, so that it can be saved as evidence. */
export type PcapSink = (segment: string, bytes: Buffer) => void;

/**
 * Capturing stops above this many buffered packets. It is nearly twice the most observed in one step (333,000 in 49 s
 * for dr-ospf on a busy machine), but a forwarding loop reaches it in seconds.
 */
const MAX_BUFFERED_PACKETS = 600_000;

/**
 * tcpdump's snapshot length and buffer size. Without a snapshot length, every queued frame reserves space for the
 * largest possible frame, and a busy machine drops packets.
 */
const SNAPLEN_BYTES = 2048;
const BUFFER_KIB = 8192;

/** Timeout for starting, flushing or stopping a capture. */
const CAPTURE_TIMEOUT_MS = 10_000;

/**
 * Captures all segments of a lab from inside the fabric. Once `startPacketCapture` returns, every frame that enters a
 * segment is recorded exactly once. Frames are parsed on arrival and timestamped with the engine's wall clock.
 */
export class PacketCapture {
  /** Each segment's packets, ordered by time, from its own capture. */
  readonly #packets = new Map<string, Packet[]>();
  #count = 0;
  readonly #captures: ExecStream[] = [];
  readonly #segments: string[] = [];
  /** The highest marker frame ID captured on each segment. */
  readonly #latestMarker = new Map<string, number>();
  #markersSent = 0;
  #overflowed = false;
  #ended = false;
  #droppedCount = 0;
  readonly #maxPackets: number;

  constructor(maxPackets: number) {
    this.#maxPackets = maxPackets;
  }

  /** Whether any tcpdump process has exited, in which case later packets are missing. */
  get ended(): boolean {
    return this.#ended;
  }

  /** Returns the buffered packets captured at or after `timeUs`, in time order. */
  packetsSince(timeUs: number): readonly Packet[] {
    const parts = [...this.#packets.values()].map((packets) => packets.slice(findFirstIndexAt(packets, timeUs)));
    return parts.reduce(mergeByTime, []);
  }

  /** Drops older packets from memory. They remain in the saved pcap data. */
  discardBefore(beforeUs: number): void {
    for (const [segment, packets] of this.#packets)
      this.#packets.set(segment, packets.slice(findFirstIndexAt(packets, beforeUs)));
    this.#count = [...this.#packets.values()].reduce((sum, packets) => sum + packets.length, 0);
  }

  /**
   * Sends a marker frame on every segment and waits for it to be captured, which proves that all earlier packets have
   * been read. Returns an error message on failure or timeout.
   */
  async catchUp(
    engine: Engine,
    fabric: string,
    signal?: AbortSignal,
    timeoutMs = CAPTURE_TIMEOUT_MS,
  ): Promise<string | undefined> {
    const markerId = ++this.#markersSent;
    const { code, stderr } = await engine.exec(fabric, ['nodectl', 'mark', String(markerId), ...this.#segments], {
      signal,
      lane: READ_ONLY_LANE,
    });
    if (code !== 0) return `cannot send a marker frame on the segments: ${stderr.trim()}`;
    const laggingSegments = () => this.#segments.filter((s) => (this.#latestMarker.get(s) ?? 0) < markerId);
    const poll = () => (this.#overflowed || laggingSegments().length === 0 ? true : undefined);
    await pollUntil(poll, { timeoutMs, intervalMs: 5, signal });
    if (this.#overflowed)
      return `packet capture stopped after ${this.#maxPackets} packets; does the lab have a forwarding loop?`;
    if (laggingSegments().length > 0)
      return `packet capture on ${laggingSegments().join(' and ')} cannot keep up; does the lab have a forwarding loop?`;
    return undefined;
  }

  /** The timestamp of the latest frame, or 0 if there is none. */
  get latestTimeUs(): number {
    return Math.max(0, ...[...this.#packets.values()].map((packets) => packets.at(-1)?.timeUs ?? 0));
  }

  async startSegment(
    engine: Engine,
    fabric: string,
    segment: string,
    sink: PcapSink,
    { signal, filter = [] }: PacketCaptureOptions = {},
  ): Promise<void> {
    const tcpdump = await engine.execStream(fabric, [
      'nodectl',
      'exec',
      '--tether',
      '--',
      'tcpdump',
      // Stay root: the fabric does not have the capability to switch users.
      '-Z',
      'root',
      '-i',
      segment,
      '-U',
      '--immediate-mode',
      '-s',
      String(SNAPLEN_BYTES),
      '-B',
      String(BUFFER_KIB),
      '-w',
      '-',
      ...filter,
    ]);
    this.#captures.push(tcpdump);
    this.#segments.push(segment);
    const reader = new PcapReader();
    let output = '';
    tcpdump.stdout.on('data', (chunk: Buffer) => {
      if (this.#overflowed) return;
      let frames: readonly Frame[];
      try {
        frames = reader.push(chunk);
      } catch {
        output += chunk.toString(); // not pcap data: the engine reports start-up errors on stdout
        return;
      }
      sink(segment, chunk);
      for (const frame of frames) this.#add(parsePacket(frame, segment));
    });
    let hasExited = false;
    tcpdump.exit
      .catch(() => undefined)
      .then(() => {
        hasExited = true;
        this.#ended = true;
      });
    tcpdump.stderr.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      // tcpdump's final summary.
      const dropped = /(\d+) packets? dropped by kernel/.exec(output);
      if (!dropped) return;
      this.#droppedCount += Number(dropped[1]);
      output = '';
    });
    const isListening = () => output.includes('listening on');
    await pollUntil(() => (isListening() || hasExited ? true : undefined), {
      timeoutMs: CAPTURE_TIMEOUT_MS,
      intervalMs: 5,
      signal,
    });
    if (!isListening()) throw new Failure('no-capture', { segment, output: output.trim() });
  }

  #add(packet: Packet): void {
    if (packet.kind === 'mark')
      this.#latestMarker.set(packet.segment, Math.max(packet.number, this.#latestMarker.get(packet.segment) ?? 0));
    if (++this.#count > this.#maxPackets) {
      this.#overflowed = true;
      for (const capture of this.#captures) capture.stdin.end();
      return;
    }
    const packets = this.#packets.get(packet.segment);
    if (packets) packets.push(packet);
    else this.#packets.set(packet.segment, [packet]);
  }

  /**
   * Stops capturing and flushes the pcap data. Returns the number of packets dropped by the kernel. Stops waiting if
   * the lab is removed.
   */
  async close(labRemoved?: AbortSignal): Promise<number> {
    for (const capture of this.#captures) capture.stdin.end();
    let allExited = false;
    void Promise.allSettled(this.#captures.map((c) => c.exit)).then(() => {
      allExited = true;
    });
    await pollUntil(() => (allExited || labRemoved?.aborted ? true : undefined), {
      timeoutMs: CAPTURE_TIMEOUT_MS,
      intervalMs: 5,
    });
    return this.#droppedCount;
  }
}

/** Merges two lists that are sorted by time. */
function mergeByTime(packets: Packet[], others: Packet[]): Packet[] {
  if (packets.length === 0) return others;
  const result: Packet[] = [];
  let next = 0;
  for (const packet of packets) {
    for (let other = others[next]; other && other.timeUs < packet.timeUs; other = others[++next]) result.push(other);
    result.push(packet);
  }
  return result.concat(others.slice(next));
}

/** Returns the index of the first packet at or after a time. */
function findFirstIndexAt(packets: readonly Packet[], timeUs: number): number {
  let low = 0;
  let high = packets.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((packets[middle]?.timeUs ?? 0) < timeUs) low = middle + 1;
    else high = middle;
  }
  return low;
}

export interface PacketCaptureOptions {
  readonly signal?: AbortSignal;
  /** Aborted when the lab is removed. */
  readonly labRemoved?: AbortSignal;
  /** A pcap-filter(7) expression as arguments. Marker frames are only captured without a filter. */
  readonly filter?: readonly string[];
  /** Capturing stops when more packets than this are buffered. */
  readonly maxPackets?: number;
}

/** Returns whether a fabric command is an unfiltered capture, as started by tests and measurements. */
export function isFullCaptureCommand(command: readonly string[]): boolean {
  return command.includes('tcpdump') && command.includes(String(BUFFER_KIB)) && command.at(-1) === '-';
}

/**
 * Starts capturing on every segment and waits until all captures are listening. If one fails to start, stops the
 * others.
 */
export async function startPacketCapture(
  engine: Engine,
  fabric: string,
  segments: readonly string[],
  sink: PcapSink,
  options: PacketCaptureOptions = {},
): Promise<PacketCapture> {
  const capture = new PacketCapture(options.maxPackets ?? MAX_BUFFERED_PACKETS);
  const results = await Promise.allSettled(segments.map((s) => capture.startSegment(engine, fabric, s, sink, options)));
  const failed = results.find((b) => b.status === 'rejected');
  if (!failed) return capture;
  await capture.close(options.labRemoved);
  throw failed.reason;
}
