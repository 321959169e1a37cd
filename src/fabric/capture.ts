import { type Engine, type ExecStream, LOOK } from '../engine/engine.ts';
import { eventually } from '../eventually.ts';
import { Failure } from '../failure.ts';
import type { Packet } from '../net/packet.ts';
import { parsePacket } from '../net/parse-packet.ts';
import { type Frame, PcapReader } from '../net/pcap.ts';

/** Receives raw pcap data as it arrives, so that it can be saved as evidence. */
export type PcapSink = (segment: string, bytes: Buffer) => void;

/**
 * Capturing stops above this many buffered packets. It is nearly twice the most observed in one step (333,000 in 49 s
 * for dr-ospf on a busy machine), but a forwarding loop reaches it in seconds.
 */
const MOST_PACKETS = 600_000;

/**
 * tcpdump's snapshot length and buffer size. Without a snapshot length, every queued frame reserves space for the
 * largest possible frame, and a busy machine drops packets.
 */
const FRAME_BYTES = 2048;
const BUFFER_KIB = 8192;

/** Timeout for starting, flushing or stopping a capture. */
const DEADLINE_MS = 10_000;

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
  readonly #newestMark = new Map<string, number>();
  #marks = 0;
  #flooded = false;
  #ended = false;
  #lost = 0;
  readonly #most: number;

  constructor(most: number) {
    this.#most = most;
  }

  /** Whether any tcpdump process has exited, in which case later packets are missing. */
  get ended(): boolean {
    return this.#ended;
  }

  /** Returns the buffered packets captured at or after `timeUs`, in time order. */
  since(at: number): readonly Packet[] {
    const parts = [...this.#packets.values()].map((packets) => packets.slice(firstAt(packets, at)));
    return parts.reduce(merged, []);
  }

  /** Drops older packets from memory. They remain in the saved pcap data. */
  forget(before: number): void {
    for (const [segment, packets] of this.#packets) this.#packets.set(segment, packets.slice(firstAt(packets, before)));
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
    within = DEADLINE_MS,
  ): Promise<string | undefined> {
    const number = ++this.#marks;
    const { code, stderr } = await engine.exec(fabric, ['nodectl', 'mark', String(number), ...this.#segments], {
      signal,
      lane: LOOK,
    });
    if (code !== 0) return `cannot send a marker frame on the segments: ${stderr.trim()}`;
    const late = () => this.#segments.filter((s) => (this.#newestMark.get(s) ?? 0) < number);
    const look = () => (this.#flooded || late().length === 0 ? true : undefined);
    await eventually(look, { within, every: 5, signal });
    if (this.#flooded)
      return `packet capture stopped after ${this.#most} packets; does the lab have a forwarding loop?`;
    if (late().length > 0)
      return `packet capture on ${late().join(' and ')} cannot keep up; does the lab have a forwarding loop?`;
    return undefined;
  }

  /** The timestamp of the latest frame, or 0 if there is none. */
  get newest(): number {
    return Math.max(0, ...[...this.#packets.values()].map((packets) => packets.at(-1)?.at ?? 0));
  }

  async capture(
    engine: Engine,
    fabric: string,
    segment: string,
    keep: PcapSink,
    { signal, filter = [] }: PacketCaptureOptions = {},
  ): Promise<void> {
    const run = await engine.execStream(fabric, [
      'nodectl',
      'exec',
      '--tether',
      '--',
      'tcpdump',
      // Stay root: the fabric does not have the capability to switch users.
      ...['-Z', 'root'],
      ...['-i', segment],
      '-U',
      '--immediate-mode',
      ...['-s', String(FRAME_BYTES), '-B', String(BUFFER_KIB)],
      '-w',
      '-',
      ...filter,
    ]);
    this.#captures.push(run);
    this.#segments.push(segment);
    const reader = new PcapReader();
    let said = '';
    run.stdout.on('data', (chunk: Buffer) => {
      if (this.#flooded) return;
      let frames: readonly Frame[];
      try {
        frames = reader.push(chunk);
      } catch {
        said += chunk.toString(); // not pcap data: the engine reports start-up errors on stdout
        return;
      }
      keep(segment, chunk);
      for (const frame of frames) this.#add(parsePacket(frame, segment));
    });
    let ended = false;
    run.exit
      .catch(() => undefined)
      .then(() => {
        ended = true;
        this.#ended = true;
      });
    run.stderr.on('data', (chunk: Buffer) => {
      said += chunk.toString();
      // tcpdump's final summary.
      const lost = /(\d+) packets? dropped by kernel/.exec(said);
      if (!lost) return;
      this.#lost += Number(lost[1]);
      said = '';
    });
    const listening = () => said.includes('listening on');
    await eventually(() => (listening() || ended ? true : undefined), { within: DEADLINE_MS, every: 5, signal });
    if (!listening()) throw new Failure('no-capture', { segment, said: said.trim() });
  }

  #add(packet: Packet): void {
    if (packet.kind === 'mark')
      this.#newestMark.set(packet.segment, Math.max(packet.number, this.#newestMark.get(packet.segment) ?? 0));
    if (++this.#count > this.#most) {
      this.#flooded = true;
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
  async close(gone?: AbortSignal): Promise<number> {
    for (const capture of this.#captures) capture.stdin.end();
    let over = false;
    void Promise.allSettled(this.#captures.map((c) => c.exit)).then(() => {
      over = true;
    });
    await eventually(() => (over || gone?.aborted ? true : undefined), { within: DEADLINE_MS, every: 5 });
    return this.#lost;
  }
}

/** Merges two lists that are sorted by time. */
function merged(some: Packet[], others: Packet[]): Packet[] {
  if (some.length === 0) return others;
  const all: Packet[] = [];
  let next = 0;
  for (const packet of some) {
    for (let other = others[next]; other && other.at < packet.at; other = others[++next]) all.push(other);
    all.push(packet);
  }
  return all.concat(others.slice(next));
}

/** Returns the index of the first packet at or after a time. */
function firstAt(packets: readonly Packet[], at: number): number {
  let low = 0;
  let high = packets.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((packets[middle]?.at ?? 0) < at) low = middle + 1;
    else high = middle;
  }
  return low;
}

export interface PacketCaptureOptions {
  readonly signal?: AbortSignal;
  /** Aborted when the lab is removed. */
  readonly gone?: AbortSignal;
  /** A pcap-filter(7) expression as arguments. Marker frames are only captured without a filter. */
  readonly filter?: readonly string[];
  /** Capturing stops when more packets than this are buffered. */
  readonly most?: number;
}

/** Returns whether a fabric command is an unfiltered capture, as started by tests and measurements. */
export function capturesAll(command: readonly string[]): boolean {
  return command.includes('tcpdump') && command.includes(String(BUFFER_KIB)) && command.at(-1) === '-';
}

/**
 * Starts capturing on every segment and waits until all captures are listening. If one fails to start, stops the
 * others.
 */
export async function openWire(
  engine: Engine,
  fabric: string,
  segments: readonly string[],
  keep: PcapSink,
  listening: PacketCaptureOptions = {},
): Promise<PacketCapture> {
  const wire = new PacketCapture(listening.most ?? MOST_PACKETS);
  const begun = await Promise.allSettled(segments.map((s) => wire.capture(engine, fabric, s, keep, listening)));
  const failed = begun.find((b) => b.status === 'rejected');
  if (!failed) return wire;
  await wire.close(listening.gone);
  throw failed.reason;
}
