import { addAbortListener, setMaxListeners } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { withServerPools } from '../../cluster/server-pools.ts';
import { environmentError, Failure, getErrorMessage, usageError } from '../../core/errors/failure.ts';
import {
  type CheckResult,
  countResults,
  type Diagnosis,
  type Event,
  type EventSink,
  type VirtualTime,
} from '../../core/events.ts';
import type { ClockChoice } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { hasUnreadNodes } from '../../core/model/machine.ts';
import { formatMs } from '../../core/net/duration.ts';
import { createRedactingSink } from '../../core/net/pcap.ts';
import { mapStrings, toPrintableJson } from '../../core/text/escape.ts';
import type { Redactor } from '../../core/text/secrets.ts';
import { sum, uniqueBy } from '../../core/util/lists.ts';
import { ABORT_GRACE_MS, createUndoFailure, UNDO_TIMEOUT_MS } from '../../deploy/changes.ts';
import { saveBaseline } from '../../deploy/faults/baseline.ts';
import { undoLeftoverChanges } from '../../deploy/faults/heal.ts';
import { UnsupportedLabError } from '../../deploy/kernels/choose-kernels.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import { acquireTestLock } from '../../deploy/lab-lock.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { bringUp, createTakenDownFailure, takeDown } from '../../deploy/lifecycle.ts';
import { protectUnloadedEdits } from '../../deploy/machines/unloaded.ts';
import { inspectDeployment, requireRunningLab } from '../../deploy/observe.ts';
import { countGuestSlots } from '../../deploy/pool.ts';
import { getRunningKernels } from '../../deploy/reconcile.ts';
import { isStartFailure, requireProxiesStart } from '../../deploy/start-failure.ts';
import { MissingFeatureFailure, startLabGuest, withSharedKernel } from '../../deploy/virtual-lab.ts';
import { waitFor } from '../../deploy/wait.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { EngineError, retryWhileEngineDown } from '../../runtime/engine/engine-error.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { startPacketCapture } from '../../runtime/fabric/capture.ts';
import { GuestFailure } from '../../runtime/virtual/guest.ts';
import type { VirtualEngine } from '../../runtime/virtual/virtual-engine.ts';
import { discoverExpectedServices } from '../actions/discover-services.ts';
import { forgetFormerMasters } from '../actions/neighbours.ts';
import { Testbed } from '../collect/testbed.ts';
import { diagnoseRun, diagnoseStartFailure } from '../diagnosis/diagnose-run.ts';
import { RECORDING_FILE } from '../recording/entries.ts';
import { JoinedRun } from '../recording/joined-run.ts';
import { loadSavedRun } from '../recording/saved-run.ts';
import {
  EVENTS_FILE,
  Evidence,
  getPcapFileName,
  getReportModes,
  redactLab,
  SAVED_LAB_FILE,
} from '../results/evidence.ts';
import { buildRunHistory, getRunVerdict, type Report } from '../results/history.ts';
import { redactDiagnosis, redactEvent, redactResult } from '../results/redact.ts';
import { formatJunit } from '../results/report.ts';
import { type ClockOptions, chooseClock, createSeed, getRequestedClock } from './choose-clock.ts';
import { completeCopy, copyLab, type LabCopy } from './copy-lab.ts';
import { describeEnvironment } from './environment.ts';
import { type PartContext, runInWorker, runParts } from './run-parts.ts';
import { causesBail, runScenario, skipScenario } from './run-scenario.ts';
import { selectDiscoveredSteps } from './select-steps.ts';
import { splitScenario } from './split-scenario.ts';

/** A lab to be tested. */
export interface TestRun extends ClockOptions {
  /** The lab with the scenario to run, as `observeLab` returns it. */
  readonly lab: Lab;
  /** The lab of the old files, with the same node names. The diagnosis tries its lines first. */
  readonly previous?: Lab | undefined;
  /** Set if the cause of a failure is not needed, as for the old version. */
  readonly skipsExperiments?: boolean;
  /** The lab as given on the command line. */
  readonly argument: string;
  /** If true, the lab is tested as is and left running. */
  readonly alreadyRunning: boolean;
  /** The report folder. Defaults to a temporary one. */
  readonly report?: string | undefined;
  readonly keep: boolean;
  /** Whether the test ends after the first step in which a check fails or is inconclusive. */
  readonly bail: boolean;
  /** Selects among the steps that are found on blank nodes. The caller selects all others. */
  readonly grep?: RegExp | undefined;
  /** Whether a statement that keepalived ignores without effect fails the test. */
  readonly strict?: boolean | undefined;
  /** Replaces the lab file's `max_outage`. */
  readonly maxOutageMs?: number | undefined;
  readonly bootTimeoutMs: number;
  /** How many parts of the scenario may run at once. Defaults to $LAB_JOBS, or the number of CPUs. */
  readonly jobs?: number | undefined;
  /** The seed if the lab runs in virtual time. Unlike `seed`, it does not choose the clock. */
  readonly defaultSeed?: number;
  /** Describes the matrix combination under test. */
  readonly cell?: string;
  /** Set if this combination cannot run, in which case all checks are skipped. */
  readonly cellFailure?: Failure | undefined;
  /** Set to skip the lab without an error, for this reason. */
  readonly skipReason?: string | undefined;
  /** Whether to compress the recording and the captures, unless the run had a problem. */
  readonly compressEvidence?: boolean;
  /** The reports of earlier runs of the same lab, when it is tested several times. */
  readonly previousReports?: readonly Report[];
  /** Waits until no other lab of the same test runs. */
  readonly waitUntilAlone?: () => Promise<void>;
}

/** A report, and the error that ended the run early, if any. */
export interface TestOutcome {
  /** With what was discovered while it ran. */
  readonly lab: Lab;
  readonly report: Report;
  /** The names of the files written to the report folder. */
  readonly files: readonly string[];
  readonly failure?: unknown;
}

/** Maximum time between the removal of a lab's first node and the removal of its fabric. */
const TEARDOWN_TIMEOUT_MS = 2000;
/** Booting takes all the CPU time that it can get, and must not delay the timers of a lab that is being tested. */
const TESTED_LAB_CPU_WEIGHT = 16;

/** Starts a lab if needed, runs its scenario and writes the report. Cleans up what it started even on failure. */
export async function testLab(
  host: Engine,
  requested: TestRun,
  emit: EventSink,
  signal: AbortSignal,
  earlierAttempts: readonly Report[] = [],
): Promise<TestOutcome> {
  const report = requested.report ?? mkdtempSync(join(tmpdir(), 'lvslab-'));
  let run = await planRun(host, { ...requested, report, earlierAttempts }, emit, signal);
  for (;;) {
    const test = new LabTest(host, run, emit, signal);
    await test.run();
    const { restart } = test;
    if (!restart) return test.finish();
    run = await test.abandon(restart);
  }
}

/** Chooses the clock of a test. A lab with blank nodes is tested as a copy if it can be, and otherwise in real time. */
async function planRun(
  host: Engine,
  run: Omit<PlannedRun, 'clock'>,
  emit: EventSink,
  signal: AbortSignal,
): Promise<PlannedRun> {
  const { alreadyRunning, keep } = run;
  const clock = getRequestedClock(run.lab, run);
  const isSkipped = run.cellFailure !== undefined || run.skipReason !== undefined;
  if (!hasUnreadNodes(run.lab) || clock === 'real' || isSkipped) {
    // Commands on a lab that stays up may name any node.
    const lab = alreadyRunning || keep ? run.lab : withServerPools(run.lab);
    return { ...run, lab, clock: await chooseClock(host, lab, run, alreadyRunning || keep) };
  }
  const defaultSeed = run.seed ?? run.defaultSeed ?? createSeed();
  const startMs = performance.now();
  try {
    const copy = await copyLab(host, run.lab, { ...run, seed: defaultSeed, emit, signal });
    const lab = selectDiscoveredSteps(copy.discovered, run.grep);
    const original = { lab: run.lab, alreadyRunning, keep };
    return { ...run, lab, clock, defaultSeed, startMs, copy, original, alreadyRunning: false, keep: false };
  } catch (error) {
    if (!(error instanceof GuestFailure) || clock !== 'auto') return { ...run, clock: 'real', planFailure: error };
    const realTimeReason = toRealTimeReason(error, collectLabSecrets(run.lab));
    emit({
      type: 'note',
      text: `${run.lab.name}: ${realTimeReason}; testing the lab itself, in real time, which may restart its programs`,
    });
    return { ...run, clock: 'real', startMs, realTimeReason };
  }
}

function toRealTimeReason(failure: unknown, redactor: Redactor): string {
  const [reason = ''] = redactor.redact(getErrorMessage(failure)).split('\n');
  return reason;
}

/** Runs one part of a scenario in a guest of its own. It leaves its evidence in `run.report`, but writes no report. */
export async function testPart(host: Engine, run: PlannedRun, emit: EventSink, signal: AbortSignal) {
  const test = new LabTest(host, run, emit, signal);
  await test.run();
  return test.finishPart();
}

/** What a part knows beside its events and files. */
export interface PartOutcome {
  /** With what was discovered in the running lab. */
  readonly lab: Lab;
  readonly environment: Environment | undefined;
  readonly virtualTime: VirtualTime | undefined;
  readonly restart: Restart | undefined;
  readonly failure: unknown;
  readonly hasBailed: boolean;
}

type Environment = Pick<Report, 'engine' | 'nodes' | 'software'>;

/** How a test must start again. */
type Restart = Pick<MissingFeatureFailure, 'suitableLab' | 'staysVirtual'>;

/** A test whose clock and report folder have been chosen. */
interface PlannedRun extends TestRun, Pick<Report, 'realTimeReason'> {
  readonly clock: ClockChoice;
  readonly report: string;
  readonly earlierAttempts: readonly Report[];
  /** Set if a check had failed in virtual time before the run started again. Real time then cannot make it pass. */
  readonly virtualFailure?: Failure | undefined;
  /** Set to run only this part of the scenario, counted from 0. */
  readonly part?: number;
  /** The value of `performance.now()` before the original nodes were read. */
  readonly startMs?: number;
  /** Set if the lab is a copy. `original` then has what a test of the lab itself would need. */
  readonly copy?: LabCopy | undefined;
  readonly original?: Pick<TestRun, 'lab' | 'alreadyRunning' | 'keep'> | undefined;
  /** The error that has ended the test before it began. */
  readonly planFailure?: unknown;
}

/**
 * One test of a lab on one clock. Call `run`, and then `abandon` if it needs a restart, or else `finish`. If the scenario has
 * parts, the test starts no lab itself, but joins a LabTest for each part.
 */
class LabTest {
  readonly #host: Engine;
  readonly #run: PlannedRun;
  readonly #emit: EventSink;
  readonly #signal: AbortSignal;
  readonly #seed: number;
  readonly #evidence: Evidence;
  readonly #recordingFiles: readonly string[];
  readonly #startMs: number;
  readonly #started = new Date().toISOString();
  readonly #results: CheckResult[] = [];
  readonly #leftoverChanges: string[] = [];
  readonly #stepDiagnoses: Diagnosis[] = [];
  readonly #failedNodes: string[];
  readonly #fabricWatch = new AbortController();
  readonly #labRemoved = new AbortController();
  readonly #parts: PartOutcome[] = [];
  #joined: JoinedRun | undefined;
  #lab: Lab;
  #virtual: VirtualEngine | undefined;
  #running: RunningLab | undefined;
  /** Set if this test created the lab. */
  #createdFabricId: string | undefined;
  #releaseLock: (() => void) | undefined;
  /** The error that ended the test early. */
  #failure: unknown;

  constructor(host: Engine, run: PlannedRun, emit: EventSink, signal: AbortSignal) {
    this.#host = host;
    this.#run = run;
    this.#emit = emit;
    this.#signal = signal;
    this.#startMs = run.startMs ?? performance.now();
    this.#seed = run.seed ?? run.defaultSeed ?? createSeed();
    this.#lab = run.clock === 'real' ? run.lab : splitScenario(withSharedKernel(run.lab));
    this.#failedNodes = [this.#lab.proxyRejection?.node ?? []].flat();
    const redactor = collectLabSecrets(this.#lab);
    if (run.previous) collectLabSecrets(run.previous, redactor);
    this.#evidence = new Evidence(run.report, redactor, getReportModes(this.#lab));
    this.#saveLab();
    this.#recordingFiles = [RECORDING_FILE, ...this.#lab.segments.map(({ name }) => getPcapFileName(name))];
    for (const file of [...this.#recordingFiles, EVENTS_FILE]) this.#evidence.reset(file);
  }

  /** Starts the lab if needed, and runs its scenario. An error is kept for the report. */
  async run(): Promise<void> {
    await this.#catchFailure(async () => {
      const { cellFailure, skipReason, bootTimeoutMs, clock, lab, copy, planFailure } = this.#run;
      if (cellFailure ?? planFailure) throw cellFailure ?? planFailure;
      if (skipReason !== undefined) return;
      requireProxiesStart(this.#lab);
      const { partStarts } = this.#lab;
      if (partStarts && this.#run.part === undefined) return this.#runParts(partStarts.length);
      const archivesBytes = [...(copy?.snapshots.values() ?? [])].map(({ archive }) => archive.length);
      const guestOptions = { seed: this.#seed, timeoutMs: bootTimeoutMs, filesBytes: 2 * sum(archivesBytes) };
      if (clock !== 'real')
        this.#virtual = await startLabGuest(this.#host, copy?.declared ?? lab, this.#record, guestOptions);
      const { running, hadLeftovers } = await this.#prepareLab(await this.#startAndLockLab());
      this.#watchForRemoval(running);
      await this.#completeCopy(running);
      await this.#completeScenario(running);
      await this.#runScenario(running, hadLeftovers);
    });
    this.#preferGuestFailure();
  }

  /** Set if the guest lacks modules that it can get, or, with the clock `auto`, if the guest may be the reason for a failure. */
  get restart(): Restart | undefined {
    if (this.#signal.aborted) return undefined;
    if (this.#joined) return this.#parts.at(-1)?.restart;
    const failure = this.#failure;
    const missing = failure instanceof MissingFeatureFailure ? failure : undefined;
    const restart = {
      suitableLab: missing?.suitableLab ?? this.#run.lab,
      staysVirtual: missing?.staysVirtual ?? false,
    };
    if (restart.staysVirtual) return restart;
    if (this.#run.clock !== 'auto') return undefined;
    // A node that does not start may depend on the kernel, for example on a sysctl. Only real time can blame the lab.
    const suspectsGuest =
      this.#virtual?.guest.ended.aborted || failure instanceof GuestFailure || isStartFailure(failure);
    return suspectsGuest ? restart : undefined;
  }

  /** Ends the test without a report. Returns the run that replaces it. */
  async abandon({ suitableLab, staysVirtual }: Restart): Promise<PlannedRun> {
    this.#fabricWatch.abort();
    this.#releaseLock?.();
    this.#evidence.close();
    await this.#catchFailure(() => this.#virtual?.shutDown());
    const { redactor } = this.#evidence;
    const reason = toRealTimeReason(this.#failure, redactor);
    this.#emit({ type: 'retry', lab: this.#lab.name, reason, ...(!staysVirtual && { inRealTime: true }) });
    const next = { ...this.#run, lab: suitableLab, ...this.#run.original, copy: undefined, original: undefined };
    // With the same seed, what failed before the request fails again.
    if (staysVirtual) return { ...next, defaultSeed: this.#seed };
    const failed = this.#results.find(({ verdict }) => verdict === 'failed');
    const virtualFailure = failed && createClockMismatch(redactResult(failed, redactor), this.#seed);
    return { ...next, clock: 'real', realTimeReason: reason, virtualFailure };
  }

  /** Saves the nodes' logs, removes what the test has started, and writes the report. */
  async finish(): Promise<TestOutcome> {
    if (countResults(this.#results).failed === 0) this.#failure ??= this.#run.virtualFailure;
    this.#skipUnsupportedScenario();
    const initial = this.#buildReport();
    const environment = this.#parts[0]?.environment ?? (await this.#catchFailure(() => this.#inspectLab(initial)));
    await this.#tearDown();
    this.#failure ??= this.#evidence.writeError;
    const diagnoses = await this.#diagnose(initial);
    if (this.#leftoverChanges.length > 0) {
      this.#record({ type: 'cleanup-failed', lab: this.#lab.name, changes: this.#leftoverChanges });
      this.#failure = createUndoFailure(this.#lab.name, this.#leftoverChanges, this.#failure);
    }
    const report = this.#completeReport({ ...initial, ...environment, diagnoses });
    await this.#writeReport(report);
    const failure = this.#failure ?? this.#evidence.writeError;
    return { lab: this.#lab, report, files: this.#evidence.fileNames, ...(failure !== undefined && { failure }) };
  }

  /** Like `finish`, but leaves the diagnosis and the report to the test of the whole scenario. */
  async finishPart(): Promise<PartOutcome> {
    const { restart } = this;
    const environment = await this.#catchFailure(() => this.#inspectLab({ results: this.#results }));
    const virtualTime = this.#virtualTime;
    await this.#tearDown();
    this.#evidence.close();
    const failure = this.#failure ?? this.#evidence.writeError;
    const hasBailed = this.#run.bail && this.#results.some(causesBail);
    return { lab: this.#lab, environment, virtualTime, restart, failure, hasBailed };
  }

  get #virtualTime(): VirtualTime | undefined {
    if (!this.#virtual) return this.#joined?.virtualTime;
    return { seed: this.#seed, ms: this.#virtual.clock.nowMs(), counts: this.#virtual.guest.counts };
  }

  get #engine(): Engine {
    return this.#virtual ?? this.#host;
  }

  get #keepsRunning(): boolean {
    return this.#createdFabricId === undefined || this.#run.keep;
  }

  /** Keeps the first error instead of throwing, so that the remaining stages still run. */
  async #catchFailure<T>(work: () => T | Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      this.#failure ??= error;
      return undefined;
    }
  }

  /** Once the guest has ended, every other error is only a consequence. */
  #preferGuestFailure(): void {
    const ended = this.#virtual?.guest.ended;
    if (ended?.aborted) this.#failure = ended.reason;
  }

  /** Saves an event without its secrets, and passes it on. */
  readonly #record: EventSink = (event) => {
    if (event.type === 'node' && event.state === 'failed') this.#failedNodes.push(event.node);
    const redacted = redactEvent(event, this.#evidence.redactor);
    if (redacted.type === 'diagnosis') this.#stepDiagnoses.push(redacted.diagnosis);
    this.#evidence.appendEvent(redacted);
    this.#emit(redacted);
  };

  #saveLab(): void {
    this.#evidence.write(SAVED_LAB_FILE, toPrintableJson(redactLab(this.#lab)));
  }

  /** Tests each part of the scenario in a guest of its own, and takes over their events and evidence. */
  async #runParts(count: number): Promise<void> {
    const jobs = Math.min(count, await countGuestSlots(this.#host, this.#lab, this.#run.jobs));
    this.#record({
      type: 'note',
      text: `${this.#lab.name}: testing in ${count} parts, ${jobs} at a time`,
      isDetail: true,
    });
    const folder = mkdtempSync(join(this.#evidence.folder, 'parts-'));
    const getFolder = (part: number) => join(folder, String(part + 1));
    const joined = new JoinedRun(this.#evidence);
    this.#joined = joined;
    const run = (part: number, context: PartContext) => this.#runPart(part, getFolder(part), context);
    const onEvent = (original: Event, part: number) => {
      if (part > 0 && ['plan', 'node', 'lab'].includes(original.type)) return;
      const event = joined.moveEvent(original);
      if (event.type === 'check') this.#results.push(event.result);
      this.#record(event);
    };
    const onEnd = (outcome: PartOutcome, part: number) => {
      this.#parts.push(outcome);
      this.#failure ??= outcome.failure;
      if (!outcome.restart) joined.append(getFolder(part), outcome.virtualTime);
      rmSync(getFolder(part), { recursive: true });
    };
    const endsTest = ({ failure, hasBailed }: PartOutcome) => failure !== undefined || hasBailed;
    await this.#catchFailure(() => runParts(count, jobs, { run, endsTest, onEvent, onEnd }, this.#signal));
    rmSync(folder, { recursive: true });
    joined.end();
    this.#lab = this.#parts[0]?.lab ?? this.#lab;
    this.#saveLab();
  }

  #runPart(part: number, report: string, context: PartContext): Promise<PartOutcome> {
    // Neither can be sent to another thread.
    const { waitUntilAlone: _, virtualFailure: __, ...settings } = this.#run;
    const run = { ...settings, part, report, seed: this.#seed };
    if (context.job > 0) return runInWorker(run, context);
    return testPart(this.#host, run, context.emit, context.signal);
  }

  /** Starts the lab again if it is removed while another test holds the lock. */
  async #startAndLockLab(): Promise<RunningLab> {
    const { alreadyRunning, bootTimeoutMs, copy } = this.#run;
    const options = { emit: this.#record, signal: this.#signal, recreate: false, bootTimeoutMs };
    const lab = copy ? withSharedKernel(copy.declared) : this.#lab;
    for (;;) {
      if (alreadyRunning && !this.#running) this.#running = await requireRunningLab(this.#engine, this.#lab.name);
      else {
        const { running, outcome } = await bringUp(this.#engine, lab, { ...options, snapshots: copy?.snapshots });
        this.#running = running;
        if (outcome === 'created') this.#createdFabricId = running.fabric.id;
      }
      this.#releaseLock = await acquireTestLock(this.#engine, this.#running, this.#record, this.#signal);
      if (this.#releaseLock) return this.#running;
    }
  }

  /**
   * Undoes what an earlier process has left in a lab that existed before this test.
   * @throws Failure if the lab was edited while the test waited for its lock.
   */
  async #prepareLab(locked: RunningLab): Promise<{ running: RunningLab; hadLeftovers: boolean }> {
    const { name } = this.#lab;
    const existed = this.#createdFabricId === undefined;
    if (existed && (await inspectDeployment(this.#engine, name)).revision?.id !== locked.revision?.id) {
      const message = `"${name}" was edited while this test waited for it`;
      throw usageError('edited-before-test', message, 'nothing was tested; test again');
    }
    if (this.#run.alreadyRunning) collectLabSecrets(locked.lab, this.#evidence.redactor);
    if (!existed) return { running: locked, hadLeftovers: false };
    const executor = new LabExecutor(this.#engine, locked, this.#signal);
    const hadLeftovers = await undoLeftoverChanges(executor, this.#run.bootTimeoutMs, this.#record);
    this.#running = await requireRunningLab(this.#engine, name);
    return { running: this.#running, hadLeftovers };
  }

  #watchForRemoval({ fabric }: RunningLab): void {
    this.#engine.waitForExit(fabric.id, this.#fabricWatch.signal).then(
      () => this.#labRemoved.abort(createTakenDownFailure(this.#lab.name, 'tested')),
      () => undefined,
    );
  }

  async #completeCopy(running: RunningLab): Promise<void> {
    const { copy, part = 0 } = this.#run;
    if (!copy) return;
    this.#record({ type: 'wait', lab: running.name, text: 'the copy to reach the state of the original' });
    await completeCopy(new LabExecutor(this.#engine, running, this.#signal), copy);
    const text = `testing a copy of ${running.name}, with the same addresses, routes, rules, tables, listeners and responses`;
    if (part === 0) this.#record({ type: 'note', text });
  }

  /** Adds the services and steps that only the running lab can show. */
  async #completeScenario(running: RunningLab): Promise<void> {
    const { grep } = this.#run;
    const executor = new LabExecutor(this.#engine, running, this.#signal);
    this.#lab = await discoverExpectedServices(executor, this.#lab);
    if (hasUnreadNodes(running.lab)) await saveBaseline(executor, 'test', this.#lab);
    collectLabSecrets(this.#lab, this.#evidence.redactor);
    if (hasUnreadNodes(this.#run.lab)) this.#lab = selectDiscoveredSteps(this.#lab, grep);
    if (this.#createdFabricId === undefined) this.#lab = await protectUnloadedEdits(executor, this.#lab);
    this.#lab = withRunLimits(this.#lab, this.#run);
    this.#saveLab();
  }

  async #runScenario(running: RunningLab, hadLeftovers: boolean): Promise<void> {
    const signals = [this.#signal, this.#labRemoved.signal];
    if (this.#virtual) signals.push(this.#virtual.guest.ended);
    await setLabCpuWeight(this.#engine, running, TESTED_LAB_CPU_WEIGHT);
    try {
      await withCombinedSignal(signals, (signal) => this.#runOnTestbed(running, hadLeftovers, signal));
    } finally {
      if (this.#keepsRunning) await setLabCpuWeight(this.#engine, running, 1);
    }
  }

  /** Records the scenario. If the lab keeps running, it notes the changes that could not be undone. */
  async #runOnTestbed(running: RunningLab, hadLeftovers: boolean, signal: AbortSignal): Promise<void> {
    const { bootTimeoutMs, bail } = this.#run;
    const [engine, evidence, emit, labRemoved] = [this.#engine, this.#evidence, this.#record, this.#labRemoved.signal];
    const segments = running.lab.segments.map((s) => s.name);
    const savePackets = createRedactingSink(evidence.appendPacket, evidence.redactor);
    const capture = await startPacketCapture(engine, running.fabric.id, segments, savePackets, { signal, labRemoved });
    const undoTimeoutMs = Math.max(UNDO_TIMEOUT_MS, bootTimeoutMs);
    const options = { capture, evidence, emit, bootTimeoutMs, labRemoved, undoTimeoutMs, isTest: true };
    const testbed = new Testbed(engine, { ...running, lab: this.#lab }, signal, options);
    try {
      if (this.#createdFabricId === undefined) testbed.record({ kind: 'attach', timeUs: await testbed.sync() });
      if (hadLeftovers) await forgetFormerMasters(testbed);
      await runScenario(testbed, bail, this.#results, { ...this.#run, keepsRunning: this.#keepsRunning });
    } finally {
      const { activeDescriptions } = testbed.changes;
      if (this.#keepsRunning && activeDescriptions.length > 0) {
        const text = `changes to be undone: ${activeDescriptions.join(', ')} (up to ${formatMs(ABORT_GRACE_MS + undoTimeoutMs)})`;
        emit({ type: 'wait', lab: running.name, text });
        this.#leftoverChanges.push(...(await testbed.changes.undoAll()));
      }
      await testbed.release();
      const droppedPackets = await capture.close(labRemoved);
      testbed.recordEnd();
      const text = `${droppedPackets} packets are missing from the captures of ${running.name}: the machine was too busy`;
      if (droppedPackets > 0) emit({ type: 'note', text });
    }
  }

  #skipUnsupportedScenario(): void {
    const { cellFailure, skipReason } = this.#run;
    const unsupported = this.#failure instanceof UnsupportedLabError ? this.#failure : cellFailure;
    const reason = unsupported?.message ?? skipReason;
    if (reason !== undefined) this.#results.push(...skipScenario(this.#lab, this.#record, reason));
  }

  /** Returns what is known when the scenario has ended. */
  #buildReport(): Report {
    const { argument, realTimeReason, skipReason, earlierAttempts } = this.#run;
    const { redactor } = this.#evidence;
    const lab = this.#lab;
    const virtualTime = this.#virtualTime;
    const caveats = collectCaveats(lab, this.#results);
    return {
      lab: lab.name,
      file: argument,
      source: redactor.redact(lab.source),
      started: this.#started,
      ms: 0,
      interrupted: this.#signal.aborted,
      ...(virtualTime && { virtualTime }),
      ...(realTimeReason !== undefined && { realTimeReason }),
      ...(skipReason !== undefined && { skipReason }),
      engine: { version: '', apiVersion: '', kernel: '', address: this.#engine.address },
      nodes: [],
      software: [],
      counts: countResults(this.#results),
      results: this.#results.map((result) => redactResult(result, redactor)),
      // An interrupted run keeps these, because reading its packets again can take long.
      diagnoses: uniqueBy(this.#stepDiagnoses, ({ summary }) => summary),
      ...(caveats && { caveats: mapStrings(caveats, redactor.redact) }),
      retryReasons: earlierAttempts.map(describeStalledChecks),
      ...(earlierAttempts.length > 0 && { attempts: earlierAttempts }),
      cleanupFailures: this.#leftoverChanges,
    };
  }

  /** Saves the logs of the nodes, and describes them, their software and the engine. */
  async #inspectLab(report: Pick<Report, 'results'>) {
    const engine = this.#engine;
    const labRemoved = this.#labRemoved.signal;
    // A rollout may have replaced containers.
    if (this.#running && this.#lab.change?.rollout) this.#running = await requireRunningLab(engine, this.#lab.name);
    const observed = this.#running ?? (await inspectDeployment(engine, this.#lab.name));
    await this.#catchFailure(() => saveLogs(engine, this.#evidence, observed.nodes));
    // If the lab is being taken down, its nodes disappear before the fabric and cause misleading engine errors.
    if (this.#running && this.#failure instanceof EngineError)
      await waitFor(engine, () => labRemoved.aborted, { timeoutMs: TEARDOWN_TIMEOUT_MS, intervalMs: 20 });
    const alive = labRemoved.aborted ? undefined : this.#running;
    return describeEnvironment(engine, this.#lab, getRunningKernels(observed), alive, report);
  }

  async #tearDown(): Promise<void> {
    this.#fabricWatch.abort();
    if (this.#labRemoved.signal.aborted) this.#failure = this.#labRemoved.signal.reason;
    this.#preferGuestFailure();
    if (this.#virtual && this.#failure !== undefined) this.#evidence.write('guest.log', this.#virtual.guest.console);
    await this.#catchFailure(async () => {
      if (this.#virtual) await this.#virtual.shutDown();
      else if (!this.#keepsRunning)
        await retryWhileEngineDown(() => takeDown(this.#host, this.#lab.name, this.#record, this.#createdFabricId));
    });
    this.#releaseLock?.(); // after teardown, so that the next test does not get a lab that is being removed
  }

  async #diagnose({ counts, interrupted, results, diagnoses }: Report): Promise<readonly Diagnosis[]> {
    const redact = (diagnosis: Diagnosis) => redactDiagnosis(diagnosis, this.#evidence.redactor);
    const failure = this.#failure;
    const hasStarted = this.#running !== undefined || results.length > 0;
    if (!hasStarted && failure instanceof Failure && failure.kind === 'failed') {
      const diagnosis = diagnoseStartFailure(this.#lab, this.#failedNodes, failure.message);
      return diagnosis ? [redact(diagnosis)] : diagnoses;
    }
    if (counts.failed === 0 || interrupted) return diagnoses;
    // Only the saved files have the packets of all steps.
    const complete = await this.#catchFailure(() =>
      diagnoseRun(loadSavedRun(this.#evidence.folder), results, this.#lab).map(redact),
    );
    return complete ?? diagnoses;
  }

  /** Adds the duration, the error, and the test's place in a matrix or a series. */
  #completeReport(partial: Report): Report {
    const { cell, previousReports } = this.#run;
    const failure = this.#failure;
    let report = { ...partial, ms: performance.now() - this.#startMs };
    if (failure && !report.interrupted) {
      const error = this.#evidence.redactor.redact(getErrorMessage(failure));
      report = { ...report, error, errorKind: failure instanceof Failure ? failure.kind : 'environment' };
    }
    if (cell !== undefined) report = { ...report, cell };
    if (!previousReports) return report;
    return { ...report, run: previousReports.length + 1, history: buildRunHistory([...previousReports, report]) };
  }

  async #writeReport(report: Report): Promise<void> {
    const evidence = this.#evidence;
    const { lab, counts, ms, interrupted, virtualTime } = report;
    this.#record({ type: 'summary', lab, counts, ms, interrupted, ...(virtualTime && { virtualTime }) });
    evidence.write('results.json', toPrintableJson(report, 2));
    evidence.write('junit.xml', formatJunit([report]));
    this.#record({ type: 'note', text: `report: ${evidence.folder}`, isDetail: true });
    evidence.close();
    const hadProblem = !['passed', 'skipped'].includes(getRunVerdict(report)) || report.attempts || evidence.writeError;
    if (this.#run.compressEvidence && !hadProblem) await evidence.compress(this.#recordingFiles);
  }
}

/** Returns a lab with the demands that the command line adds. */
export function withRunLimits(lab: Lab, { strict, maxOutageMs }: TestRun): Lab {
  return { ...lab, ...(strict && { isStrict: true }), ...(maxOutageMs !== undefined && { maxOutageMs }) };
}

/** Returns the caveats of a lab, with what its checks could not cover. */
export function collectCaveats({ caveats }: Lab, results: readonly CheckResult[]): Lab['caveats'] {
  const untested = new Set([...(caveats?.untested ?? []), ...results.flatMap((result) => result.untested ?? [])]);
  return untested.size > 0 ? { ...caveats, untested: [...untested] } : caveats;
}

function createClockMismatch({ id, subject, actual }: CheckResult, seed: number): Failure {
  const message = `no check failed in real time, but ${id} ${subject} had failed in virtual time: ${actual}`;
  const hint = `see that failure with \`--seed ${seed}\`, or use \`--clock real\``;
  return environmentError('clocks-disagree', message, hint);
}

/** Ignores errors: a node may be down, and a rootless engine may have no access to the CPU controller. */
async function setLabCpuWeight(engine: Engine, { containers }: RunningLab, factor: number): Promise<void> {
  await Promise.allSettled(containers.map(({ id }) => engine.setCpuWeight(id, factor)));
}

/**
 * Runs `work` with a signal that aborts with any of `signals`. Node keeps the listeners of an `AbortSignal.any` signal
 * until it aborts, and with them the recordings of all finished labs.
 */
async function withCombinedSignal<T>(signals: readonly AbortSignal[], work: (signal: AbortSignal) => Promise<T>) {
  const combined = new AbortController();
  setMaxListeners(0, combined.signal, ...signals); // every concurrent operation adds a listener
  const listeners = signals.map((signal) => addAbortListener(signal, () => combined.abort(signal.reason)));
  return work(combined.signal).finally(() => {
    for (const listener of listeners) listener[Symbol.dispose]();
  });
}

function describeStalledChecks({ results }: Report): string {
  return results.flatMap((r) => (r.stalled ? `${r.id} ${r.subject}: ${r.actual}` : [])).join('; ');
}

async function saveLogs(engine: Engine, evidence: Evidence, nodes: RunningLab['nodes']): Promise<void> {
  await Promise.all(
    [...nodes].map(async ([name, container]) => {
      const text = await readContainerLog(engine, container.id, { timestamps: true });
      evidence.write(`log-${name}.txt`, text.replaceAll('\r\n', '\n'));
    }),
  );
}
