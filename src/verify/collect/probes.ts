import { listUnresponsiveNodes } from '../../cluster/faults/server-effects.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { Service } from '../../core/model/service.ts';
import { isAlikeService } from '../../core/model/service-classes.ts';
import { getServiceApp, getServiceRequest, listRequestOptions, speaksHttp } from '../../nodes/apps/index.ts';
import { getExpectedStatus, getRequestTimeoutMs } from '../analysis/requests.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import {
  canProbeWithoutTls,
  getProbeIntervalMs,
  getStalledIntervalMs,
  isSameSeries,
  listAllSeries,
} from '../prediction/probe-series.ts';
import { PROBE_INTERVAL_MS, PROBE_TIMEOUT_MS, type ProbeSample, parseProbeSample } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import { IdleConnections } from './idle-connections.ts';
import { HEALTHY_INTERVAL_MS } from './pace.ts';
import type { Recorder } from './recorder.ts';

/** The name of the collector that a client runs for all of its services. */
const COLLECTOR = 'probe';
/** How long a probe may take to confirm a `sync`, beyond the timeouts of its requests. */
const SYNC_MARGIN_MS = 3000;
/** A series counts as working once this many requests in a row have succeeded. */
const MIN_HEALTHY_REQUESTS = 8;

/** Builds the command of a probe for these services. See images/node/src/probe/probe.c. */
function buildProbeCommand(lab: Lab, services: readonly Service[]): readonly string[] {
  const toArgs = (service: Service) => {
    const { host, path, message } = getServiceRequest(service);
    const probeMode = canProbeWithoutTls(lab, service) ? 'http' : getServiceApp(service).client.probeMode;
    const request = speaksHttp(service) || probeMode === 'sctp' ? path : message;
    const expected = [getExpectedStatus(service) ?? 0, service.response?.contains ?? ''];
    return [probeMode, service.vip, service.port, host, request, ...expected, ...listRequestOptions(service)];
  };
  return ['probe', ...services.flatMap(toArgs).map(String)];
}

/** Returns the line that sets the rate of a probe's target. `addedMs` is the latency that faults add. */
function formatRateCommand(target: number, service: Service, intervalMs: number, addedMs = 0): string {
  const timeoutsMs = [addedMs, addedMs + (service.latencyMs ?? 0)].map((latencyMs) =>
    getRequestTimeoutMs({ latencyMs }, PROBE_TIMEOUT_MS),
  );
  return `rate ${target} ${[intervalMs, ...timeoutsMs].map(Math.ceil).join(' ')}\n`;
}

function toKey({ client, service }: ProbeSeries): string {
  return `${client} ${service.name}`;
}

function listClients(series: readonly ProbeSeries[]): readonly string[] {
  return [...new Set(series.map(({ client }) => client))];
}

interface ProbeRates {
  /** The series that are probed. */
  readonly series: readonly ProbeSeries[];
  /** Those for which a transition is pending. */
  readonly urgent?: readonly ProbeSeries[];
  readonly addedLatencyMs?: number;
  /** Set if even the shortest outage must be measured, so that a series that works keeps its rate. */
  readonly isExact?: boolean;
}

/** A connection that a program other than the probe holds, because the probe does not speak its protocol. */
interface Session extends ProbeSeries {
  readonly collector: string;
  readonly kind: 'held' | 'idle';
  readonly n: number;
  last?: ProbeSample;
}

/** Runs one probe on each client, from the first call of `setRates` to the end of the test. */
export class Probes {
  readonly #recorder: Recorder;
  readonly #receipts = new ReceiptTracker();
  readonly #synced = new Map<string, number>();
  readonly #changedDirectors = new Set<string>();
  readonly #idleConnections = new Map<string, IdleConnections>();
  /** For each series that is failing, how many requests have succeeded since its last loss. */
  readonly #failing = new Map<string, number>();
  readonly #onOutage: () => void;
  /** The series of the alike services that have taken the place of their representative. */
  readonly #addedTargets: ProbeSeries[] = [];
  #rates: ProbeRates | undefined;
  #pausedSinceUs: number | undefined;
  #minIntervalMs = 0;
  #quietIntervalMs = 0;
  /** Until when a series was last probed more slowly than one that works. */
  #coarseUntilMs = -Infinity;
  #syncCount = 0;
  #sessions: Session[] = [];
  #sessionCount = 0;

  /** @param onOutage Called when a series that was working loses a request. */
  constructor(recorder: Recorder, onOutage = () => {}) {
    this.#recorder = recorder;
    this.#onOutage = onOutage;
  }

  /** Starts the probes that are not running, and sets how often they send requests. */
  async setRates(rates: ProbeRates): Promise<void> {
    await this.#addTargets(rates.series);
    this.#rates = rates;
    const down = listUnresponsiveNodes(this.#recorder.recording.faultsAt());
    const clients = listClients(rates.series).filter((client) => !down.includes(client));
    await Promise.all(clients.map((client) => this.#start(client)));
    this.#sendRates();
  }

  /** Limits the rate of every series, or with 0 lifts that limit. */
  setMinInterval(intervalMs: number): void {
    if (Math.max(intervalMs, this.#minIntervalMs) <= PROBE_INTERVAL_MS) return;
    this.#minIntervalMs = intervalMs;
    this.#sendRates();
  }

  /** Like `setMinInterval`, but a series that works is slowed down only to `HEALTHY_INTERVAL_MS`. */
  setQuietInterval(intervalMs: number): void {
    if (this.#isCoarse) this.#coarseUntilMs = this.#recorder.clock.nowMs();
    this.#quietIntervalMs = intervalMs;
    this.#sendRates();
  }

  /** Returns whether a series may have been probed slowly in the last `periodMs`, so that its successes prove little. */
  wasCoarse(periodMs: number): boolean {
    return this.#isCoarse || this.#recorder.clock.nowMs() < this.#coarseUntilMs + periodMs;
  }

  get #isCoarse(): boolean {
    return this.#quietIntervalMs > HEALTHY_INTERVAL_MS && this.#failing.size > 0;
  }

  /** Stops or resumes the requests. Once paused, no request on a new connection is under way. */
  async setPaused(isPaused: boolean): Promise<void> {
    const startUs = this.#pausedSinceUs;
    if (isPaused === (startUs !== undefined)) return;
    const timeUs = await this.#recorder.sync();
    this.#pausedSinceUs = isPaused ? timeUs : undefined;
    this.#sendRates();
    if (startUs === undefined) await this.sync();
    else this.#recorder.record({ kind: 'pause', startUs, timeUs, directors: [...this.#changedDirectors] });
    this.#changedDirectors.clear();
  }

  /** Declares that a check changes these directors' tables during the current pause. */
  addTableChange(directors: readonly string[]): void {
    for (const name of directors) this.#changedDirectors.add(name);
  }

  get hasChangedTables(): boolean {
    return this.#changedDirectors.size > 0;
  }

  get isExact(): boolean {
    return this.#rates?.isExact === true;
  }

  get isPaused(): boolean {
    return this.#pausedSinceUs !== undefined;
  }

  /** Waits until every request that has started so far is recorded. Returns that time, and the clients that failed to report. */
  async sync(): Promise<{ readonly timeUs: number; readonly silent: readonly string[] }> {
    const recorder = this.#recorder;
    const timeUs = await recorder.sync();
    const count = ++this.#syncCount;
    const { series = [], addedLatencyMs = 0 } = this.#rates ?? {};
    const clients = listClients(series);
    for (const client of clients) recorder.writeToCollector(COLLECTOR, client, `sync ${count}\n`);
    const latencyMs = addedLatencyMs + Math.max(0, ...series.map(({ service }) => service.latencyMs ?? 0));
    const timeoutMs = getRequestTimeoutMs({ latencyMs }, PROBE_TIMEOUT_MS) + SYNC_MARGIN_MS;
    const isSilent = (client: string) => this.#synced.get(client) !== count;
    const isAwaited = (client: string) => isSilent(client) && recorder.recording.isCollecting(COLLECTOR, client);
    await recorder.waitForCollector(() => !clients.some(isAwaited), timeoutMs);
    const isResolved = async () => {
      await recorder.sync();
      this.#recordReceipts();
      return !this.#receipts.hasPendingBefore(timeUs);
    };
    const hasReceipts = !this.#receipts.hasPendingBefore(timeUs) || (await recorder.poll(isResolved, timeoutMs, 20));
    return { timeUs, silent: hasReceipts ? clients.filter(isSilent) : clients };
  }

  /** Opens connections until a series has this many active and idle ones. */
  async hold(series: ProbeSeries, active: number, idle: number): Promise<void> {
    const { buildPersistentCommand } = getServiceApp(series.service);
    if (!buildPersistentCommand) return this.#send(series, 'hold', active, idle);
    for (const kind of (['held', 'idle'] as const).filter((k) => (k === 'held' ? active : idle) > 0)) {
      if (this.#listSessions(series).some((s) => s.kind === kind && s.last?.ok !== false)) continue;
      const n = this.#sessionCount++;
      const session: Session = { ...series, kind, n, collector: `session ${n}` };
      this.#sessions.push(session);
      const onLine = (line: string) => {
        const sample = parseProbeSample(line);
        if (sample && session.last?.ok !== false) this.#recordSession(session, sample);
      };
      const command = buildPersistentCommand(series.service, kind, n);
      await this.#recorder.startCollector(session.collector, series.client, command, onLine, { readsInput: true });
    }
  }

  /** Opens one more active connection or UDP flow. An empty `source` is the client's own address. */
  add(series: ProbeSeries, source: string): void {
    this.#send(series, 'add', source);
  }

  /** Closes the held connection or UDP flow with this source port. */
  drop(series: ProbeSeries, port: number): void {
    this.#send(series, 'drop', port);
  }

  /** Sends a request on each held connection of a series. */
  wake(series: ProbeSeries): void {
    this.#send(series, 'wake');
    for (const { collector } of this.#listSessions(series))
      this.#recorder.writeToCollector(collector, series.client, '\n');
  }

  /** Gives up on the held connections of a series that have waited this long for a response, and ends its UDP flows. */
  expire(series: ProbeSeries, silenceMs: number, wakeUs: number): void {
    this.#send(series, 'expire', Math.ceil(silenceMs));
    const { nowUs } = this.#recorder.recording;
    for (const session of this.#listSessions(series)) {
      const { kind, n, last } = session;
      if (last?.ok === false || (last && last.end >= wakeUs)) continue;
      this.#recordSession(session, { kind, n, at: last?.end ?? nowUs, end: nowUs, lag: 0, ok: false, why: 'timeout' });
    }
  }

  getIdleConnections(series: ProbeSeries): IdleConnections {
    const key = toKey(series);
    const connections =
      this.#idleConnections.get(key) ??
      new IdleConnections(this.#recorder, series, buildProbeCommand(this.#recorder.lab, [series.service]));
    this.#idleConnections.set(key, connections);
    return connections;
  }

  /** Closes all held connections. */
  async release(): Promise<void> {
    for (const connections of this.#idleConnections.values()) await connections.close();
    for (const series of this.#rates?.series ?? []) this.#send(series, 'release');
    const sessions = this.#sessions.splice(0);
    await Promise.all(sessions.map(({ collector, client }) => this.#recorder.stopCollector(collector, client)));
  }

  #listTargets(client: string): readonly ProbeSeries[] {
    return [...listAllSeries(this.#recorder.lab), ...this.#addedTargets].filter((series) => series.client === client);
  }

  /** A probe gets its targets when it starts, so one that lacks any of these series is stopped. */
  async #addTargets(wanted: readonly ProbeSeries[]): Promise<void> {
    const { lab } = this.#recorder;
    const isAdded = (series: ProbeSeries) => this.#addedTargets.some((other) => isSameSeries(other, series));
    const missing = wanted.filter((series) => isAlikeService(lab, series.service.name) && !isAdded(series));
    if (missing.length === 0) return;
    await this.sync();
    await Promise.all(listClients(missing).map((client) => this.#recorder.stopCollector(COLLECTOR, client)));
    this.#addedTargets.push(...missing);
  }

  #listSessions(series: ProbeSeries): readonly Session[] {
    return this.#sessions.filter((session) => isSameSeries(session, series));
  }

  async #start(client: string): Promise<void> {
    const targets = this.#listTargets(client);
    const onLine = (line: string) => {
      const synced = /^\{"synced":(\d+)\}$/.exec(line)?.[1];
      if (synced) this.#synced.set(client, Number(synced));
      const { target = -1, ...sample } = (!synced && parseProbeSample(line)) || {};
      const series = targets[target];
      if (!series || !('kind' in sample)) return;
      if (sample.why !== 'unconfirmed') return this.#record(series, sample);
      this.#receipts.add(series, sample);
      this.#recordReceipts();
    };
    const command = buildProbeCommand(
      this.#recorder.lab,
      targets.map(({ service }) => service),
    );
    await this.#recorder.startCollector(COLLECTOR, client, command, onLine, { readsInput: true });
  }

  #record(series: ProbeSeries, sample: ProbeSample): void {
    const { service, client } = series;
    this.#recorder.record({ kind: 'sample', timeUs: sample.end, service: service.name, node: client, sample });
    if (sample.kind === 'new') this.#trackHealth(toKey(series), sample.ok);
  }

  #trackHealth(key: string, hasSucceeded: boolean): void {
    const successes = this.#failing.get(key);
    if (!hasSucceeded) {
      if (successes === undefined) this.#onOutage();
      this.#failing.set(key, 0);
    } else if (successes !== undefined) {
      this.#failing.set(key, successes + 1);
      if (successes + 1 < MIN_HEALTHY_REQUESTS) return;
      const wasCoarse = this.#isCoarse;
      this.#failing.delete(key);
      if (wasCoarse) this.#sendRates();
    }
  }

  #getMinIntervalMs(series: ProbeSeries): number {
    const maxHealthyMs = this.isExact ? 0 : HEALTHY_INTERVAL_MS;
    const maxMs = this.#failing.has(toKey(series)) ? Infinity : maxHealthyMs;
    return Math.max(this.#minIntervalMs, Math.min(this.#quietIntervalMs, maxMs));
  }

  /** While nothing happens, the background rate is enough for a series that works, unless it is the first urgent one. */
  #isResting(series: ProbeSeries, urgent: readonly ProbeSeries[]): boolean {
    const first = urgent.find(({ client }) => client === series.client);
    const isFirst = first !== undefined && isSameSeries(first, series);
    return this.#quietIntervalMs > 0 && !this.isExact && !isFirst && !this.#failing.has(toKey(series));
  }

  #recordSession(session: Session, sample: ProbeSample): void {
    session.last = sample;
    this.#record(session, sample);
  }

  #recordReceipts(): void {
    for (const [series, sample] of this.#receipts.resolve(this.#recorder.recording)) this.#record(series, sample);
  }

  #send(series: ProbeSeries, command: string, ...args: readonly (number | string)[]): void {
    const target = this.#listTargets(series.client).findIndex((other) => isSameSeries(other, series));
    this.#recorder.writeToCollector(COLLECTOR, series.client, `${[command, target, ...args].join(' ')}\n`);
  }

  #sendRates(): void {
    const { series = [], urgent = [], addedLatencyMs } = this.#rates ?? {};
    const probed = new Set(this.isPaused ? [] : series.map(toKey));
    const { lab, recording } = this.#recorder;
    const step = recording.stepAt();
    for (const client of listClients(listAllSeries(lab))) {
      const lines = this.#listTargets(client).map((target, i) => {
        const intervalMs = probed.has(toKey(target))
          ? Math.max(
              this.#getMinIntervalMs(target),
              getProbeIntervalMs(lab, series, this.#isResting(target, urgent) ? [] : urgent, target),
              getStalledIntervalMs(lab, step, target.service),
            )
          : 0;
        return formatRateCommand(i, target.service, intervalMs, addedLatencyMs);
      });
      this.#recorder.writeToCollector(COLLECTOR, client, lines.join(''));
    }
  }
}

/** Holds back the samples of one-way datagrams until the capture shows whether a real server received them in time. */
export class ReceiptTracker {
  readonly #pending = new Map<ProbeSample, ProbeSeries>();

  add(series: ProbeSeries, sample: ProbeSample): void {
    this.#pending.set(sample, series);
  }

  hasPendingBefore(timeUs: number): boolean {
    return [...this.#pending.keys()].some(({ at }) => at < timeUs);
  }

  /** Returns the samples whose results are now known. */
  resolve(recording: Recording): readonly (readonly [ProbeSeries, ProbeSample])[] {
    const [oldest] = this.#pending.keys();
    // If frames were dropped, a missing receipt proves nothing. The missing samples make the checks inconclusive.
    if (!oldest || recording.entries('gap').some(({ timeUs }) => timeUs >= oldest.at)) return [];
    const receipts = recording.packets({ startUs: oldest.at }).filter((p) => p.kind === 'receipt');
    return [...this.#pending].flatMap(([pending, series]) => {
      const { why: _, ...sample } = pending;
      const deadlineUs = sample.at + 1000 * PROBE_TIMEOUT_MS;
      const receipt = receipts.find(
        (p) => p.timeUs <= deadlineUs && p.payload.includes(` ${sample.kind} ${sample.at}`),
      );
      if (!receipt && recording.nowUs < deadlineUs) return [];
      this.#pending.delete(pending);
      const result = receipt ? { end: receipt.timeUs, ok: true } : { end: deadlineUs, why: 'timeout' };
      return [[series, { ...sample, ...result }] as const];
    });
  }
}
