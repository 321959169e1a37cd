import { environmentError } from '../../core/errors/failure.ts';
import type { Packet } from '../../core/net/packet.ts';
import { PacketStore } from '../../core/net/packet-store.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { type Frame, PcapReader } from '../../core/net/pcap.ts';
import { type Clock, Notifier } from '../../core/util/clock.ts';
import type { Engine, ExecStream } from '../engine/engine.ts';

/**
 * Capturing stops above this many buffered packets. That is four minutes of probing a dozen TLS services, more
 * than one phase of a fault takes, but a forwarding loop reaches it in seconds.
 */
const MAX_BUFFERED_PACKETS = 600_000;

/** With this many buffered packets, expendable ones are left out. */
const PLENTY_OF_PACKETS = 100_000;

/** Timeout for starting, flushing or stopping a capture. */
const CAPTURE_TIMEOUT_MS = 10_000;

/** See images/node/src/capture/capture.c for the program and the format of its records. */
const PROGRAM = 'capture';
const INDEX_BYTES = 2;
const SYNC_INDEX = 0xffff;

/** A period in which the capture of a segment lost `count` packets. */
interface CaptureGap {
  readonly segment: string;
  readonly startUs: number;
  readonly timeUs: number;
  readonly count: number;
}

interface CaptureProgress {
  /** Every packet up to this time has been read, except for those in gaps. */
  readonly timeUs: number;
  /** The gaps since the previous call. */
  readonly gaps: readonly CaptureGap[];
  readonly error?: string;
}

interface SegmentCapture {
  readonly name: string;
  frameCount: number;
  dropCount: number;
}

/** Receives each captured frame with its decoded form, which has its segment and number. No check sees one that is left out. */
export type FrameSink = (frame: Frame, packet: Packet, isLeftOut: boolean) => void;

/**
 * Captures segments of a lab from inside the fabric. Once `startPacketCapture` returns, every frame that enters a
 * segment is recorded exactly once. Frames are parsed on arrival and timestamped with the engine's wall clock.
 */
export class PacketCapture extends PacketStore {
  readonly #program: ExecStream;
  readonly #segments: readonly SegmentCapture[];
  readonly #maxPackets: number;
  readonly #isExpendable: PacketCaptureOptions['isExpendable'];
  readonly #reader = new PcapReader();
  readonly #gaps: CaptureGap[] = [];
  /** The program writes one sync record at startup, and one for each request. A guest with virtual time ends every turn with one. */
  readonly #syncs = { expected: 1, received: 0, timeUs: 0 };
  readonly #progress: Notifier;
  readonly #clock: Clock;
  #messages = '';
  #hasExited = false;
  /** Why the capture can no longer be complete. */
  #error: string | undefined;

  constructor(
    program: ExecStream,
    clock: Clock,
    segments: readonly string[],
    sink: FrameSink,
    options: PacketCaptureOptions,
  ) {
    super();
    this.#program = program;
    this.#progress = new Notifier(clock);
    this.#clock = clock;
    this.#segments = segments.map((name) => ({ name, frameCount: 0, dropCount: 0 }));
    this.#maxPackets = options.maxPackets ?? MAX_BUFFERED_PACKETS;
    this.#isExpendable = options.isExpendable;
    program.stdout.on('data', (chunk: Buffer) => this.#read(chunk, sink));
    program.stderr.on('data', (chunk: Buffer) => {
      this.#messages += chunk.toString();
    });
    program.stdin.on('error', () => undefined); // handled when the program exits
    const onExit = () => {
      this.#hasExited = true;
      this.#error ??= `packet capture on ${segments.join(', ')} ended unexpectedly`;
      this.#progress.notify();
    };
    program.exit.then(onExit, onExit);
  }

  /** Whether the capture program has exited, in which case later packets are missing. */
  get ended(): boolean {
    return this.#hasExited;
  }

  /** Whether more than half of the packets that it can hold are buffered. */
  get isFillingUp(): boolean {
    return this.size > this.#maxPackets / 2;
  }

  /** @throws Failure if the program exits or stays silent. */
  async waitUntilStarted(signal: AbortSignal | undefined): Promise<void> {
    await this.#waitForSync(signal, CAPTURE_TIMEOUT_MS);
    if (this.#syncs.received > 0) return;
    const segment = this.#segments.map(({ name }) => name).join(', ');
    const output = this.#messages.replace(`${PROGRAM}: `, '').trim() || 'the capture program printed nothing';
    throw environmentError('no-capture', `cannot capture on segment ${segment}: ${output}`);
  }

  /** Waits until every packet sent so far has been read. */
  async catchUp(signal?: AbortSignal, timeoutMs = CAPTURE_TIMEOUT_MS): Promise<CaptureProgress> {
    if (this.#clock.isVirtual)
      await new Promise(process.nextTick); // streams deliver the turn's frames until then
    else {
      this.#syncs.expected++;
      if (this.#program.stdin.writable) this.#program.stdin.write('\n');
    }
    const isInTime = await this.#waitForSync(signal, timeoutMs);
    const error = isInTime ? this.#error : 'packet capture cannot keep up; does the lab have a forwarding loop?';
    return { timeUs: this.#syncs.timeUs, gaps: this.#gaps.splice(0), ...(error ? { error } : {}) };
  }

  /** Waits for the latest sync record requested so far, or an error. Returns false on timeout. */
  #waitForSync(signal: AbortSignal | undefined, timeoutMs: number): Promise<boolean> {
    const { expected } = this.#syncs;
    const isDone = () => this.#syncs.received >= expected || this.#error !== undefined;
    return this.#progress.waitUntil(isDone, { timeoutMs, signal });
  }

  #read(chunk: Buffer, sink: FrameSink): void {
    let records: readonly Frame[];
    try {
      records = this.#reader.push(chunk);
    } catch {
      this.#messages += chunk.toString(); // not pcap data: the engine reports start-up errors on stdout
      return;
    }
    for (const { timeUs, bytes, originalLength = bytes.length } of records) {
      const index = bytes.readUInt16BE(0);
      const frame = { timeUs, bytes: bytes.subarray(INDEX_BYTES), originalLength: originalLength - INDEX_BYTES };
      const segment = this.#segments[index];
      if (segment) this.#addFrame(segment, frame, sink);
      else if (index === SYNC_INDEX) this.#addSync(frame);
    }
    this.#progress.notify();
  }

  #addFrame(segment: SegmentCapture, frame: Frame, sink: FrameSink): void {
    if (this.size >= this.#maxPackets) {
      this.#error ??= `packet capture stopped after ${this.#maxPackets} packets in one step or phase; the lab has a forwarding loop, or the wait is too long for so many services`;
      if (this.#program.stdin.writable) this.#program.stdin.end();
      return;
    }
    const packet = parsePacket(frame, segment.name, ++segment.frameCount);
    const isLeftOut = this.size >= PLENTY_OF_PACKETS && this.#isExpendable?.(packet) === true;
    if (!isLeftOut) this.add(packet);
    sink(frame, packet, isLeftOut);
  }

  #addSync({ timeUs, bytes }: Frame): void {
    for (const [i, segment] of this.#segments.entries()) {
      const count = bytes.readUInt32BE(4 * i) - segment.dropCount;
      if (count > 0) this.#gaps.push({ segment: segment.name, startUs: this.#syncs.timeUs, timeUs, count });
      segment.dropCount += count;
    }
    this.#syncs.received++;
    if (!this.#error) this.#syncs.timeUs = timeUs;
  }

  /**
   * Stops capturing and reads the remaining frames. Returns the number of packets dropped by the kernel. Stops waiting if
   * the lab is removed.
   */
  async close(labRemoved?: AbortSignal): Promise<number> {
    this.#program.stdin.end();
    await this.#progress
      .waitUntil(() => this.#hasExited, { timeoutMs: CAPTURE_TIMEOUT_MS, signal: labRemoved })
      .catch(() => undefined);
    return this.#segments.reduce((sum, { dropCount }) => sum + dropCount, 0);
  }
}

export interface PacketCaptureOptions {
  readonly signal?: AbortSignal;
  /** Aborted when the lab is removed. */
  readonly labRemoved?: AbortSignal;
  /** A pcap-filter(7) expression. */
  readonly filter?: string;
  /** Capturing stops when more packets than this are buffered. */
  readonly maxPackets?: number;
  /** Returns whether a packet may be left out of a buffer that is filling up. The sink still gets it. */
  readonly isExpendable?: (packet: Packet) => boolean;
}

/** Returns whether a fabric command is an unfiltered capture, as started by tests and measurements. */
export function isFullCaptureCommand([name, filter]: readonly string[]): boolean {
  return name === PROGRAM && filter === '';
}

/**
 * Starts capturing on the segments and waits until the capture is listening.
 * @throws Failure if a segment does not exist or the filter is invalid.
 */
export async function startPacketCapture(
  engine: Engine,
  fabric: string,
  segments: readonly string[],
  sink: FrameSink,
  options: PacketCaptureOptions = {},
): Promise<PacketCapture> {
  const { signal, labRemoved, filter = '' } = options;
  const program = await engine.execStream(fabric, [PROGRAM, filter, ...segments]);
  const capture = new PacketCapture(program, engine.clock, segments, sink, options);
  await capture.waitUntilStarted(signal).catch(async (error: unknown) => {
    await capture.close(labRemoved);
    throw error;
  });
  return capture;
}
