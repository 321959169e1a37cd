import { appOf } from '../apps/index.ts';
import type { Testbed } from '../checks/bed.ts';
import type { ExecStream } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { eventually } from '../eventually.ts';
import type { Service } from '../model/service.ts';
import { ObservationError } from '../plan/hand.ts';
import type { Evidence } from '../report/evidence.ts';
import { endsIn, type ProbeSample, parseSample } from './outage.ts';
import { ReceiptTracker } from './receipts.ts';

/** How often to scan the capture for one-way datagrams. */
const RECEIPTS_MS = 50;

const WATCH_DEADLINE_MS = 30_000;

/** A client that sends requests to a service continuously; see images/node/src/probe/probe.c. */
export class Probe {
  /** Time between new connections. */
  static readonly everyMs = 25;
  /** Below TCP's 1 s initial retransmission, so an attempt either succeeds first time or is lost. */
  static readonly timeoutMs = 800;
  readonly client: string;
  readonly file: string;
  readonly samples: ProbeSample[] = [];
  /** Time between new connections. Some apps need longer than the default. */
  readonly pace: number;
  readonly #runs: readonly ExecStream[];
  #receipts: NodeJS.Timeout | undefined;

  private constructor(client: string, runs: readonly ExecStream[], file: string, evidence: Evidence, pace: number) {
    this.client = client;
    this.pace = pace;
    this.#runs = runs;
    this.file = file;
    evidence.write(file, ''); // overwrite any file from an earlier run
    for (const run of runs) this.#read(run, evidence);
  }

  #read(run: ExecStream, evidence: Evidence): void {
    run.stdout.on('data', (chunk: Buffer) => evidence.append(this.file, chunk));
    eachLine(run.stdout, (line) => {
      const sample = parseSample(line);
      // A longer interval reduces precision just as a late start does, so count it as lag.
      if (sample) this.samples.push({ ...sample, lag: sample.lag + 1000 * (this.pace - Probe.everyMs) });
    });
    run.stderr.resume();
  }

  /** Polls the capture for delivered datagrams. */
  #watch(receipts: ReceiptTracker, evidence: Evidence): void {
    this.#receipts = setInterval(() => {
      const samples = receipts.next();
      this.samples.push(...samples);
      evidence.append(this.file, samples.map((s) => `${JSON.stringify(s)}\n`).join(''));
    }, RECEIPTS_MS);
  }

  /**
   * Starts probing a service with `flows` held connections. Waits until both new and held connections succeed, unless
   * `steadyTimeoutMs` is 0.
   * @throws ObservationError on timeout.
   */
  static async start(
    bed: Testbed,
    service: Service,
    client: string,
    { flows, name, steadyWithin }: { readonly flows: number; readonly name: string; readonly steadyWithin: number },
  ): Promise<Probe> {
    const file = `probe-${name}.ndjson`;
    if (appOf(service).oneWay && service.foreign)
      throw new ObservationError(
        `cannot measure ${service.name}: custom containers do not report which datagrams they receive`,
      );
    const receipts = appOf(service).oneWay ? new ReceiptTracker(bed, service, client, Probe.timeoutMs) : undefined;
    const runs = await Promise.all(commandsFor(service, flows).map((command) => bed.spawn(client, command)));
    const probe = new Probe(client, runs, file, bed.evidence, paceOf(service));
    if (receipts) probe.#watch(receipts, bed.evidence);
    if (steadyWithin === 0) return probe;
    const steady = await probe.steady(0, steadyWithin, bed.signal);
    if (steady && (await probe.#held(appOf(service).held(flows), steadyWithin, bed.signal))) return probe;
    probe.stop();
    throw new ObservationError(
      steady
        ? `service ${service.name} does not respond to ${client} on held connections`
        : `cannot measure an outage: service ${service.name} is not responding reliably to ${client}`,
    );
  }

  /** Waits until `flows` held connections have each had a response. */
  async #held(flows: number, within: number, signal: AbortSignal): Promise<boolean> {
    const look = () => {
      const open = new Set(this.samples.filter((s) => s.kind === 'held' && s.ok).map((s) => s.n));
      return open.size >= flows ? true : undefined;
    };
    return (await eventually(look, { within, every: 10, signal })) ?? false;
  }

  /** Waits for a sample that started after `timeUs`. Returns silently after 30 s. */
  async watched(until: number, signal: AbortSignal): Promise<void> {
    const look = () => (this.samples.some((s) => s.kind === 'new' && s.at > until) ? true : undefined);
    await eventually(look, { within: WATCH_DEADLINE_MS, every: 10, signal });
  }

  /** Waits until each held connection has broken or had a response after `afterUs`. Returns false on timeout. */
  async heldReported(after: number, within: number, signal: AbortSignal): Promise<boolean> {
    const look = () => {
      const held = this.samples.filter((s) => s.kind === 'held');
      const reported = new Set(held.filter((s) => s.end > after || !s.ok).map((s) => s.n));
      return held.every((s) => reported.has(s.n)) ? true : undefined;
    };
    return (await eventually(look, { within, every: 10, signal })) ?? false;
  }

  /** Waits until several consecutive connections started after `afterUs` succeed. Returns false on timeout. */
  async steady(after: number, within: number, signal: AbortSignal): Promise<boolean> {
    return this.#newest(after, (s) => s.ok, within, signal);
  }

  /** Like `waitUntilSteady`, but waits for consecutive failures. */
  async gone(after: number, within: number, signal: AbortSignal): Promise<boolean> {
    return this.#newest(after, (s) => !s.ok, within, signal);
  }

  async #newest(
    after: number,
    fits: (s: ProbeSample) => boolean,
    within: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const look = () => (endsIn(this.samples, after, fits) ? true : undefined);
    return (await eventually(look, { within: within + Probe.timeoutMs, every: 10, signal })) ?? false;
  }

  stop(): void {
    clearInterval(this.#receipts);
    for (const run of this.#runs) run.stdin.end();
  }
}

/** One probe for each of several clients. */
export class ProbeGroup {
  readonly each: readonly Probe[];

  private constructor(each: readonly Probe[]) {
    this.each = each;
  }

  /** Starts a probe on each client. If any fails to start, stops the rest. */
  static async start(
    bed: Testbed,
    service: Service,
    { clients, flows }: { readonly clients: readonly string[]; readonly flows: number },
    name: string,
    steadyWithin: number,
  ): Promise<ProbeGroup> {
    const started = await Promise.allSettled(
      clients.map((client) => {
        const own = clients.length > 1 ? `${name}-${client}` : name;
        return Probe.start(bed, service, client, { flows, name: own, steadyWithin });
      }),
    );
    const probes = new ProbeGroup(started.flatMap((s) => (s.status === 'fulfilled' ? [s.value] : [])));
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

/** Builds the probe command, plus a separate command for held connections if the app has one. */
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
