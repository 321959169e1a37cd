import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Engine } from '../engine/engine.ts';
import type { EventSink } from '../events.ts';
import { Failure } from '../failure.ts';
import { ownPath } from '../own-file.ts';
import { runVerdict } from '../report/history.ts';
import type { Report } from '../report/report-types.ts';
import { type TestOutcome, type TestRun, testUntilJudged } from './test-lab.ts';

export interface RepeatOptions {
  /** Number of runs; Infinity for no limit. */
  readonly times: number;
  /** Stop after the first failed run. */
  readonly untilFailure: boolean;
  /** How many times to retry a run that a stall made inconclusive. */
  readonly again: number;
}

/** Decides when to stop testing early, across all labs. */
export interface StopCondition {
  ended(tested: TestOutcome): void;
  /** Returns true if no more runs should start. */
  enough(): boolean;
}

/** Returns whether labs are tested several times, so that each run has a folder of its own. */
export function repeats({ times, untilFailure }: RepeatOptions): boolean {
  return times > 1 || untilFailure;
}

/** Returns whether a check or the lab itself failed. An unsupported machine does not count as a failure. */
export function hasFailed({ report, failure }: TestOutcome): boolean {
  return report.counts.failed > 0 || (failure instanceof Failure && failure.kind === 'failed');
}

/**
 * Tests a lab repeatedly and returns every outcome. Stops early if the machine cannot run the lab, on interrupt, or
 * when `shouldStop` returns true. Temporary report folders of passing runs are deleted.
 */
export async function testRepeatedly(
  engine: Engine,
  run: TestRun,
  wanted: RepeatOptions,
  emit: EventSink,
  { signal, ended, enough }: StopCondition & { readonly signal: AbortSignal },
): Promise<readonly TestOutcome[]> {
  if (!repeats(wanted) && !enough()) {
    const tested = await testUntilJudged(engine, run, wanted.again, emit, signal);
    ended(tested);
    return [tested];
  }
  const folder = run.report ?? mkdtempSync(join(tmpdir(), 'lvslab-'));
  const all: TestOutcome[] = [];
  while (all.length < wanted.times && !signal.aborted && !enough()) {
    const number = all.length + 1;
    emit({
      type: 'run',
      lab: run.lab.name,
      run: number,
      ...(wanted.times === Infinity ? {} : { total: wanted.times }),
    });
    const report = ownPath(join(folder, `run-${number}`));
    const before: readonly Report[] = all.map((t) => t.report);
    const tested = await testUntilJudged(engine, { ...run, report, before }, wanted.again, emit, signal);
    all.push(tested);
    ended(tested);
    if (run.report === undefined && runVerdict(tested.report) === 'passed')
      rmSync(report, { recursive: true, force: true });
    if (tested.failure !== undefined && !hasFailed(tested)) break;
    if (wanted.untilFailure && hasFailed(tested)) break;
  }
  return all;
}
