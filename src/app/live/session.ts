import type { Lab } from '../../core/model/lab.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { Packet } from '../../core/net/packet.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import type { InstanceMasters, TableView, Timeline } from '../../report/page/data.ts';
import { buildTimeline } from '../../report/page/timeline.ts';
import { type PacketCapture, startPacketCapture } from '../../runtime/fabric/capture.ts';
import { findAdvertSenders } from '../../verify/analysis/vrrp-sender.ts';
import { SCHEDULING_MARGIN_MS } from '../../verify/prediction/budget.ts';
import type { RecordingEntry } from '../../verify/recording/entries.ts';
import { packetHistoryUs } from '../../verify/recording/recording.ts';
import { LiveProbe, type ProbeCallbacks } from './probe.ts';

/** The span of the timeline. Older samples and adverts are discarded. */
const TIMELINE_WINDOW_MS = 30_000;
/** More than the window can hold, so no samples are dropped. */
const MAX_SAMPLES = 10_000;
/** Matches VRRP adverts and address announcements. `FILTER` also matches them inside a VLAN. */
const FAILOVER_TRAFFIC = 'arp or icmp6 or ip proto 112 or ip6 proto 112';
const FILTER = `${FAILOVER_TRAFFIC} or (vlan and (${FAILOVER_TRAFFIC}))`;

/** The packet capture and the probe (a client that keeps sending requests) for one deployment of a lab. */
export class LiveSession {
  readonly #lab: Lab;
  readonly #capture: PacketCapture | undefined;
  /** How far the engine's wall clock is ahead of the local clock. */
  readonly #clockOffsetUs: number;
  readonly probe: LiveProbe;
  #samples: RecordingEntry<'sample'>[] = [];
  #tables: (TableView & { readonly timeUs: number })[] = [];

  private constructor(lab: Lab, capture: PacketCapture | undefined, clockOffsetUs: number, callbacks: ProbeCallbacks) {
    this.#lab = lab;
    this.#capture = capture;
    this.#clockOffsetUs = clockOffsetUs;
    const onSample: ProbeCallbacks['onSample'] = (sample, node, service) => {
      this.#samples.push({ kind: 'sample', timeUs: sample.end, node, service, sample });
      callbacks.onSample(sample, node, service);
    };
    this.probe = new LiveProbe({ ...callbacks, onSample });
  }

  /** Starts capturing on the VRRP segments. `callbacks` receive the probe's results. */
  static async open(executor: LabExecutor, callbacks: ProbeCallbacks, onPackets: () => void): Promise<LiveSession> {
    const { engine, running, lab, signal } = executor;
    const segments = [...new Set(lab.vrrp.map((v) => v.segment))];
    const clockOffsetUs = (await executor.nowUs()) - Date.now() * 1000;
    const capture =
      segments.length === 0
        ? undefined
        : await startPacketCapture(engine, running.fabric.id, segments, () => queueMicrotask(onPackets), {
            signal,
            filter: FILTER,
          });
    return new LiveSession(lab, capture, clockOffsetUs, callbacks);
  }

  /** Whether the engine has closed the capture. */
  get isDisconnected(): boolean {
    return this.#capture?.ended === true;
  }

  /** The engine's wall clock, in microseconds. */
  get nowUs(): number {
    return Date.now() * 1000 + this.#clockOffsetUs;
  }

  /** Returns the directors currently sending adverts for each VRRP instance. */
  getMasters(): readonly InstanceMasters[] {
    return this.#lab.vrrp.map((vrrp) => {
      const maxAgeMs = 1.5 * vrrp.advertIntervalMs + SCHEDULING_MARGIN_MS;
      return {
        instance: vrrp.name,
        nodes: findMasters(this.#lab, vrrp, this.#capture?.packetsSince(this.nowUs - maxAgeMs * 1000) ?? []),
      };
    });
  }

  addTables(tables: readonly TableView[]): void {
    this.#tables.push(...tables.map((table) => ({ ...table, timeUs: this.nowUs })));
  }

  /** Returns the last 30 seconds, with times relative to now. */
  buildTimeline(faults: readonly RecordingEntry<'fault'>[]): Timeline {
    const { nowUs } = this;
    const startUs = nowUs - TIMELINE_WINDOW_MS * 1000;
    // What happened just before the window says who is master at its start.
    const historyUs = startUs - packetHistoryUs(this.#lab);
    this.#capture?.discardBefore(historyUs);
    this.#samples = this.#samples.filter(({ sample }) => sample.at >= startUs);
    const initialTables = new Map(this.#tables.filter((t) => t.timeUs < startUs).map((t) => [t.node, t]));
    this.#tables = [...initialTables.values(), ...this.#tables.filter((t) => t.timeUs >= startUs)];
    const entries = [...this.#samples, ...faults.filter(({ timeUs }) => timeUs >= historyUs)];
    return buildTimeline(
      { lab: this.#lab, entries, packets: this.#capture?.packetsSince(historyUs) ?? [] },
      this.#tables.map(({ timeUs, ...table }) => ({ ...table, timeMs: (timeUs - nowUs) / 1000 })),
      { startUs, endUs: nowUs, originUs: nowUs },
      MAX_SAMPLES,
    );
  }

  /** Stops the probe and the capture. Does not wait for the capture if the lab is `gone`. */
  async close({ gone }: { readonly gone: boolean }): Promise<void> {
    this.probe.stop('probing has stopped');
    await this.#capture?.close(gone ? AbortSignal.abort() : undefined);
  }
}

/** Returns the senders of adverts, except those that stopped before another one started. */
function findMasters(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly string[] {
  const firstAdverts = findAdvertSenders(lab, vrrp, [...packets].reverse()); // reversed, so that each sender's "newest" advert is its first
  const current = findAdvertSenders(lab, vrrp, packets).filter(
    ({ node, newest }) => !firstAdverts.some((b) => b.node !== node && b.newest.timeUs > newest.timeUs),
  );
  return current.map((s) => s.node.name).sort();
}
