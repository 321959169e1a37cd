import { mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import { ensureFolder, prepareOutputPath } from '../../core/util/safe-files.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { getRunVerdict, type Report } from '../results/history.ts';
import type { TestRun } from './plan-run.ts';
import { type TestOutcome, testLab } from './test-lab.ts';

export interface RepeatOptions {
  /** Number of runs. */
  readonly times: number;
  /** How many times to retry a run that a stall made inconclusive. */
  readonly retries: number;
  /** Delete the report folder of a run that passed when the next run starts. */
  readonly discardPassedRuns: boolean;
}

/** Decides when to stop testing early, across all labs. */
export interface StopCondition {
  onRunEnd(outcome: TestOutcome): void;
  /** Returns true if no more runs should start. */
  shouldStop(): boolean;
}

/** Returns whether labs are tested several times, so that each run has a folder of its own. */
export function isRepeated({ times }: RepeatOptions): boolean {
  return times > 1;
}

/** Returns whether a check or the lab itself failed. An unsupported machine does not count as a failure. */
export function hasRunFailed({ report, failure }: TestOutcome): boolean {
  return getRunVerdict(report) === 'failed' || (failure instanceof Failure && failure.kind === 'failed');
}

/**
 * Tests a lab, retrying up to `maxRetries` times if nothing failed but a stall made a check inconclusive. Retries run
 * alone, since other labs may have caused the stall. Returns the last outcome; earlier reports move to `attempt-N`.
 */
async function testUntilConclusive(
  engine: Engine,
  run: TestRun,
  maxRetries: number,
  emit: EventSink,
  signal: AbortSignal,
): Promise<TestOutcome> {
  const folder = run.report ?? mkdtempSync(join(tmpdir(), 'lvslab-'));
  const attempts: Report[] = [];
  for (;;) {
    const outcome = await testLab(engine, { ...run, report: folder }, emit, signal, attempts);
    const { attempts: _, ...report } = outcome.report;
    const isRetryable = getRunVerdict(report) === 'inconclusive' && report.results.some((r) => r.stalled);
    if (!isRetryable || outcome.failure || attempts.length >= maxRetries) return outcome;
    attempts.push(report);
    const attemptFolder = prepareOutputPath(join(folder, `attempt-${attempts.length}`));
    ensureFolder(attemptFolder);
    for (const name of outcome.files) renameSync(join(folder, name), join(attemptFolder, name));
    emit({ type: 'retry', lab: run.lab.name, reason: 'inconclusive: a node was stalled' });
    await run.waitUntilAlone?.();
  }
}

/**
 * Tests a lab repeatedly and returns every outcome. Stops early if the machine cannot run the lab, on interrupt, or
 * when `shouldStop` returns true.
 */
export async function testRepeatedly(
  engine: Engine,
  run: TestRun,
  options: RepeatOptions,
  emit: EventSink,
  { signal, onRunEnd, shouldStop }: StopCondition & { readonly signal: AbortSignal },
): Promise<readonly TestOutcome[]> {
  const { times, retries } = options;
  if (!isRepeated(options) && !shouldStop()) {
    const outcome = await testUntilConclusive(engine, run, retries, emit, signal);
    onRunEnd(outcome);
    return [outcome];
  }
  const folder = run.report ?? mkdtempSync(join(tmpdir(), 'lvslab-'));
  const outcomes: TestOutcome[] = [];
  while (outcomes.length < times && !signal.aborted && !shouldStop()) {
    const previous = outcomes.at(-1)?.report;
    if (options.discardPassedRuns && previous && getRunVerdict(previous) === 'passed' && !previous.attempts)
      rmSync(join(folder, `run-${outcomes.length}`), { recursive: true, force: true });
    const runNumber = outcomes.length + 1;
    emit({ type: 'run', lab: run.lab.name, run: runNumber, total: times });
    const report = prepareOutputPath(join(folder, `run-${runNumber}`));
    const nextRun: TestRun = { ...run, report, previousReports: outcomes.map((earlier) => earlier.report) };
    const outcome = await testUntilConclusive(engine, nextRun, retries, emit, signal);
    outcomes.push(outcome);
    onRunEnd(outcome);
    if (outcome.failure !== undefined && !hasRunFailed(outcome)) break;
    if (['untested', 'skipped'].includes(getRunVerdict(outcome.report))) break;
  }
  return outcomes;
}
