import { addAbortListener, setMaxListeners } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { withServerPools } from '../../cluster/server-pools.ts';
import { environmentError, Failure, getErrorMessage, usageError } from '../../core/errors/failure.ts';
import { type CheckResult, countResults, type Diagnosis, type EventSink } from '../../core/events.ts';
import type { Coverage } from '../../core/model/coverage.ts';
import type { ClockChoice } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { hasUnreadNodes } from '../../core/model/machine.ts';
import { formatMs } from '../../core/net/duration.ts';
import { createRedactingSink } from '../../core/net/pcap.ts';
import { mapStrings, toPrintableJson } from '../../core/text/escape.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { ABORT_GRACE_MS, createUndoFailure, UNDO_TIMEOUT_MS } from '../../deploy/changes.ts';
import { undoLeftoverChanges } from '../../deploy/faults/heal.ts';
import { UnsupportedLabError } from '../../deploy/kernels/choose-kernels.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import { acquireTestLock } from '../../deploy/lab-lock.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { bringUp, createTakenDownFailure, takeDown } from '../../deploy/lifecycle.ts';
import { inspectDeployment, requireRunningLab } from '../../deploy/observe.ts';
import { getRunningKernels } from '../../deploy/reconcile.ts';
import { isStartFailure, requireProxiesStart } from '../../deploy/start-failure.ts';
import { MissingFeatureFailure, startLabGuest, withSharedKernel } from '../../deploy/virtual-lab.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { EngineError, retryWhileEngineDown } from '../../runtime/engine/engine-error.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { startPacketCapture } from '../../runtime/fabric/capture.ts';
import { GuestFailure } from '../../runtime/virtual/guest.ts';
import type { VirtualEngine } from '../../runtime/virtual/virtual-engine.ts';
import { discoverServices } from '../actions/discover-services.ts';
import { forgetFormerMasters } from '../actions/neighbours.ts';
import { computeCoverage } from '../analysis/coverage.ts';
import { Testbed } from '../collect/testbed.ts';
import { diagnoseRun, diagnoseStartFailure } from '../diagnosis/diagnose-run.ts';
import { RECORDING_FILE } from '../recording/entries.ts';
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
import { formatLcov, LCOV_FILE } from '../results/lcov.ts';
import { redactDiagnosis, redactEvent, redactResult } from '../results/redact.ts';
import { formatJunit } from '../results/report.ts';
import { type ClockOptions, chooseClock, createSeed } from './choose-clock.ts';
import { describeEnvironment } from './environment.ts';
import { runScenario, skipScenario } from './run-scenario.ts';
import { selectDiscoveredSteps } from './select-steps.ts';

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
  /** Whether the test ends after the first step in which a check fails. */
  readonly bail: boolean;
  /** Selects among the steps that are found on blank nodes. The caller selects all others. */
  readonly grep?: RegExp | undefined;
  /** Whether a statement that keepalived ignores without effect fails the test. */
  readonly strict?: boolean | undefined;
  readonly bootTimeoutMs: number;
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
  const { alreadyRunning, keep } = requested;
  // Commands on a lab that stays up may name any node.
  const lab = alreadyRunning || keep ? requested.lab : withServerPools(requested.lab);
  const clock = await chooseClock(host, lab, requested, alreadyRunning || keep);
  const report = requested.report ?? mkdtempSync(join(tmpdir(), 'lvslab-'));
  const run = { ...requested, lab, clock, report, earlierAttempts };
  return testOnClock(host, run, emit, signal);
}

/** A test whose clock and report folder have been chosen. */
interface PlannedRun extends TestRun, Pick<Report, 'realTimeReason'> {
  readonly clock: ClockChoice;
  readonly report: string;
  readonly earlierAttempts: readonly Report[];
  /** Set if a check had failed in virtual time before the run started again. Real time then cannot make it pass. */
  readonly virtualFailure?: Failure | undefined;
}

/**
 * Starts again if the guest lacks modules that it can get. With the clock `auto`, also does so in real time if the guest may be the
 * reason for a failure.
 */
async function testOnClock(host: Engine, run: PlannedRun, emit: EventSink, signal: AbortSignal): Promise<TestOutcome> {
  const { alreadyRunning, skipReason, cellFailure, bootTimeoutMs, previousReports, earlierAttempts, realTimeReason } =
    run;
  const isVirtual = run.clock !== 'real';
  const seed = run.seed ?? run.defaultSeed ?? createSeed();
  let lab = isVirtual ? withSharedKernel(run.lab) : run.lab;
  let engine = host;
  let virtual: VirtualEngine | undefined;
  const redactor = collectLabSecrets(lab);
  if (run.previous) collectLabSecrets(run.previous, redactor);
  const evidence = new Evidence(run.report, redactor, getReportModes(lab));
  let failure: unknown;
  /** Records the first error instead of throwing, so that the remaining stages still run. */
  const attempt = async (work: () => unknown) => {
    try {
      await work();
    } catch (error) {
      failure ??= error;
    }
  };
  const stepDiagnoses: Diagnosis[] = [];
  const failedNodes = [lab.proxyRejection?.node ?? []].flat();
  const record: EventSink = (event) => {
    if (event.type === 'node' && event.state === 'failed') failedNodes.push(event.node);
    const redacted = redactEvent(event, redactor);
    if (redacted.type === 'diagnosis') stepDiagnoses.push(redacted.diagnosis);
    evidence.appendEvent(redacted);
    emit(redacted);
  };
  evidence.write(SAVED_LAB_FILE, toPrintableJson(redactLab(lab)));
  const recordingFiles = [RECORDING_FILE, ...lab.segments.map((s) => getPcapFileName(s.name))];
  for (const file of [...recordingFiles, EVENTS_FILE]) evidence.reset(file);
  const startMs = performance.now();
  const started = new Date().toISOString();
  const results: CheckResult[] = [];
  const leftoverChanges: string[] = [];
  let running: RunningLab | undefined;
  let coverage: Coverage | undefined;
  /** Set if this call created the lab. */
  let createdFabricId: string | undefined;
  let releaseLock: (() => void) | undefined;
  const fabricWatch = new AbortController();
  const labRemoved = new AbortController();
  await attempt(async () => {
    if (cellFailure) throw cellFailure;
    if (skipReason !== undefined) return;
    requireProxiesStart(lab);
    if (isVirtual) engine = virtual = await startLabGuest(host, run.lab, record, { seed, timeoutMs: bootTimeoutMs });
    while (!releaseLock || !running) {
      if (alreadyRunning && !running) running = await requireRunningLab(engine, lab.name);
      else {
        const up = await bringUp(engine, lab, { emit: record, signal, recreate: false, bootTimeoutMs });
        running = up.running;
        if (up.outcome === 'created') createdFabricId = running.fabric.id;
      }
      releaseLock = await acquireTestLock(engine, running, record, signal);
    }
    const existed = createdFabricId === undefined;
    if (existed && (await inspectDeployment(engine, lab.name)).revision?.id !== running.revision?.id) {
      const message = `"${lab.name}" was edited while this test waited for it`;
      throw usageError('edited-before-test', message, 'nothing was tested; test again');
    }
    if (alreadyRunning) collectLabSecrets(running.lab, redactor);
    const hadLeftovers =
      existed && (await undoLeftoverChanges(new LabExecutor(engine, running, signal), bootTimeoutMs, record));
    if (existed) running = await requireRunningLab(engine, lab.name);
    engine.waitForExit(running.fabric.id, fabricWatch.signal).then(
      () => labRemoved.abort(createTakenDownFailure(lab.name, 'tested')),
      () => undefined,
    );
    const tested = running;
    const executor = new LabExecutor(engine, tested, signal);
    lab = await discoverServices(executor, lab);
    collectLabSecrets(lab, redactor);
    if (hasUnreadNodes(run.lab)) lab = selectDiscoveredSteps(lab, run.grep);
    if (run.strict) lab = { ...lab, isStrict: true };
    evidence.write(SAVED_LAB_FILE, toPrintableJson(redactLab(lab)));
    await setLabCpuWeight(engine, tested, TESTED_LAB_CPU_WEIGHT);
    const keepsRunning = existed || run.keep;
    const session = { ...run, lab, evidence, emit: record, results, leftoverChanges, keepsRunning, hadLeftovers };
    coverage = await withCombinedSignal(
      [signal, labRemoved.signal, ...(virtual ? [virtual.guest.ended] : [])],
      (signal) => runTest(engine, tested, { ...session, signal, labRemoved: labRemoved.signal }),
    ).finally(() => keepsRunning && setLabCpuWeight(engine, tested, 1));
  });
  if (virtual?.guest.ended.aborted) failure = virtual.guest.ended.reason;
  // A node that does not start may depend on the kernel, for example on a sysctl. Only real time can blame the lab.
  const mayNeedRealTime = virtual?.guest.ended.aborted || failure instanceof GuestFailure || isStartFailure(failure);
  const missing = failure instanceof MissingFeatureFailure ? failure : undefined;
  const staysVirtual = missing?.staysVirtual === true;
  if ((staysVirtual || (run.clock === 'auto' && mayNeedRealTime)) && !signal.aborted) {
    fabricWatch.abort();
    releaseLock?.();
    evidence.close();
    await attempt(() => virtual?.shutDown());
    const [reason = ''] = redactor.redact(getErrorMessage(failure)).split('\n');
    emit({ type: 'retry', lab: lab.name, reason, ...(!staysVirtual && { inRealTime: true }) });
    const failed = results.find(({ verdict }) => verdict === 'failed');
    const virtualFailure = failed && createClockMismatch(redactResult(failed, redactor), seed);
    // With the same seed, what failed before the request fails again.
    const clock = staysVirtual
      ? { defaultSeed: seed }
      : ({ clock: 'real', realTimeReason: reason, virtualFailure } as const);
    const retry = { ...run, ...clock, lab: missing?.suitableLab ?? run.lab };
    return testOnClock(host, retry, emit, signal);
  }
  if (countResults(results).failed === 0) failure ??= run.virtualFailure;
  if (failure instanceof UnsupportedLabError || (failure !== undefined && failure === cellFailure))
    results.push(...skipScenario(lab, record, (failure as Failure).message));
  else if (skipReason !== undefined) results.push(...skipScenario(lab, record, skipReason));
  const interrupted = signal.aborted;
  const untested = [...new Set([...(lab.caveats?.untested ?? []), ...results.flatMap((r) => r.untested ?? [])])];
  const caveats = untested[0] ? { ...lab.caveats, untested } : lab.caveats;
  let report: Report = {
    lab: lab.name,
    file: run.argument,
    source: redactor.redact(lab.source),
    started,
    ms: 0,
    interrupted,
    ...(virtual && { virtualTime: { seed, ms: virtual.clock.nowMs(), counts: virtual.guest.counts } }),
    ...(realTimeReason !== undefined && { realTimeReason }),
    ...(skipReason === undefined ? {} : { skipReason }),
    engine: { version: '', apiVersion: '', kernel: '', address: engine.address },
    nodes: [],
    software: [],
    counts: countResults(results),
    results: results.map((result) => redactResult(result, redactor)),
    // An interrupted run keeps these, because reading its packets again can take long.
    diagnoses: uniqueBy(stepDiagnoses, ({ summary }) => summary),
    ...(caveats ? { caveats: mapStrings(caveats, redactor.redact) } : {}),
    ...(coverage && { coverage: mapStrings(coverage, redactor.redact) }),
    retryReasons: earlierAttempts.map(describeStalledChecks),
    ...(earlierAttempts.length > 0 ? { attempts: earlierAttempts } : {}),
    cleanupFailures: leftoverChanges,
  };
  await attempt(async () => {
    // A rollout may have replaced containers.
    if (running && lab.change?.rollout) running = await requireRunningLab(engine, lab.name);
    const observed = running ?? (await inspectDeployment(engine, lab.name));
    await attempt(() => saveLogs(engine, evidence, observed.nodes));
    const wait = { timeoutMs: TEARDOWN_TIMEOUT_MS, intervalMs: 20 };
    // If the lab is being taken down, its nodes disappear before the fabric and cause misleading engine errors.
    if (running && failure instanceof EngineError)
      await engine.clock.pollUntil(() => labRemoved.signal.aborted || undefined, wait);
    const alive = labRemoved.signal.aborted ? undefined : running;
    report = { ...report, ...(await describeEnvironment(engine, lab, getRunningKernels(observed), alive, report)) };
  });
  fabricWatch.abort();
  if (labRemoved.signal.aborted) failure = labRemoved.signal.reason;
  if (virtual?.guest.ended.aborted) failure = virtual.guest.ended.reason;
  if (virtual && failure !== undefined) evidence.write('guest.log', virtual.guest.console);
  await attempt(async () => {
    if (virtual) await virtual.shutDown();
    else if (createdFabricId !== undefined && !run.keep)
      await retryWhileEngineDown(() => takeDown(engine, lab.name, record, createdFabricId));
  });
  releaseLock?.(); // after teardown, so that the next test does not get a lab that is being removed
  failure ??= evidence.writeError;
  if (report.counts.failed > 0 && !interrupted)
    await attempt(() => {
      // Only the saved files have the packets of all steps.
      const diagnoses = diagnoseRun(loadSavedRun(evidence.folder), report.results);
      report = { ...report, diagnoses: diagnoses.map((diagnosis) => redactDiagnosis(diagnosis, redactor)) };
    });
  if (!running && failure instanceof Failure && failure.kind === 'failed') {
    const diagnosis = diagnoseStartFailure(lab, failedNodes, failure.message, run.previous);
    if (diagnosis) report = { ...report, diagnoses: [redactDiagnosis(diagnosis, redactor)] };
  }
  if (leftoverChanges.length > 0) {
    record({ type: 'cleanup-failed', lab: lab.name, changes: leftoverChanges });
    failure = createUndoFailure(lab.name, leftoverChanges, failure);
  }
  report = { ...report, ms: performance.now() - startMs };
  if (failure && !interrupted) {
    const error = redactor.redact(getErrorMessage(failure));
    report = { ...report, error, errorKind: failure instanceof Failure ? failure.kind : 'environment' };
  }
  if (run.cell !== undefined) report = { ...report, cell: run.cell };
  if (previousReports)
    report = { ...report, run: previousReports.length + 1, history: buildRunHistory([...previousReports, report]) };
  const { counts, ms, virtualTime } = report;
  record({ type: 'summary', lab: lab.name, counts, ms, interrupted, ...(virtualTime && { virtualTime }) });
  evidence.write('results.json', toPrintableJson(report, 2));
  evidence.write('junit.xml', formatJunit([report]));
  if (report.coverage) evidence.write(LCOV_FILE, formatLcov(report.coverage));
  record({ type: 'note', text: `report: ${evidence.folder}` });
  evidence.close();
  const hadProblem = !['passed', 'skipped'].includes(getRunVerdict(report)) || report.attempts || evidence.writeError;
  if (run.compressEvidence && !hadProblem) await evidence.compress(recordingFiles);
  failure ??= evidence.writeError;
  return { report, files: evidence.fileNames, ...(failure === undefined ? {} : { failure }) };
}

function createClockMismatch({ id, subject, actual }: CheckResult, seed: number): Failure {
  const message = `no check failed in real time, but ${id} ${subject} had failed in virtual time: ${actual}`;
  return environmentError(
    'clocks-disagree',
    message,
    `see that failure with \`--seed ${seed}\`, or use \`--clock real\``,
  );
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

/** A test whose lab is up, with its outputs and abort signals. */
interface TestSession extends TestRun {
  readonly keepsRunning: boolean;
  /** Whether changes of an earlier process had to be undone first. */
  readonly hadLeftovers: boolean;
  readonly evidence: Evidence;
  readonly emit: EventSink;
  readonly results: CheckResult[];
  readonly leftoverChanges: string[];
  /** Aborted on an interrupt, and with `labRemoved`. */
  readonly signal: AbortSignal;
  /** Aborted if the lab is taken down during the test. */
  readonly labRemoved: AbortSignal;
}

/** Runs a lab's scenario. If the lab keeps running, changes that could not be undone are added to `leftoverChanges`. */
async function runTest(engine: Engine, running: RunningLab, session: TestSession): Promise<Coverage | undefined> {
  const { lab, bootTimeoutMs, evidence, emit, signal, labRemoved, keepsRunning } = session;
  const segments = running.lab.segments.map((s) => s.name);
  const savePackets = createRedactingSink(evidence.appendPacket, evidence.redactor);
  const capture = await startPacketCapture(engine, running.fabric.id, segments, savePackets, { signal, labRemoved });
  const undoTimeoutMs = Math.max(UNDO_TIMEOUT_MS, bootTimeoutMs);
  const options = { capture, evidence, emit, bootTimeoutMs, labRemoved, undoTimeoutMs, isTest: true };
  const testbed = new Testbed(engine, { ...running, lab }, signal, options);
  try {
    if (session.hadLeftovers) await forgetFormerMasters(testbed);
    await runScenario(testbed, session.bail, session.results, session);
    return computeCoverage(testbed.recording, session.results);
  } finally {
    const { activeDescriptions } = testbed.changes;
    if (keepsRunning && activeDescriptions.length > 0) {
      const text = `changes to be undone: ${activeDescriptions.join(', ')} (up to ${formatMs(ABORT_GRACE_MS + undoTimeoutMs)})`;
      emit({ type: 'wait', lab: running.name, text });
      session.leftoverChanges.push(...(await testbed.changes.undoAll()));
    }
    await testbed.release();
    const droppedPackets = await capture.close(labRemoved);
    testbed.recordEnd();
    const text = `${droppedPackets} packets are missing from the captures of ${running.name}: the machine was too busy`;
    if (droppedPackets > 0) emit({ type: 'note', text });
  }
}

async function saveLogs(engine: Engine, evidence: Evidence, nodes: RunningLab['nodes']): Promise<void> {
  await Promise.all(
    [...nodes].map(async ([name, container]) => {
      const text = await readContainerLog(engine, container.id, { timestamps: true });
      evidence.write(`log-${name}.txt`, text.replaceAll('\r\n', '\n'));
    }),
  );
}
