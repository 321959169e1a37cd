import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { createRedactingSink } from '../../core/net/pcap.ts';
import { requireRunningLab } from '../../deploy/observe.ts';
import type { FrameViewModel } from '../../report/page/data.ts';
import { toFramePage } from '../../report/page/frames.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { type PacketCapture, startPacketCapture } from '../../runtime/fabric/capture.ts';

const FLUSH_INTERVAL_MS = 250;
const MAX_PACKETS = 20_000;
const MATCH_ALL_FILTER = 'greater 0';

/** Captures and decodes a segment's packets for the live UI. */
export class LiveCapture {
  readonly #abortController = new AbortController();
  readonly #bytes: readonly Buffer[];
  /** Identifies the pcap file in download URLs. */
  readonly id: string;
  readonly done: Promise<void>;

  private constructor(
    { id, capture, bytes }: { readonly id: string; readonly capture: PacketCapture; readonly bytes: readonly Buffer[] },
    work: (capture: PacketCapture, signal: AbortSignal) => Promise<void>,
  ) {
    this.id = id;
    this.#bytes = bytes;
    this.done = work(capture, this.#abortController.signal).finally(() => capture.close());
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
    onPackets: (batch: {
      readonly id: string;
      readonly frames: readonly FrameViewModel[];
      readonly isRunning: boolean;
    }) => void,
  ): Promise<LiveCapture> {
    const { lab, fabric } = await requireRunningLab(engine, name);
    if (!lab.segments.some((s) => s.name === segment)) throw new Error(`there is no segment "${segment}" in ${name}`);
    const bytes: Buffer[] = [];
    const id = randomUUID();
    const savePackets = createRedactingSink((_, chunk) => bytes.push(chunk), collectLabSecrets(lab));
    const capture = await startPacketCapture(engine, fabric.id, [segment], savePackets, {
      filter: filter.trim() || MATCH_ALL_FILTER,
    });
    return new LiveCapture({ id, capture, bytes }, async (source, signal) => {
      let originUs = 0;
      let count = 0;
      let nextUs = 0;
      while (!signal.aborted && !source.ended && count < MAX_PACKETS) {
        const packets = source.packetsSince(nextUs);
        originUs ||= packets[0]?.timeUs ?? 0;
        nextUs = source.latestTimeUs + 1;
        source.discardBefore(nextUs);
        count += packets.length;
        if (packets.length > 0)
          onPackets({ id, frames: packets.map((p) => toFramePage(lab, p, { originUs })), isRunning: true });
        await delay(FLUSH_INTERVAL_MS, undefined, { signal }).catch(() => undefined); // aborted by stop()
      }
      onPackets({ id, frames: [], isRunning: false });
    });
  }

  /** All packets captured so far, in pcap format. */
  get pcap(): Buffer {
    return Buffer.concat(this.#bytes);
  }

  async stop(): Promise<void> {
    this.#abortController.abort();
    await this.done;
  }
}
