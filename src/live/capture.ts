import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { Engine } from '../engine/engine.ts';
import { openWire, type PacketCapture } from '../fabric/capture.ts';
import { collectLabSecrets } from '../model/lab-secrets.ts';
import { createRedactingSink } from '../net/pcap.ts';
import type { FramePage } from '../page/data.ts';
import { decoded } from '../page/frames.ts';
import { mustRun } from '../plan/observe.ts';

const EVERY_MS = 250;
const MOST = 20_000;
const ALL = 'greater 0';

/** Captures and decodes a segment's packets for the live UI. */
export class LiveCapture {
  readonly #stop = new AbortController();
  readonly #bytes: readonly Buffer[];
  /** Identifies the pcap file in download URLs. */
  readonly id: string;
  readonly done: Promise<void>;

  private constructor(
    { id, wire, bytes }: { readonly id: string; readonly wire: PacketCapture; readonly bytes: readonly Buffer[] },
    work: (wire: PacketCapture, signal: AbortSignal) => Promise<void>,
  ) {
    this.id = id;
    this.#bytes = bytes;
    this.done = work(wire, this.#stop.signal).finally(() => wire.close());
  }

  /**
   * Starts capturing on a segment. `filter` is a pcap-filter(7) expression; an empty one matches everything.
   * `onPackets` is called several times a second, and once more when the capture stops.
   * @throws Failure if the filter is invalid.
   */
  static async open(
    engine: Engine,
    name: string,
    { segment, filter }: { readonly segment: string; readonly filter: string },
    tell: (captured: { readonly id: string; readonly frames: readonly FramePage[]; readonly runs: boolean }) => void,
  ): Promise<LiveCapture> {
    const { lab, fabric } = await mustRun(engine, name);
    if (!lab.segments.some((s) => s.name === segment)) throw new Error(`there is no segment "${segment}" in ${name}`);
    const words = ['--', filter.trim() === '' ? ALL : filter];
    const bytes: Buffer[] = [];
    const id = randomUUID();
    const savePackets = createRedactingSink((_, chunk) => bytes.push(chunk), collectLabSecrets(lab));
    const wire = await openWire(engine, fabric.id, [segment], savePackets, { filter: words });
    return new LiveCapture({ id, wire, bytes }, async (captured, signal) => {
      let [zero, count, next] = [0, 0, 0];
      while (!signal.aborted && !captured.ended && count < MOST) {
        const packets = captured.since(next).filter((p) => p.kind !== 'mark');
        zero ||= packets[0]?.at ?? 0;
        next = captured.newest + 1;
        captured.forget(next);
        count += packets.length;
        if (packets.length > 0) tell({ id, frames: packets.map((p) => decoded(lab, p, { zero })), runs: true });
        await delay(EVERY_MS, undefined, { signal }).catch(() => undefined); // aborted by stop()
      }
      tell({ id, frames: [], runs: false });
    });
  }

  /** All packets captured so far, in pcap format. */
  get pcap(): Buffer {
    return Buffer.concat(this.#bytes);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.done;
  }
}
