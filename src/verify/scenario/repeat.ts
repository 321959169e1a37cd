import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import { prepareOutputPath } from '../../core/util/safe-files.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { getRunVerdict } from '../results/history.ts';
import type { Report } from '../results/report-types.ts';
import { type TestOutcome, type TestRun, testUntilConclusive } from './test-lab.ts';

export interface RepeatOptions {
  /** Number of runs; Infinity for no limit. */
  readonly times: number;
  /** Stop after the first failed run. */
  readonly untilFailure: boolean;
  /** How many times to retry a run that a stall made inconclusive. */
  readonly retries: number;
}

/** Decides when to stop testing early, across all labs. */
export interface StopCondition {
  onRunEnd(outcome: TestOutcome): void;
  /** Returns true if no more runs should start. */
  shouldStop(): boolean;
}

/** Returns whether labs are tested several times, so that each run has a folder of its own. */
export function isRepeated({ times, untilFailure }: RepeatOptions): boolean {
  return times > 1 || untilFailure;
}

/** Returns whether a check or the lab itself failed. An unsupported machine does not count as a failure. */
export function hasRunFailed({ report, failure }: TestOutcome): boolean {
  return report.counts.failed > 0 || (failure instanceof Failure && failure.kind === 'failed');
}

/**
 * Tests a lab repeatedly and returns every outcome. Stops early if the machine cannot run the lab, on interrupt, or
 * when `shouldStop` returns true. Temporary report folders of passing runs are deleted.
 */
export async function testRepeatedly(
  engine: Engine,
  run: TestRun,
  options: RepeatOptions,
  emit: EventSink,
  { signal, onRunEnd, shouldStop }: StopCondition & { readonly signal: AbortSignal },
): Promise<readonly TestOutcome[]> {
  if (!isRepeated(options) && !shouldStop()) {
    const outcome = await testUntilConclusive(engine, run, options.retries, emit, signal);
    onRunEnd(outcome);
    return [outcome];
  }
  const folder = run.report ?? mkdtempSync(join(tmpdir(), 'lvslab-'));
  const outcomes: TestOutcome[] = [];
  while (outcomes.length < options.times && !signal.aborted && !shouldStop()) {
    const runNumber = outcomes.length + 1;
    emit({
      type: 'run',
      lab: run.lab.name,
      run: runNumber,
      ...(options.times === Infinity ? {} : { total: options.times }),
    });
    const report = prepareOutputPath(join(folder, `run-${runNumber}`));
    const previousReports: readonly Report[] = outcomes.map((t) => t.report);
    const outcome = await testUntilConclusive(
      engine,
      { ...run, report, previousReports },
      options.retries,
      emit,
      signal,
    );
    outcomes.push(outcome);
    onRunEnd(outcome);
    if (run.report === undefined && getRunVerdict(outcome.report) === 'passed')
      rmSync(report, { recursive: true, force: true });
    if (outcome.failure !== undefined && !hasRunFailed(outcome)) break;
    if (options.untilFailure && hasRunFailed(outcome)) break;
  }
  return outcomes;
}
