import { setMaxListeners } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Testbed } from '../checks/bed.ts';
import { driverOf, drivers, STANDARD_DRIVER } from '../drivers/index.ts';
import type { Engine } from '../engine/engine.ts';
import { withOwn } from '../engine/own-build.ts';
import { EngineError } from '../engine/refusal.ts';
import { logText } from '../engine/streams.ts';
import { whenBack } from '../engine/when-back.ts';
import { type CheckResult, countResults, type EventSink } from '../events.ts';
import { eventually } from '../eventually.ts';
import { openWire } from '../fabric/capture.ts';
import { Failure } from '../failure.ts';
import { kernels as kinds } from '../kernels/index.ts';
import { probeKernel } from '../kernels/probe.ts';
import { LABEL } from '../model/docker-labels.ts';
import type { Lab } from '../model/lab.ts';
import { collectLabSecrets } from '../model/lab-secrets.ts';
import { directors } from '../model/lookup.ts';
import type { KernelName } from '../model/words.ts';
import { formatMs } from '../net/duration.ts';
import { createRedactingSink } from '../net/pcap.ts';
import { notPutBack, SETTLE_MS, UNDO_MS } from '../plan/changes.ts';
import { UnsupportedLabError } from '../plan/choose-kernels.ts';
import { LabExecutor } from '../plan/hand.ts';
import { noted, wordsOf } from '../plan/journal.ts';
import type { RunningLab } from '../plan/lab-state.ts';
import { bringUp, takeDown, takenDown } from '../plan/lifecycle.ts';
import { mustRun, observe } from '../plan/observe.ts';
import { runningKernels } from '../plan/reconcile.ts';
import { becomeTester } from '../plan/tester.ts';
import { Evidence, getReportModes, pcapName } from '../report/evidence.ts';
import { historyOf } from '../report/history.ts';
import { keptLab, LAB_FILE } from '../report/kept-lab.ts';
import { redactEvent, redactResult } from '../report/redact.ts';
import { junit } from '../report/report.ts';
import type { Report } from '../report/report-types.ts';
import { visibleJson } from '../visible.ts';
import { runScenario, skipScenario } from './run.ts';

/** A lab to be tested. */
export interface TestRun {
  /** The lab with the scenario to run. */
  readonly lab: Lab;
  /** The lab as given on the command line. */
  readonly argument: string;
  /** If true, the lab is tested as is and left running. */
  readonly runs: boolean;
  /** The report folder. Defaults to a temporary one. */
  readonly report?: string | undefined;
  readonly keep: boolean;
  /** Whether the test ends after the first step in which a check fails. */
  readonly bail: boolean;
  readonly bootDeadline: number;
  /** Describes the matrix combination under test. */
  readonly cell?: string;
  /** Set if this combination cannot run, in which case all checks are skipped. */
  readonly cannot?: Failure | undefined;
  /** The reports of earlier runs of the same lab, when it is tested several times. */
  readonly before?: readonly Report[];
  /** Waits until no other lab of the same test runs. */
  readonly alone?: () => Promise<void>;
}

/** A report, and the error that ended the run early, if any. */
export interface TestOutcome {
  readonly report: Report;
  readonly failure?: unknown;
}

/**
 * Tests a lab, retrying up to `maxRetries` times if nothing failed but a stall made a check inconclusive. Retries run
 * alone, since other labs may have caused the stall. Returns the last outcome.
 */
export async function testUntilJudged(
  engine: Engine,
  run: TestRun,
  again: number,
  emit: EventSink,
  signal: AbortSignal,
): Promise<TestOutcome> {
  const earlier: string[] = [];
  for (;;) {
    const tested = await testLab(engine, run, emit, signal, earlier);
    const { counts, results } = tested.report;
    const stalled = results.filter((r) => r.stalled);
    if (stalled.length === 0 || counts.failed > 0 || tested.failure || earlier.length >= again) return tested;
    earlier.push(stalled.map((r) => `${r.id} ${r.subject}: ${r.actual}`).join('; '));
    emit({ type: 'retry', lab: run.lab.name });
    await run.alone?.();
  }
}

/** Maximum time between the removal of a lab's first node and the removal of its fabric. */
const GOING_MS = 2000;
const ABOUT_MS = 3000;

/** Starts a lab if needed, runs its scenario and writes the report. Cleans up what it started even on failure. */
export async function testLab(
  engine: Engine,
  run: TestRun,
  emit: EventSink,
  signal: AbortSignal,
  earlier: readonly string[] = [],
): Promise<TestOutcome> {
  const { lab, runs } = run;
  const redactor = collectLabSecrets(lab);
  const evidence = new Evidence(run.report ?? mkdtempSync(join(tmpdir(), 'lvslab-')), redactor, getReportModes(lab));
  let failure: unknown;
  /** Records the first error instead of throwing, so that the remaining stages still run. */
  const attempt = async (work: () => unknown) => {
    try {
      await work();
    } catch (error) {
      failure ??= error;
    }
  };
  const record: EventSink = (event) => {
    const redacted = redactEvent(event, redactor);
    evidence.event(redacted);
    emit(redacted);
  };
  evidence.write(LAB_FILE, visibleJson(keptLab(lab)));
  const began = performance.now();
  const started = new Date().toISOString();
  const results: CheckResult[] = [];
  const left: string[] = [];
  let running: RunningLab | undefined;
  /** Set if this call created the lab. */
  let mine: string | undefined;
  let release: (() => void) | undefined;
  const watch = new AbortController();
  const taken = new AbortController();
  await attempt(async () => {
    if (run.cannot) throw run.cannot;
    while (!release || !running) {
      if (runs && !running) running = await mustRun(engine, lab.name);
      else {
        const up = await bringUp(engine, lab, {
          emit: record,
          signal,
          recreate: false,
          bootDeadline: run.bootDeadline,
        });
        running = up.running;
        if (up.outcome === 'created') mine = running.fabric.id;
      }
      release = await becomeTester(engine, running, record, signal);
    }
    if (runs) collectLabSecrets(running.lab, redactor);
    engine.ended(running.fabric.id, watch.signal).then(
      () => taken.abort(takenDown(lab.name, 'tested')),
      () => undefined,
    );
    const stays = mine === undefined || run.keep;
    const signals = { signal, taken: taken.signal };
    await runTest(engine, running, { evidence, emit: record, ...signals }, { ...run, stays }, { results, left });
  });
  if (failure instanceof UnsupportedLabError || (failure !== undefined && failure === run.cannot))
    results.push(...skipScenario(lab, lab.scenario, record, (failure as Failure).message));
  const interrupted = signal.aborted;
  let report: Report = {
    lab: lab.name,
    file: run.argument,
    source: redactor.redact(lab.source),
    started,
    ms: 0,
    interrupted,
    engine: { version: '', apiVersion: '', kernel: '', address: engine.address },
    nodes: [],
    software: [],
    counts: countResults(results),
    results: results.map((result) => redactResult(result, redactor)),
    retryReasons: [...earlier],
    cleanupFailures: left,
  };
  await attempt(async () => {
    const seen = running ?? (await observe(engine, lab.name));
    await attempt(() => keepLogs(engine, evidence, seen.nodes));
    // If the lab is being taken down, its nodes disappear before the fabric and cause misleading engine errors.
    if (running && failure instanceof EngineError)
      await eventually(() => (taken.signal.aborted ? true : undefined), { within: GOING_MS, every: 20 });
    const alive = taken.signal.aborted ? undefined : running;
    report = { ...report, ...(await describe(engine, lab, runningKernels(seen), alive)) };
  });
  watch.abort();
  if (taken.signal.aborted) failure = taken.signal.reason;
  await attempt(async () => {
    if (mine !== undefined && !run.keep) await whenBack(() => takeDown(engine, lab.name, record, mine));
  });
  release?.(); // after teardown, so that the next test does not get a lab that is being removed
  failure ??= evidence.trouble;
  if (left.length > 0) {
    record({ type: 'cleanup-failed', lab: lab.name, changes: left });
    failure = notPutBack(lab.name, left, failure);
  }
  report = {
    ...report,
    ms: performance.now() - began,
    ...(failure && !interrupted ? early(failure) : {}),
  };
  if (report.error !== undefined) report = { ...report, error: redactor.redact(report.error) };
  if (run.cell !== undefined) report = { ...report, cell: run.cell };
  if (run.before !== undefined)
    report = { ...report, run: run.before.length + 1, history: historyOf([...run.before, report]) };
  record({ type: 'summary', lab: lab.name, counts: report.counts, ms: report.ms, interrupted });
  evidence.write('results.json', visibleJson(report, 2));
  evidence.write('junit.xml', junit([report]));
  record({ type: 'note', text: `report: ${evidence.folder}` });
  evidence.close();
  failure ??= evidence.trouble;
  return { report, ...(failure === undefined ? {} : { failure }) };
}

/** Returns why a run ended early, for its report. */
function early(failure: unknown): Pick<Report, 'error' | 'errorKind'> {
  return {
    error: failure instanceof Error ? failure.message : String(failure),
    errorKind: failure instanceof Failure ? failure.kind : 'environment',
  };
}

/** The outputs and abort signals of a test. */
interface TestSession {
  readonly evidence: Evidence;
  readonly emit: EventSink;
  readonly signal: AbortSignal;
  /** Aborted if the lab is taken down during the test. */
  readonly taken: AbortSignal;
}

/** Runs a lab's scenario. If the lab keeps running, changes that could not be undone are added to `leftoverChanges`. */
async function runTest(
  engine: Engine,
  running: RunningLab,
  { evidence, emit, signal, taken }: TestSession,
  { lab, bootDeadline, bail, stays, runs }: TestRun & { readonly stays: boolean },
  { results, left }: { readonly results: CheckResult[]; readonly left: string[] },
): Promise<void> {
  const until = AbortSignal.any([signal, taken]);
  setMaxListeners(0, until); // every concurrent operation adds a listener
  const segments = running.lab.segments.map((s) => s.name);
  for (const segment of segments) evidence.write(pcapName(segment), ''); // overwrite any file from an earlier run
  const savePackets = createRedactingSink(evidence.keepPacket, evidence.redactor);
  const wire = await openWire(engine, running.fabric.id, segments, savePackets, { signal: until, gone: taken });
  const undoWithin = Math.max(UNDO_MS, bootDeadline);
  const bed = new Testbed(engine, running, { wire, evidence }, until, { gone: taken, undoWithin });
  try {
    const before = runs ? await noted(bed) : [];
    if (before.length > 0)
      emit({
        type: 'note',
        text: `testing ${running.name} with active faults or changes (${before.map(wordsOf).join(', ')}); run \`lab heal ${running.name}\` to undo them`,
      });
    await runScenario(bed, lab.scenario, emit, { bootDeadline, bail }, results);
  } finally {
    bed.stalls.close();
    const { standing } = bed.changes;
    if (stays && standing.length > 0) {
      const text = `changes to be undone: ${standing.join(', ')} (up to ${formatMs(SETTLE_MS + undoWithin)})`;
      emit({ type: 'wait', lab: running.name, text });
      left.push(...(await bed.changes.undoAll()));
    }
    await bed.release();
    const lost = await wire.close(taken);
    if (lost > 0)
      emit({
        type: 'note',
        text: `${lost} packets are missing from the captures of ${running.name}: the machine was too busy`,
      });
  }
}

/** Describes the test environment: the engine, each node's kernel, and the software in the images. */
async function describe(
  engine: Engine,
  lab: Lab,
  kernels: ReadonlyMap<string, KernelName>,
  running: RunningLab | undefined,
): Promise<Pick<Report, 'engine' | 'nodes' | 'software'>> {
  const info = await engine.info();
  const versions = new Map<KernelName, string>();
  for (const name of new Set(kernels.values())) {
    const tried = async () =>
      (await probeKernel(engine, name, drivers[STANDARD_DRIVER], { builds: lab.builds })).version;
    versions.set(name, await kinds[name].version(info.kernel, tried));
  }
  const software = (running?.containers ?? []).flatMap((c) => c.labels[LABEL.software]?.split('\n') ?? []);
  const about = running ? await driversIn(engine, running) : new Map<string, string>();
  return {
    engine: { version: info.version, apiVersion: info.apiVersion, kernel: info.kernel, address: info.address },
    nodes: lab.nodes.map((n) => {
      const kernel = kernels.get(n.name);
      return {
        name: n.name,
        kind: n.kind,
        kernel: kernel ?? 'none',
        kernelVersion: (kernel && versions.get(kernel)) ?? '',
        ...(about.has(n.name) ? { driver: about.get(n.name) ?? '' } : {}),
      };
    }),
    software: withOwn([...new Set(software)], lab.builds),
  };
}

/** Describes the load balancer on each director that responds. */
async function driversIn(engine: Engine, running: RunningLab): Promise<ReadonlyMap<string, string>> {
  const hand = new LabExecutor(engine, running, AbortSignal.timeout(ABOUT_MS));
  const described = await Promise.all(
    directors(running.lab).map(async (d): Promise<readonly [string, string][]> => {
      const control = driverOf(d).control((command) => hand.run(d.name, command), d);
      return control.about().then(
        (words) => [[d.name, words]],
        () => [], // it exited or hung, which the check results already show
      );
    }),
  );
  return new Map(described.flat());
}

async function keepLogs(engine: Engine, evidence: Evidence, nodes: RunningLab['nodes']): Promise<void> {
  await Promise.all(
    [...nodes].map(async ([name, container]) => {
      const text = await logText(engine, container.id, { timestamps: true });
      evidence.write(`log-${name}.txt`, text.replaceAll('\r\n', '\n'));
    }),
  );
}
