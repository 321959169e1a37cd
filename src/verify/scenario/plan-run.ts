// What a test is asked to do, and on which clock it does that.

import { withServerPools } from '../../cluster/server-pools.ts';
import { type Failure, getErrorMessage } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import type { ClockChoice, EvidenceChoice } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { hasUnreadNodes } from '../../core/model/machine.ts';
import type { Redactor } from '../../core/text/secrets.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { GuestFailure } from '../../runtime/virtual/guest.ts';
import type { Report } from '../results/history.ts';
import { type ClockOptions, chooseClock, createSeed, getRequestedClock } from './choose-clock.ts';
import { copyLab, type LabCopy } from './copy-lab.ts';
import { selectDiscoveredSteps } from './select-steps.ts';

/** Completes a report for its readers. `lab` has what the run has discovered, and `failure` has ended it early. */
export type Summarizer = (lab: Lab, report: Report, failure: unknown) => Report;

/** A lab to be tested. */
export interface TestRun extends ClockOptions {
  /** The lab with the scenario to run, as `observeLab` returns it. */
  readonly lab: Lab;
  /** The lab of the old files, with the same node names. The diagnosis tries its lines first. */
  readonly previous?: Lab | undefined;
  /** Set if the lab is a copy. `lab` then has the services that were found in its original. */
  readonly copy?: LabCopy | undefined;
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
  /** Defaults to `sample`. */
  readonly evidence?: EvidenceChoice | undefined;
  /** Whether to compress the captures too, unless the run had a problem. */
  readonly compressEvidence?: boolean;
  /** The reports of earlier runs of the same lab, when it is tested several times. */
  readonly previousReports?: readonly Report[];
  /** Called before the report is written. */
  readonly summarize?: Summarizer;
  /** Waits until no other lab of the same test runs. */
  readonly waitUntilAlone?: () => Promise<void>;
}

/** A test whose clock and report folder have been chosen. */
export interface PlannedRun extends TestRun, Pick<Report, 'realTimeReason'> {
  readonly clock: ClockChoice;
  readonly report: string;
  readonly earlierAttempts: readonly Report[];
  /** Set if a check had failed in virtual time before the run started again. Real time then cannot make it pass. */
  readonly virtualFailure?: Failure | undefined;
  /** Set to run only this part of the scenario, counted from 0. */
  readonly part?: number;
  /** The value of `performance.now()` before the original nodes were read. */
  readonly startMs?: number;
  /** For a copy, what a test of the lab itself would need. */
  readonly original?: Pick<TestRun, 'lab' | 'alreadyRunning' | 'keep'> | undefined;
  /** The error that has ended the test before it began. */
  readonly planFailure?: unknown;
}

/** Chooses the clock of a test. A lab with blank nodes is tested as a copy if it can be, and otherwise in real time. */
export async function planRun(
  host: Engine,
  run: Omit<PlannedRun, 'clock'>,
  emit: EventSink,
  signal: AbortSignal,
): Promise<PlannedRun> {
  // Only the caller that has made a copy can test its original instead.
  if (run.copy) return { ...run, clock: 'virtual' };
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
    if (!(error instanceof GuestFailure) || clock !== 'auto')
      return { ...run, clock: 'real', startMs, planFailure: error };
    const realTimeReason = toRealTimeReason(error, collectLabSecrets(run.lab));
    emit({
      type: 'note',
      text: `${run.lab.name}: ${realTimeReason}; testing the lab itself, in real time, which may restart its programs`,
    });
    return { ...run, clock: 'real', startMs, realTimeReason };
  }
}

export function toRealTimeReason(failure: unknown, redactor: Redactor): string {
  const [reason = ''] = redactor.redact(getErrorMessage(failure)).split('\n');
  return reason;
}

/** Returns a lab with the demands that the command line adds. */
export function withRunLimits(lab: Lab, { strict, maxOutageMs }: TestRun): Lab {
  return { ...lab, ...(strict && { isStrict: true }), ...(maxOutageMs !== undefined && { maxOutageMs }) };
}
