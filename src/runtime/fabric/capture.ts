import { Failure } from '../../core/errors/failure.ts';
import { PacketStore } from '../../core/net/packet-store.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { encodePcap, encodePcapRecords, type Frame, PcapReader } from '../../core/net/pcap.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { type Engine, type ExecStream, READ_ONLY_LANE } from '../engine/engine.ts';
import { raceWithAbort } from '../engine/streams.ts';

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

/** tcpdump drops packets only when its buffer is full, which takes more frames than this. */
const MIN_FRAMES_TO_DROP = (1024 * BUFFER_KIB) / SNAPLEN_BYTES / 4;
/** A marker is sent again after this time, because a full buffer drops markers too. */
const MARKER_RETRY_MS = 500;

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

/** The state of one segment's tcpdump. */
interface SegmentCapture {
  readonly name: string;
  readonly tcpdump: ExecStream;
  /** Its process ID and its messages. */
  output: string;
  hasExited: boolean;
  frameCount: number;
  marker: { readonly id: number; readonly timeUs: number; readonly frameCount: number };
  /** How far the capture has been checked for dropped packets. */
  checked: { readonly timeUs: number; readonly frameCount: number; readonly dropCount: number };
}

/** Returns the total number of dropped packets from each of tcpdump's statistics so far. */
function parseDropCounts({ output }: SegmentCapture): number[] {
  return [...output.matchAll(/(\d+) packets? dropped by kernel/g)].map((match) => Number(match[1]));
}

/**
 * Captures all segments of a lab from inside the fabric. Once `startPacketCapture` returns, every frame that enters a
 * segment is recorded exactly once. Frames are parsed on arrival and timestamped with the engine's wall clock.
 */
export class PacketCapture extends PacketStore {
  readonly #engine: Engine;
  readonly #fabric: string;
  readonly #maxPackets: number;
  readonly #segments: SegmentCapture[] = [];
  #markerSender: ExecStream | undefined;
  #markersSent = 0;
  #lastCatchUp: Promise<unknown> = Promise.resolve();
  /** Why the capture can no longer be complete. */
  #error: string | undefined;

  constructor(engine: Engine, fabric: string, maxPackets: number) {
    super();
    this.#engine = engine;
    this.#fabric = fabric;
    this.#maxPackets = maxPackets;
  }

  /** Whether any tcpdump process has exited, in which case later packets are missing. */
  get ended(): boolean {
    return this.#segments.some((segment) => segment.hasExited);
  }

  /** The number of frames that the sink has received for each segment. */
  get frameCounts(): Record<string, number> {
    return Object.fromEntries(this.#segments.map(({ name, frameCount }) => [name, frameCount]));
  }

  /**
   * Sends a marker frame on every segment and waits for it to be captured, which proves that all earlier packets have
   * been read. Markers are neither stored nor passed to the sink.
   */
  catchUp(signal?: AbortSignal, timeoutMs = CAPTURE_TIMEOUT_MS): Promise<CaptureProgress> {
    const progress = this.#lastCatchUp.then(async () => {
      const error = await this.#waitForMarker(signal, timeoutMs);
      const timeUs = Math.min(...this.#segments.map((segment) => segment.marker.timeUs));
      if (error) return { timeUs, gaps: [], error };
      const gaps = await Promise.all(this.#segments.map((segment) => this.#findGaps(segment, signal, timeoutMs)));
      return { timeUs, gaps: gaps.flat(), ...(this.#error ? { error: this.#error } : {}) };
    });
    this.#lastCatchUp = progress.catch(() => undefined);
    return progress;
  }

  /** Returns an error message on failure or timeout. */
  async #waitForMarker(signal: AbortSignal | undefined, timeoutMs: number): Promise<string | undefined> {
    this.#markerSender ??= await raceWithAbort(this.#startMarkerSender(), signal);
    const markerId = this.#markersSent + 1;
    const findLagging = () => this.#segments.filter((s) => s.marker.id < markerId).map((s) => s.name);
    for (let remainingMs = timeoutMs; remainingMs > 0; remainingMs -= MARKER_RETRY_MS) {
      this.#markersSent++;
      if (!this.#error) this.#markerSender.stdin.write('\n');
      const poll = () => (this.#error || findLagging().length === 0 ? true : undefined);
      if (await pollUntil(poll, { timeoutMs: Math.min(remainingMs, MARKER_RETRY_MS), intervalMs: 2, signal }))
        return this.#error;
    }
    return `packet capture on ${findLagging().join(', ')} cannot keep up; does the lab have a forwarding loop?`;
  }

  async #startMarkerSender(): Promise<ExecStream> {
    const names = this.#segments.map((segment) => segment.name);
    const sender = await this.#engine.execStream(this.#fabric, ['nodectl', 'mark', '1', ...names]);
    let output = '';
    for (const stream of [sender.stdout, sender.stderr])
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString();
      });
    const onExit = () => {
      this.#error ??= `cannot send a marker frame on the segments: ${output.trim() || 'the sender exited'}`;
    };
    sender.stdin.on('error', onExit);
    sender.exit.then(onExit, onExit);
    return sender;
  }

  /** Requests tcpdump's statistics if its buffer can have filled up since the previous marker. */
  async #findGaps(segment: SegmentCapture, signal: AbortSignal | undefined, timeoutMs: number): Promise<CaptureGap[]> {
    const { name, marker, checked } = segment;
    segment.checked = { ...checked, ...marker };
    if (marker.frameCount - checked.frameCount < MIN_FRAMES_TO_DROP) return [];
    const next = parseDropCounts(segment).length;
    const pid = /^pid (\d+)/.exec(segment.output)?.[1] ?? '';
    await this.#engine.exec(this.#fabric, ['kill', '-USR1', pid], { signal, lane: READ_ONLY_LANE });
    const dropCount = await pollUntil(() => parseDropCounts(segment)[next], { timeoutMs, intervalMs: 2, signal });
    if (dropCount === undefined) this.#error ??= `packet capture on ${name} stopped responding`;
    if (dropCount === undefined || dropCount === checked.dropCount) return [];
    // The count can include packets that were sent after the marker.
    await this.#waitForMarker(signal, timeoutMs);
    segment.checked = { ...marker, dropCount };
    const { timeUs } = segment.marker;
    return [{ segment: name, startUs: checked.timeUs, timeUs, count: dropCount - checked.dropCount }];
  }

  async startSegment(name: string, sink: PcapSink, { signal, filter = [] }: PacketCaptureOptions = {}): Promise<void> {
    const tcpdump = await this.#engine.execStream(this.#fabric, [
      ...['nodectl', 'exec', '--tether', '--', ...shellCommand('echo "pid $$" >&2; exec "$@"')],
      // Stay root: the fabric does not have the capability to switch users.
      ...['tcpdump', '-Z', 'root', '-i', name, '-U', '--immediate-mode'],
      ...['-s', String(SNAPLEN_BYTES), '-B', String(BUFFER_KIB), '-w', '-', ...filter],
    ]);
    const segment: SegmentCapture = {
      name,
      tcpdump,
      output: '',
      hasExited: false,
      frameCount: 0,
      marker: { id: 0, timeUs: 0, frameCount: 0 },
      checked: { timeUs: 0, frameCount: 0, dropCount: 0 },
    };
    this.#segments.push(segment);
    const reader = new PcapReader();
    let encode = encodePcap;
    tcpdump.stdout.on('data', (chunk: Buffer) => {
      let frames: readonly Frame[];
      try {
        frames = reader.push(chunk);
      } catch {
        segment.output += chunk.toString(); // not pcap data: the engine reports start-up errors on stdout
        return;
      }
      sink(name, encode(frames.filter((frame) => this.#addFrame(segment, frame))));
      encode = encodePcapRecords;
    });
    tcpdump.stderr.on('data', (chunk: Buffer) => {
      segment.output += chunk.toString();
    });
    const onExit = () => {
      segment.hasExited = true;
      this.#error ??= `packet capture on ${name} ended unexpectedly`;
    };
    tcpdump.exit.then(onExit, onExit);
    const isListening = () => segment.output.includes('listening on');
    const options = { timeoutMs: CAPTURE_TIMEOUT_MS, intervalMs: 5, signal };
    await pollUntil(() => isListening() || segment.hasExited || undefined, options);
    if (!isListening())
      throw new Failure('no-capture', { segment: name, output: segment.output.replace(/^pid \d+/, '').trim() });
  }

  /** Returns whether the frame was stored. */
  #addFrame(segment: SegmentCapture, frame: Frame): boolean {
    if (this.size >= this.#maxPackets) {
      this.#error ??= `packet capture stopped after ${this.#maxPackets} packets; does the lab have a forwarding loop?`;
      for (const { tcpdump } of this.#segments) if (!tcpdump.stdin.writableEnded) tcpdump.stdin.end();
      return false;
    }
    const packet = parsePacket(frame, segment.name, segment.frameCount + 1);
    if (packet.kind === 'mark') {
      if (packet.number > segment.marker.id && packet.number <= this.#markersSent)
        segment.marker = { id: packet.number, timeUs: packet.timeUs, frameCount: segment.frameCount };
      return false;
    }
    segment.frameCount++;
    this.add(packet);
    return true;
  }

  /**
   * Stops capturing and flushes the pcap data. Returns the number of packets dropped by the kernel. Stops waiting if
   * the lab is removed.
   */
  async close(labRemoved?: AbortSignal): Promise<number> {
    this.#markerSender?.stdin.end();
    for (const { tcpdump } of this.#segments) tcpdump.stdin.end();
    const allExited = () => this.#segments.every((s) => s.hasExited) || labRemoved?.aborted || undefined;
    await pollUntil(allExited, { timeoutMs: CAPTURE_TIMEOUT_MS, intervalMs: 5 });
    return this.#segments.reduce((sum, segment) => sum + (parseDropCounts(segment).at(-1) ?? 0), 0);
  }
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
  const capture = new PacketCapture(engine, fabric, options.maxPackets ?? MAX_BUFFERED_PACKETS);
  const results = await Promise.allSettled(segments.map((s) => capture.startSegment(s, sink, options)));
  const failed = results.find((b) => b.status === 'rejected');
  if (!failed) return capture;
  await capture.close(options.labRemoved);
  throw failed.reason;
}
