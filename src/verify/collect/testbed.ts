import { ObservationError } from '../../core/errors/observation-error.ts';
import type { EventSink } from '../../core/events.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { requireKernelFeatures } from '../../deploy/kernels/missing-features.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { getRunningKernels } from '../../deploy/reconcile.ts';
import { kernels } from '../../nodes/kernels/index.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { getTableIntervalMs } from '../prediction/probe-series.ts';
import { WATCH_MS } from '../prediction/transitions.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import type { Evidence } from '../results/evidence.ts';
import { createHeartbeatCollector, createLogCollector, createMonitors } from './monitors.ts';
import { HEALTHY_INTERVAL_MS, Pace } from './pace.ts';
import { Probes } from './probes.ts';
import { Recorder, type RecorderOptions } from './recorder.ts';

/** Above this number of services, reading the whole table for each one would dominate the run time. */
const MAX_SEPARATE_TABLE_READS = 20;

const MAX_WATCHED_SLEEP_MS = 30_000;
/** How often each probe and monitor looks at a lab during a longer wait, but at least once in `WATCH_MS`. */
const READINGS_PER_SLEEP = 300;
/** The time between two requests during a fault whose wait would overflow the capture. */
const THROTTLED_INTERVAL_MS = 1000;

/**
 * Returns when to look at the recording again, in a wait that has lasted this long. That affects when the wait ends, but not
 * what is measured. Most waits end at once, and a long one can afford to end late.
 */
export function getEvaluationDelayMs(elapsedMs: number): number {
  return Math.max(10, Math.min(elapsedMs, 200), elapsedMs / 16);
}

interface TestbedOptions extends RecorderOptions {
  readonly evidence: Evidence;
  readonly emit: EventSink;
  /** Time allowed for restarted nodes to boot. */
  readonly bootTimeoutMs: number;
}

/** A running lab under test, and its recording. Actions use it; checks never see it. */
export class Testbed extends Recorder {
  readonly evidence: Evidence;
  readonly emit: EventSink;
  readonly bootTimeoutMs: number;
  readonly pace = new Pace(this.clock, (intervalMs) => this.#setQuietInterval(intervalMs));
  readonly probes = new Probes(this, () => this.pace.markEvent());
  readonly #logs = this.lab.nodes.map(({ name }) => createLogCollector(this, name));
  readonly #heartbeats = (this.clock.isVirtual ? [] : this.lab.nodes).map(({ name }) =>
    createHeartbeatCollector(this, name),
  );
  readonly #monitors = createMonitors(this, { minIntervalMs: getTableIntervalMs(this.lab) });
  readonly #capture: RecorderOptions['capture'];
  #followsContract = false;
  /** How many log entries `requireKernelFeatures` has read. */
  #checkedLogLineCount = 0;
  #throttledSinceMs: number | undefined;
  /** The least time between two readings of a monitor: while nothing happens, and during a long sleep. */
  readonly #readingIntervalsMs = { quiet: 0, sleep: 0 };

  constructor(engine: Engine, running: RunningLab, signal: AbortSignal, options: TestbedOptions) {
    super(engine, running, signal, options);
    this.#capture = options.capture;
    this.evidence = options.evidence;
    this.emit = options.emit;
    this.bootTimeoutMs = options.bootTimeoutMs;
    if (this.clock.isVirtual) this.pace.start();
  }

  override record(entry: RecordingEntry): void {
    super.record(entry);
    this.pace.observe(entry);
  }

  override async release(): Promise<void> {
    this.pace.stop();
    await super.release();
  }

  #setQuietInterval(intervalMs: number): void {
    this.probes.setQuietInterval(intervalMs);
    this.#setReadingInterval('quiet', Math.min(intervalMs, HEALTHY_INTERVAL_MS));
    if (intervalMs === 0) this.#endThrottling();
  }

  /** Slows down even the services that work, until the next event or deadline. A healthy lab and a stated limit keep their rate. */
  #throttleIfCaptureFills(): void {
    const isQuiet = this.#readingIntervalsMs.quiet > 0;
    if (!isQuiet || !this.#capture.isFillingUp || this.#throttledSinceMs !== undefined) return;
    if (this.probes.isExact || this.recording.faultsAt().length === 0) return;
    this.#throttledSinceMs = this.clock.nowMs();
    this.probes.setMinInterval(THROTTLED_INTERVAL_MS);
  }

  #endThrottling(): void {
    if (this.#throttledSinceMs === undefined) return;
    const durationMs = this.clock.nowMs() - this.#throttledSinceMs;
    this.#throttledSinceMs = undefined;
    this.probes.setMinInterval(0);
    this.record({ kind: 'slowdown', timeUs: this.recording.nowUs, durationMs, intervalMs: THROTTLED_INTERVAL_MS });
  }

  #setSleepInterval(intervalMs: number): void {
    this.probes.setMinInterval(intervalMs);
    this.#setReadingInterval('sleep', intervalMs);
  }

  #setReadingInterval(reason: 'quiet' | 'sleep', intervalMs: number): void {
    this.#readingIntervalsMs[reason] = intervalMs;
    const { quiet, sleep } = this.#readingIntervalsMs;
    for (const monitor of this.#monitors) monitor.setMinInterval(Math.max(quiet, sleep));
  }

  /** Requests leave the tables as they were, so between those of many services the monitors' own polling is enough. */
  get #refreshesMonitors(): boolean {
    const { lab, probes, recording } = this;
    if (lab.services.length <= MAX_SEPARATE_TABLE_READS || probes.hasChangedTables) return true;
    return !this.#followsContract && !(probes.isPaused && recording.stepAt()?.kind === 'fault');
  }

  /** Like `sync`, but also brings tables and routes up to date. Set `afterAction` if a command may have changed them. */
  async refresh({ afterAction = false } = {}): Promise<void> {
    await this.sync();
    this.#endThrottling();
    if (this.#refreshesMonitors) await Promise.all(this.#monitors.map((monitor) => monitor.refresh(afterAction)));
  }

  /** A cheaper `refresh` for use during a wait. The latest table or route change may be missing, so nothing is final. */
  async advance(): Promise<void> {
    await this.sync();
    this.#throttleIfCaptureFills();
    if (this.#refreshesMonitors) await Promise.all(this.#monitors.map((m) => m.isPrompt || m.refresh(false)));
  }

  /** @throws ObservationError if the packet capture has failed. The recording's time then stands still, so no wait would end. */
  requireCapture(): void {
    if (this.captureError) throw new ObservationError(this.captureError);
  }

  /** @throws Failure if the recording shows that a node has asked its own kernel for something that it lacks. */
  requireKernelFeatures(): void {
    const lines = this.recording.entries('log');
    const newLinesByNode = Map.groupBy(lines.slice(this.#checkedLogLineCount), ({ node }) => node);
    if (newLinesByNode.size === 0) return;
    for (const node of this.#listLimitedNodes()) {
      const log = newLinesByNode.get(node.name)?.map(({ text }) => text);
      if (log) requireKernelFeatures(this.lab, node, log);
    }
    this.#checkedLogLineCount = lines.length;
  }

  /** Like `requireKernelFeatures`, but reads the whole logs. The recording may lack the latest lines, or all after an overflow. */
  async confirmKernelFeatures(): Promise<void> {
    for (const node of this.#listLimitedNodes()) {
      const log = await readContainerLog(this.engine, this.getContainerId(node.name));
      requireKernelFeatures(this.lab, node, log.split('\n'));
    }
  }

  #listLimitedNodes(): readonly LabNode[] {
    const limited = [...getRunningKernels(this.running)].filter(([, kernel]) => kernels[kernel].missingFeatures);
    return limited.map(([name]) => getNode(this.lab, name));
  }

  /**
   * Waits until the recording satisfies a condition. Returns false on timeout.
   * @throws ObservationError if the packet capture has failed.
   */
  async waitUntil(condition: (recording: Recording) => boolean, timeoutMs: number): Promise<boolean> {
    const isMet = () => {
      this.requireCapture();
      return condition(this.recording);
    };
    const isConfirmed = () => this.refresh().then(isMet);
    if (await isConfirmed()) return true;
    const startMs = this.clock.nowMs();
    for (let elapsedMs = 0; elapsedMs < timeoutMs; elapsedMs = this.clock.nowMs() - startMs) {
      await this.clock.sleep(Math.min(getEvaluationDelayMs(elapsedMs), timeoutMs - elapsedMs), this.signal);
      if ((await this.advance().then(isMet)) && (await isConfirmed())) return true;
    }
    return false;
  }

  /**
   * Lets time pass in which nothing is expected to change. In virtual time, where every reading costs real time, the probes
   * and monitors slow down if that is long. The verdict then says what they may have missed.
   */
  async sleep(durationMs: number): Promise<void> {
    if (!this.clock.isVirtual || durationMs <= MAX_WATCHED_SLEEP_MS) return this.clock.sleep(durationMs, this.signal);
    const intervalMs = Math.min(durationMs / READINGS_PER_SLEEP, WATCH_MS);
    // Whatever began the wait may still have effects.
    await this.clock.sleep(WATCH_MS, this.signal);
    this.#setSleepInterval(intervalMs);
    await this.clock.sleep(durationMs - WATCH_MS, this.signal);
    this.#setSleepInterval(0);
    this.record({ kind: 'slowdown', timeUs: await this.sync(), durationMs, intervalMs });
  }

  override async beginStep(step: number, omittedServices?: readonly string[]): Promise<void> {
    this.#followsContract = [step - 1, step].every((i) => this.lab.scenario[i]?.kind === 'contract');
    await this.sync();
    await this.watchNodes();
    await super.beginStep(step, omittedServices);
  }

  /** Starts the `log`, `heartbeat`, `table` and `route` collectors that are not running, and waits for their first entries. */
  async watchNodes(): Promise<void> {
    const starts = [...this.#logs, ...this.#heartbeats, ...this.#monitors].map((collector) => collector.start());
    // A node may be down. The checks that need its entries report that.
    for (const start of await Promise.allSettled(starts))
      if (start.status === 'rejected' && !(start.reason instanceof ObservationError)) throw start.reason;
  }

  /** Stops the collectors that run inside a node that is about to be killed, paused or starved on purpose. */
  unwatchNode(node: string): void {
    for (const name of ['heartbeat', 'table', 'route', 'probe']) void this.stopCollector(name, node);
  }

  /** Waits until every stall and all jitter up to the last `sync` is in the recording. */
  async waitForStallReports(): Promise<void> {
    await Promise.all(this.#heartbeats.map((heartbeat) => heartbeat.waitUntilReported(this.recording.nowUs)));
  }
}
