import { SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { findAdvertSenders } from '../checks/sender.ts';
import { type PacketCapture, startPacketCapture } from '../fabric/capture.ts';
import type { Lab } from '../model/lab.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import type { Packet } from '../net/packet.ts';
import type { LaneData, Timeline, TimelineMarker } from '../page/data.ts';
import { packSamples } from '../page/samples.ts';
import { buildVrrpLanes } from '../page/timeline.ts';
import type { LabExecutor } from '../plan/hand.ts';
import type { ProbeSample } from '../scenario/outage.ts';
import type { LiveMasters } from './data.ts';
import { LiveProbe, type ProbeCallbacks } from './probe.ts';

/** The span of the timeline. Older samples and adverts are discarded. */
const TIMELINE_WINDOW_MS = 30_000;
/** More than the window can hold, so no samples are dropped. */
const MAX_SAMPLES = 10_000;
/** Matches VRRP adverts and address announcements. `FILTER` also matches them inside a VLAN. */
const FAILOVER_TRAFFIC = 'arp or icmp6 or ip proto 112 or ip6 proto 112';
const FILTER = [`${FAILOVER_TRAFFIC} or (vlan and (${FAILOVER_TRAFFIC}))`];

/** The packet capture and probe for one deployment of a lab. */
export class LiveSession {
  readonly #lab: Lab;
  readonly #wire: PacketCapture | undefined;
  /** How far the engine's wall clock is ahead of the local clock. */
  readonly #ahead: number;
  readonly probe: LiveProbe;
  #samples: ProbeSample[] = [];

  private constructor(
    lab: Lab,
    capture: PacketCapture | undefined,
    clockOffsetUs: number,
    { sample: forwardSample, late: onLate }: ProbeCallbacks,
  ) {
    this.#lab = lab;
    this.#wire = capture;
    this.#ahead = clockOffsetUs;
    const onSample = (result: ProbeSample) => {
      this.#samples.push(result);
      forwardSample(result);
    };
    this.probe = new LiveProbe({ sample: onSample, late: onLate });
  }

  /** Starts capturing on the VRRP segments. `callbacks` receive the probe's results. */
  static async open(executor: LabExecutor, callbacks: ProbeCallbacks, onPackets: () => void): Promise<LiveSession> {
    const { engine, running, lab, signal } = executor;
    const segments = [...new Set(lab.vrrp.map((v) => v.segment))];
    const clockOffsetUs = (await executor.now()) - Date.now() * 1000;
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
  get deaf(): boolean {
    return this.#wire?.ended === true;
  }

  /** The engine's wall clock, in microseconds. */
  get now(): number {
    return Date.now() * 1000 + this.#ahead;
  }

  /** Returns the directors currently sending adverts for each VRRP instance. */
  masters(): readonly LiveMasters[] {
    return this.#lab.vrrp.map((vrrp) => {
      const maxAgeMs = 1.5 * vrrp.advert + SCHEDULING_MARGIN_MS;
      return {
        instance: vrrp.name,
        nodes: findMasters(this.#lab, vrrp, this.#wire?.since(this.now - maxAgeMs * 1000) ?? []),
      };
    });
  }

  /** Returns the last 30 seconds, with times relative to now. The times in `marks` are in microseconds. */
  strip(marks: readonly TimelineMarker[]): Timeline {
    const { now: nowUs } = this;
    const fromUs = nowUs - TIMELINE_WINDOW_MS * 1000;
    this.#samples = this.#samples.filter((s) => s.end >= fromUs);
    this.#wire?.forget(fromUs);
    const toRelativeMs = (timeUs: number) => Math.round((timeUs - nowUs) / 100) / 10;
    const inView = this.#samples.filter((s) => s.at >= fromUs);
    const samplesOfKind = (...kinds: readonly ProbeSample['kind'][]) =>
      packSamples(
        inView.filter((s) => kinds.includes(s.kind)),
        nowUs,
        MAX_SAMPLES,
      );
    return {
      title: 'Last 30 seconds',
      from: -TIMELINE_WINDOW_MS,
      to: 0,
      probes:
        this.probe.client !== undefined || inView.length > 0
          ? [
              {
                client: this.probe.client ?? 'client',
                fresh: samplesOfKind('new'),
                held: samplesOfKind('held', 'stream'),
              },
            ]
          : [],
      marks: marks.filter((m) => m.at >= fromUs).map((m) => ({ ...m, at: toRelativeMs(m.at) })),
      lanes: buildVrrpLanes(this.#lab, this.#wire?.since(fromUs) ?? [], toRelativeMs).map((lane) =>
        this.#upToNow(lane),
      ),
      outages: [],
    };
  }

  /** Extends the current master's interval from its last advert to the present. */
  #upToNow(lane: LaneData): LaneData {
    const isMaster = this.masters().some((m) => m.instance === lane.instance && m.nodes.includes(lane.node));
    const last = lane.reigns.at(-1);
    return isMaster && last ? { ...lane, reigns: [...lane.reigns.slice(0, -1), { ...last, to: 0 }] } : lane;
  }

  /** Stops the probe and the capture. Does not wait for the capture if the lab is `gone`. */
  async close({ gone }: { readonly gone: boolean }): Promise<void> {
    this.probe.stop('probing has stopped');
    await this.#wire?.close(gone ? AbortSignal.abort() : undefined);
  }
}

/** Returns the senders of adverts, except those that stopped before another one started. */
function findMasters(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly string[] {
  const firstAdverts = findAdvertSenders(lab, vrrp, [...packets].reverse()); // reversed, so that each sender's "newest" advert is its first
  const current = findAdvertSenders(lab, vrrp, packets).filter(
    ({ node, newest }) => !firstAdverts.some((b) => b.node !== node && b.newest.at > newest.at),
  );
  return current.map((s) => s.node.name).sort();
}
