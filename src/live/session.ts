import { SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { senders } from '../checks/sender.ts';
import { openWire, type PacketCapture } from '../fabric/capture.ts';
import type { Lab } from '../model/lab.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import type { Packet } from '../net/packet.ts';
import type { LaneData, Timeline, TimelineMarker } from '../page/data.ts';
import { packed } from '../page/samples.ts';
import { lanesOf } from '../page/timeline.ts';
import type { LabExecutor } from '../plan/hand.ts';
import type { ProbeSample } from '../scenario/outage.ts';
import type { LiveMasters } from './data.ts';
import { LiveProbe, type ProbeCallbacks } from './probe.ts';

/** The span of the timeline. Older samples and adverts are discarded. */
const STRIP_MS = 30_000;
/** More than the window can hold, so no samples are dropped. */
const ALL = 10_000;
/** Matches VRRP adverts and address announcements. `FILTER` also matches them inside a VLAN. */
const ANNOUNCING = 'arp or icmp6 or ip proto 112 or ip6 proto 112';
const FILTER = [`${ANNOUNCING} or (vlan and (${ANNOUNCING}))`];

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
    wire: PacketCapture | undefined,
    ahead: number,
    { sample: tell, late }: ProbeCallbacks,
  ) {
    this.#lab = lab;
    this.#wire = wire;
    this.#ahead = ahead;
    const sample = (each: ProbeSample) => {
      this.#samples.push(each);
      tell(each);
    };
    this.probe = new LiveProbe({ sample, late });
  }

  /** Starts capturing on the VRRP segments. `callbacks` receive the probe's results. */
  static async open(hand: LabExecutor, hearer: ProbeCallbacks, heard: () => void): Promise<LiveSession> {
    const { engine, running, lab, signal } = hand;
    const segments = [...new Set(lab.vrrp.map((v) => v.segment))];
    const ahead = (await hand.now()) - Date.now() * 1000;
    const wire =
      segments.length === 0
        ? undefined
        : await openWire(engine, running.fabric.id, segments, () => queueMicrotask(heard), { signal, filter: FILTER });
    return new LiveSession(lab, wire, ahead, hearer);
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
      const fresh = 1.5 * vrrp.advert + SCHEDULING_MARGIN_MS;
      return {
        instance: vrrp.name,
        nodes: mastersIn(this.#lab, vrrp, this.#wire?.since(this.now - fresh * 1000) ?? []),
      };
    });
  }

  /** Returns the last 30 seconds, with times relative to now. The times in `marks` are in microseconds. */
  strip(marks: readonly TimelineMarker[]): Timeline {
    const { now } = this;
    const from = now - STRIP_MS * 1000;
    this.#samples = this.#samples.filter((s) => s.end >= from);
    this.#wire?.forget(from);
    const after = (at: number) => Math.round((at - now) / 100) / 10;
    const inView = this.#samples.filter((s) => s.at >= from);
    const of = (...kinds: readonly ProbeSample['kind'][]) =>
      packed(
        inView.filter((s) => kinds.includes(s.kind)),
        now,
        ALL,
      );
    return {
      title: 'Last 30 seconds',
      from: -STRIP_MS,
      to: 0,
      probes:
        this.probe.client !== undefined || inView.length > 0
          ? [{ client: this.probe.client ?? 'client', fresh: of('new'), held: of('held', 'stream') }]
          : [],
      marks: marks.filter((m) => m.at >= from).map((m) => ({ ...m, at: after(m.at) })),
      lanes: lanesOf(this.#lab, this.#wire?.since(from) ?? [], after).map((lane) => this.#upToNow(lane)),
      outages: [],
    };
  }

  /** Extends the current master's interval from its last advert to the present. */
  #upToNow(lane: LaneData): LaneData {
    const is = this.masters().some((m) => m.instance === lane.instance && m.nodes.includes(lane.node));
    const last = lane.reigns.at(-1);
    return is && last ? { ...lane, reigns: [...lane.reigns.slice(0, -1), { ...last, to: 0 }] } : lane;
  }

  /** Stops the probe and the capture. Does not wait for the capture if the lab is `gone`. */
  async close({ gone }: { readonly gone: boolean }): Promise<void> {
    this.probe.stop('probing has stopped');
    await this.#wire?.close(gone ? AbortSignal.abort() : undefined);
  }
}

/** Returns the senders of adverts, except those that stopped before another one started. */
function mastersIn(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly string[] {
  const begins = senders(lab, vrrp, [...packets].reverse()); // reversed, so that each sender's "newest" advert is its first
  const heard = senders(lab, vrrp, packets).filter(
    ({ node, newest }) => !begins.some((b) => b.node !== node && b.newest.at > newest.at),
  );
  return heard.map((s) => s.node.name).sort();
}
