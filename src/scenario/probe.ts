import { appOf } from '../apps/index.ts';
import type { Bed } from '../checks/bed.ts';
import type { ExecStream } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { eventually } from '../eventually.ts';
import type { Service } from '../model/service.ts';
import { CannotObserve } from '../plan/hand.ts';
import type { Evidence } from '../report/evidence.ts';
import { endsIn, parseSample, type Sample } from './outage.ts';
import { Receipts } from './receipts.ts';

/** Milliseconds between two looks at the wires for datagrams that nobody answers. */
const RECEIPTS_MS = 50;

/** Longest time for watching, in milliseconds. */
const WATCH_DEADLINE_MS = 30_000;

/** A client that sends requests to a service continuously; see images/node/src/probe/probe.c. */
export class Probe {
  /** Milliseconds between two new connections. */
  static readonly everyMs = 25;
  /** Below TCP's first retransmission after 1 s: an attempt is answered at once, or it is lost. */
  static readonly timeoutMs = 800;
  readonly client: string;
  readonly file: string;
  readonly samples: Sample[] = [];
  /** Milliseconds between two of its connections: its app's own pace, if that is slower. */
  readonly pace: number;
  readonly #runs: readonly ExecStream[];
  #receipts: NodeJS.Timeout | undefined;

  private constructor(client: string, runs: readonly ExecStream[], file: string, evidence: Evidence, pace: number) {
    this.client = client;
    this.pace = pace;
    this.#runs = runs;
    this.file = file;
    evidence.write(file, ''); // a report's folder may have been used before
    for (const run of runs) this.#read(run, evidence);
  }

  #read(run: ExecStream, evidence: Evidence): void {
    run.stdout.on('data', (chunk: Buffer) => evidence.append(this.file, chunk));
    eachLine(run.stdout, (line) => {
      const sample = parseSample(line);
      // A slower pace makes the times of an outage less exact, as a late start does.
      if (sample) this.samples.push({ ...sample, lag: sample.lag + 1000 * (this.pace - Probe.everyMs) });
    });
    run.stderr.resume();
  }

  /** Reads from the wires, again and again, which datagrams have arrived. */
  #watch(receipts: Receipts, evidence: Evidence): void {
    this.#receipts = setInterval(() => {
      const samples = receipts.next();
      this.samples.push(...samples);
      evidence.append(this.file, samples.map((s) => `${JSON.stringify(s)}\n`).join(''));
    }, RECEIPTS_MS);
  }

  /**
   * Starts to probe a service from a client, with `flows` held connections; returns when it is answered steadily, and
   * on each of these connections. Throws CannotObserve if that takes longer than `steadyWithin` milliseconds; 0: does not
   * wait for it.
   */
  static async start(
    bed: Bed,
    service: Service,
    client: string,
    { flows, name, steadyWithin }: { readonly flows: number; readonly name: string; readonly steadyWithin: number },
  ): Promise<Probe> {
    const file = `probe-${name}.ndjson`;
    if (appOf(service).oneWay && service.foreign)
      throw new CannotObserve(`nobody tells which datagrams of ${service.name} your own containers receive`);
    const receipts = appOf(service).oneWay ? new Receipts(bed, service, client, Probe.timeoutMs) : undefined;
    const runs = await Promise.all(commandsFor(service, flows).map((command) => bed.spawn(client, command)));
    const probe = new Probe(client, runs, file, bed.evidence, paceOf(service));
    if (receipts) probe.#watch(receipts, bed.evidence);
    if (steadyWithin === 0) return probe;
    const steady = await probe.steady(0, steadyWithin, bed.signal);
    if (steady && (await probe.#held(appOf(service).held(flows), steadyWithin, bed.signal))) return probe;
    probe.stop();
    throw new CannotObserve(
      steady
        ? `service ${service.name} does not answer ${client} on connections that are held`
        : `service ${service.name} does not answer ${client} steadily, so nothing can be measured`,
    );
  }

  /** Waits until this many held connections have been answered. */
  async #held(flows: number, within: number, signal: AbortSignal): Promise<boolean> {
    const look = () => {
      const open = new Set(this.samples.filter((s) => s.kind === 'held' && s.ok).map((s) => s.n));
      return open.size >= flows ? true : undefined;
    };
    return (await eventually(look, { within, every: 10, signal })) ?? false;
  }

  /** Waits until connections have been started up to a time (microseconds), and have ended. */
  async watched(until: number, signal: AbortSignal): Promise<void> {
    const look = () => (this.samples.some((s) => s.kind === 'new' && s.at > until) ? true : undefined);
    await eventually(look, { within: WATCH_DEADLINE_MS, every: 10, signal });
  }

  /**
   * Waits until each held connection was answered after a time (microseconds), or has broken. Returns false at the
   * deadline (milliseconds).
   */
  async heldReported(after: number, within: number, signal: AbortSignal): Promise<boolean> {
    const look = () => {
      const held = this.samples.filter((s) => s.kind === 'held');
      const reported = new Set(held.filter((s) => s.end > after || !s.ok).map((s) => s.n));
      return held.every((s) => reported.has(s.n)) ? true : undefined;
    };
    return (await eventually(look, { within, every: 10, signal })) ?? false;
  }

  /**
   * Waits until several consecutive connections, started after a time (microseconds), are answered. Returns false at
   * the deadline (milliseconds).
   */
  async steady(after: number, within: number, signal: AbortSignal): Promise<boolean> {
    return this.#newest(after, (s) => s.ok, within, signal);
  }

  /** Waits in the same way until they all fail. */
  async gone(after: number, within: number, signal: AbortSignal): Promise<boolean> {
    return this.#newest(after, (s) => !s.ok, within, signal);
  }

  async #newest(after: number, fits: (s: Sample) => boolean, within: number, signal: AbortSignal): Promise<boolean> {
    const look = () => (endsIn(this.samples, after, fits) ? true : undefined);
    return (await eventually(look, { within: within + Probe.timeoutMs, every: 10, signal })) ?? false;
  }

  stop(): void {
    clearInterval(this.#receipts);
    for (const run of this.#runs) run.stdin.end();
  }
}

/** Several clients that send requests to a service continuously, each with its own probe. */
export class Probes {
  readonly each: readonly Probe[];

  private constructor(each: readonly Probe[]) {
    this.each = each;
  }

  /** Starts a probe on each client; see Probe.start. If one throws, none stays. */
  static async start(
    bed: Bed,
    service: Service,
    { clients, flows }: { readonly clients: readonly string[]; readonly flows: number },
    name: string,
    steadyWithin: number,
  ): Promise<Probes> {
    const started = await Promise.allSettled(
      clients.map((client) => {
        const own = clients.length > 1 ? `${name}-${client}` : name;
        return Probe.start(bed, service, client, { flows, name: own, steadyWithin });
      }),
    );
    const probes = new Probes(started.flatMap((s) => (s.status === 'fulfilled' ? [s.value] : [])));
    const failed = started.find((s) => s.status === 'rejected');
    if (!failed) return probes;
    probes.stop();
    throw failed.reason;
  }

  stop(): void {
    for (const probe of this.each) probe.stop();
  }
}

function paceOf(service: Service): number {
  return appOf(service).pace ?? Probe.everyMs;
}

/**
 * Returns the commands that send requests to a service continuously: new connections, and held ones, from the same
 * program or one of the app's own. `everyMs`: milliseconds between two new connections.
 */
export function commandsFor(
  service: Service,
  flows: number,
  everyMs: number = paceOf(service),
): readonly (readonly string[])[] {
  const { vip, port } = service;
  const app = appOf(service);
  const times = [String(everyMs), String(Probe.timeoutMs)];
  const fresh = ['probe', app.asked.probe, vip, String(port), ...times, String(flows)];
  const hold = app.hold?.(service);
  return hold ? [fresh, hold] : [fresh];
}
