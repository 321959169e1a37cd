import { ObservationError } from '../../core/errors/observation-error.ts';
import type { CheckResult } from '../../core/events.ts';
import { explainByStall } from '../analysis/stalls.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import { CaptureGapError, type Recording } from '../recording/recording.ts';
import type { Check, Evaluation, Prerequisite } from './check.ts';

type PriorResult = Pick<CheckResult, 'id' | 'subject' | 'verdict' | 'actual' | 'stalled'>;

/** An evaluation after prerequisites have been applied. */
export interface Outcome extends Omit<Evaluation, 'verdict' | 'explainedBy'>, PriorResult {
  readonly expected: string;
}

/** Names the failed check that blocks these prerequisites, or returns undefined if none does. */
export function describeBlocker(required: readonly Prerequisite[], prior: readonly PriorResult[]): string | undefined {
  for (const { id, subject, mustPass } of required) {
    const latest = prior.findLast((result) => result.id === id && result.subject === subject);
    if (latest?.verdict === 'failed' || latest?.stalled || (mustPass && latest?.verdict === 'inconclusive'))
      return `blocked by ${id} ${subject}`;
    if (latest?.verdict === 'blocked') return latest.actual;
  }
  return undefined;
}

/** Evaluates a check. Missing evidence makes it inconclusive. */
export function evaluateCheck(check: Check, recording: Recording): Evaluation {
  try {
    return check.evaluate(recording);
  } catch (error) {
    if (!(error instanceof ObservationError)) throw error;
    const actual = `could not be checked: ${error.message}`;
    return { verdict: 'inconclusive', actual, ...(error instanceof CaptureGapError ? { stalled: true } : {}) };
  }
}

/** Evaluates the checks of a stage in order. With a `captureError`, no check can be decided. */
export function evaluateStage(
  checks: readonly Check[],
  recording: Recording,
  prior: readonly PriorResult[],
  captureError?: string,
): readonly Outcome[] {
  const outcomes: Outcome[] = [];
  for (const check of checks) {
    const { id, subject, expected, requires = [] } = check;
    const blocker = requires.length > 0 && describeBlocker(requires, prior.concat(outcomes));
    if (blocker) outcomes.push({ id, subject, expected, verdict: 'blocked', actual: blocker });
    else if (captureError) outcomes.push({ id, subject, expected, verdict: 'inconclusive', actual: captureError });
    else {
      const { explainedBy, ...evaluation } = evaluateCheck(check, recording);
      const cause = explainedBy && describeBlocker(explainedBy, prior.concat(outcomes));
      outcomes.push({ id, subject, expected, ...(cause ? { verdict: 'blocked', actual: cause } : evaluation) });
    }
  }
  return outcomes;
}

/** Builds the reported result. A failure that a stall explains becomes inconclusive. */
export function toCheckResult(
  { final: _, timing, evidence = [], ...outcome }: Outcome,
  step: string,
  checkpoint: RecordingEntry<'checkpoint'>,
  stalls: readonly RecordingEntry<'stall'>[],
): CheckResult {
  const result = { ...outcome, step, evidence, ms: (checkpoint.timeUs - checkpoint.startUs) / 1000 };
  if (!['failed', 'inconclusive'].includes(result.verdict) || !timing) return result;
  const stall = explainByStall({ ...timing, endUs: Math.min(timing.endUs, checkpoint.timeUs) }, stalls);
  return stall ? { ...result, verdict: 'inconclusive', actual: `${result.actual}; ${stall}`, stalled: true } : result;
}
