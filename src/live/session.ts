import { SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { senders } from '../checks/sender.ts';
import { openWire, type Wire } from '../fabric/capture.ts';
import type { Lab } from '../model/lab.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import type { Packet } from '../net/packet.ts';
import type { Lane, Mark, Timeline } from '../page/data.ts';
import { packed } from '../page/samples.ts';
import { lanesOf } from '../page/timeline.ts';
import type { Hand } from '../plan/hand.ts';
import type { Sample } from '../scenario/outage.ts';
import type { LiveMasters } from './data.ts';
import { LiveProbe, type ProbeHearer } from './probe.ts';

/** Milliseconds that the strip shows, and for which samples and adverts are kept. */
const STRIP_MS = 30_000;
/** More samples than a strip can have. */
const ALL = 10_000;
/** What moves VIPs: adverts, and announcements of addresses; also under a VLAN tag. */
const ANNOUNCING = 'arp or icmp6 or ip proto 112 or ip6 proto 112';
const FILTER = [`${ANNOUNCING} or (vlan and (${ANNOUNCING}))`];

/** The wires and the probe of a running lab, from `open` to `close`, for one fabric. */
export class LiveSession {
  readonly #lab: Lab;
  readonly #wire: Wire | undefined;
  /** Microseconds by which the engine's wall clock is ahead of this machine's. */
  readonly #ahead: number;
  readonly probe: LiveProbe;
  #samples: Sample[] = [];

  private constructor(lab: Lab, wire: Wire | undefined, ahead: number, { sample: tell, late }: ProbeHearer) {
    this.#lab = lab;
    this.#wire = wire;
    this.#ahead = ahead;
    const sample = (each: Sample) => {
      this.#samples.push(each);
      tell(each);
    };
    this.probe = new LiveProbe({ sample, late });
  }

  /** Begins to listen to the wires that carry VRRP; `hearer` is told what the probe gets, `heard` is called after packets. */
  static async open(hand: Hand, hearer: ProbeHearer, heard: () => void): Promise<LiveSession> {
    const { engine, running, lab, signal } = hand;
    const segments = [...new Set(lab.vrrp.map((v) => v.segment))];
    const ahead = (await hand.now()) - Date.now() * 1000;
    const wire =
      segments.length === 0
        ? undefined
        : await openWire(engine, running.fabric.id, segments, () => queueMicrotask(heard), { signal, filter: FILTER });
    return new LiveSession(lab, wire, ahead, hearer);
  }

  /** Whether it no longer hears the wires: the engine has cut it off. */
  get deaf(): boolean {
    return this.#wire?.ended === true;
  }

  /** The engine's wall clock, in microseconds. */
  get now(): number {
    return Date.now() * 1000 + this.#ahead;
  }

  /** Returns who sends adverts of each instance now. */
  masters(): readonly LiveMasters[] {
    return this.#lab.vrrp.map((vrrp) => {
      const fresh = 1.5 * vrrp.advert + SCHEDULING_MARGIN_MS;
      return {
        instance: vrrp.name,
        nodes: mastersIn(this.#lab, vrrp, this.#wire?.since(this.now - fresh * 1000) ?? []),
      };
    });
  }

  /** Returns the last half minute on one clock, whose zero is now. `marks`: in microseconds. */
  strip(marks: readonly Mark[]): Timeline {
    const { now } = this;
    const from = now - STRIP_MS * 1000;
    this.#samples = this.#samples.filter((s) => s.end >= from);
    this.#wire?.forget(from);
    const after = (at: number) => Math.round((at - now) / 100) / 10;
    const inView = this.#samples.filter((s) => s.at >= from);
    const of = (...kinds: readonly Sample['kind'][]) =>
      packed(
        inView.filter((s) => kinds.includes(s.kind)),
        now,
        ALL,
      );
    return {
      title: 'The last half minute',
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

  /** Returns a lane in which who is master now reigns until now, not until its last advert. */
  #upToNow(lane: Lane): Lane {
    const is = this.masters().some((m) => m.instance === lane.instance && m.nodes.includes(lane.node));
    const last = lane.reigns.at(-1);
    return is && last ? { ...lane, reigns: [...lane.reigns.slice(0, -1), { ...last, to: 0 }] } : lane;
  }

  /** Ends the probe and the captures. `gone`: whether the lab is gone, so that there is nothing to wait for. */
  async close({ gone }: { readonly gone: boolean }): Promise<void> {
    this.probe.stop('it has ended');
    await this.#wire?.close(gone ? AbortSignal.abort() : undefined);
  }
}

/** Returns who is master by these packets: all that sent adverts, but for those that fell silent before another began. */
function mastersIn(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly string[] {
  const begins = senders(lab, vrrp, [...packets].reverse()); // the first advert of each, in place of the newest
  const heard = senders(lab, vrrp, packets).filter(
    ({ node, newest }) => !begins.some((b) => b.node !== node && b.newest.at > newest.at),
  );
  return heard.map((s) => s.node.name).sort();
}
