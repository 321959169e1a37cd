import type { Service } from '../../core/model/service.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { ExecStream } from '../../runtime/engine/engine.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';
import type { Testbed } from '../checks/testbed.ts';
import type { Evidence } from '../results/evidence.ts';
import { latestSamplesMatch, type ProbeSample, parseProbeSample } from './outage.ts';
import { ReceiptTracker } from './receipts.ts';

/** How often to scan the capture for one-way datagrams. */
const RECEIPT_POLL_INTERVAL_MS = 50;

const SAMPLE_TIMEOUT_MS = 30_000;

/** A client that sends requests to a service continuously; see images/node/src/probe/probe.c. */
export class Probe {
  /** Time between new connections. */
  static readonly defaultIntervalMs = 25;
  /** Below TCP's 1 s initial retransmission, so an attempt either succeeds first time or is lost. */
  static readonly timeoutMs = 800;
  readonly client: string;
  readonly file: string;
  readonly samples: ProbeSample[] = [];
  /** Time between new connections. Some apps need longer than the default. */
  readonly intervalMs: number;
  readonly #streams: readonly ExecStream[];
  #receiptTimer: NodeJS.Timeout | undefined;

  private constructor(
    client: string,
    streams: readonly ExecStream[],
    file: string,
    evidence: Evidence,
    intervalMs: number,
  ) {
    this.client = client;
    this.intervalMs = intervalMs;
    this.#streams = streams;
    this.file = file;
    evidence.write(file, ''); // overwrite any file from an earlier run
    for (const stream of streams) this.#readSamples(stream, evidence);
  }

  #readSamples(stream: ExecStream, evidence: Evidence): void {
    stream.stdout.on('data', (chunk: Buffer) => evidence.append(this.file, chunk));
    forEachLine(stream.stdout, (line) => {
      const sample = parseProbeSample(line);
      // A longer interval reduces precision just as a late start does, so count it as lag.
      if (sample)
        this.samples.push({ ...sample, lag: sample.lag + 1000 * (this.intervalMs - Probe.defaultIntervalMs) });
    });
    stream.stderr.resume();
  }

  /** Polls the capture for delivered datagrams. */
  #pollReceipts(receipts: ReceiptTracker, evidence: Evidence): void {
    this.#receiptTimer = setInterval(() => {
      const samples = receipts.poll();
      this.samples.push(...samples);
      evidence.append(this.file, samples.map((s) => `${JSON.stringify(s)}\n`).join(''));
    }, RECEIPT_POLL_INTERVAL_MS);
  }

  /**
   * Starts probing a service with `flows` held connections. Waits until both new and held connections succeed, unless
   * `steadyTimeoutMs` is 0.
   * @throws ObservationError on timeout.
   */
  static async start(
    testbed: Testbed,
    service: Service,
    client: string,
    {
      flows,
      name,
      steadyTimeoutMs,
    }: { readonly flows: number; readonly name: string; readonly steadyTimeoutMs: number },
  ): Promise<Probe> {
    const file = `probe-${name}.ndjson`;
    if (getServiceApp(service).oneWay && service.usesCustomContainers)
      throw new ObservationError(
        `cannot measure ${service.name}: custom containers do not report which datagrams they receive`,
      );
    const receipts = getServiceApp(service).oneWay
      ? new ReceiptTracker(testbed, service, client, Probe.timeoutMs)
      : undefined;
    const streams = await Promise.all(
      buildProbeCommands(service, flows).map((command) => testbed.spawn(client, command)),
    );
    const probe = new Probe(client, streams, file, testbed.evidence, probeIntervalMs(service));
    if (receipts) probe.#pollReceipts(receipts, testbed.evidence);
    if (steadyTimeoutMs === 0) return probe;
    const steady = await probe.waitUntilSteady(0, steadyTimeoutMs, testbed.signal);
    if (
      steady &&
      (await probe.#waitForHeldOpen(
        getServiceApp(service).countPersistentFlows(flows),
        steadyTimeoutMs,
        testbed.signal,
      ))
    )
      return probe;
    probe.stop();
    throw new ObservationError(
      steady
        ? `service ${service.name} does not respond to ${client} on held connections`
        : `cannot measure an outage: service ${service.name} is not responding reliably to ${client}`,
    );
  }

  /** Waits until `flows` held connections have each had a response. */
  async #waitForHeldOpen(flows: number, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    const poll = () => {
      const open = new Set(this.samples.filter((s) => s.kind === 'held' && s.ok).map((s) => s.n));
      return open.size >= flows ? true : undefined;
    };
    return (await pollUntil(poll, { timeoutMs, intervalMs: 10, signal })) ?? false;
  }

  /** Waits for a sample that started after `timeUs`. Returns silently after 30 s. */
  async waitForSampleAfter(timeUs: number, signal: AbortSignal): Promise<void> {
    const poll = () => (this.samples.some((s) => s.kind === 'new' && s.at > timeUs) ? true : undefined);
    await pollUntil(poll, { timeoutMs: SAMPLE_TIMEOUT_MS, intervalMs: 10, signal });
  }

  /** Waits until each held connection has broken or had a response after `afterUs`. Returns false on timeout. */
  async waitForHeldResults(afterUs: number, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    const poll = () => {
      const held = this.samples.filter((s) => s.kind === 'held');
      const reported = new Set(held.filter((s) => s.end > afterUs || !s.ok).map((s) => s.n));
      return held.every((s) => reported.has(s.n)) ? true : undefined;
    };
    return (await pollUntil(poll, { timeoutMs, intervalMs: 10, signal })) ?? false;
  }

  /** Waits until several consecutive connections started after `afterUs` succeed. Returns false on timeout. */
  async waitUntilSteady(afterUs: number, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#waitForLatest(afterUs, (s) => s.ok, timeoutMs, signal);
  }

  /** Like `waitUntilSteady`, but waits for consecutive failures. */
  async waitUntilDown(afterUs: number, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#waitForLatest(afterUs, (s) => !s.ok, timeoutMs, signal);
  }

  async #waitForLatest(
    afterUs: number,
    predicate: (s: ProbeSample) => boolean,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const poll = () => (latestSamplesMatch(this.samples, afterUs, predicate) ? true : undefined);
    return (await pollUntil(poll, { timeoutMs: timeoutMs + Probe.timeoutMs, intervalMs: 10, signal })) ?? false;
  }

  stop(): void {
    clearInterval(this.#receiptTimer);
    for (const stream of this.#streams) stream.stdin.end();
  }
}

/** One probe for each of several clients. */
export class ProbeGroup {
  readonly probes: readonly Probe[];

  private constructor(probes: readonly Probe[]) {
    this.probes = probes;
  }

  /** Starts a probe on each client. If any fails to start, stops the rest. */
  static async start(
    testbed: Testbed,
    service: Service,
    { clients, flows }: { readonly clients: readonly string[]; readonly flows: number },
    name: string,
    steadyTimeoutMs: number,
  ): Promise<ProbeGroup> {
    const started = await Promise.allSettled(
      clients.map((client) => {
        const probeName = clients.length > 1 ? `${name}-${client}` : name;
        return Probe.start(testbed, service, client, { flows, name: probeName, steadyTimeoutMs });
      }),
    );
    const group = new ProbeGroup(started.flatMap((s) => (s.status === 'fulfilled' ? [s.value] : [])));
    const failed = started.find((s) => s.status === 'rejected');
    if (!failed) return group;
    group.stop();
    throw failed.reason;
  }

  stop(): void {
    for (const probe of this.probes) probe.stop();
  }
}

function probeIntervalMs(service: Service): number {
  return getServiceApp(service).probeIntervalMs ?? Probe.defaultIntervalMs;
}

/** Builds the probe command, plus a separate command for held connections if the app has one. */
export function buildProbeCommands(
  service: Service,
  flows: number,
  intervalMs: number = probeIntervalMs(service),
): readonly (readonly string[])[] {
  const { vip, port } = service;
  const app = getServiceApp(service);
  const timingArgs = [String(intervalMs), String(Probe.timeoutMs)];
  const probeCommand = ['probe', app.client.probeMode, vip, String(port), ...timingArgs, String(flows)];
  const holdCommand = app.buildPersistentCommand?.(service);
  return holdCommand ? [probeCommand, holdCommand] : [probeCommand];
}
