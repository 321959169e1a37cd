import { ObservationError } from '../../core/errors/observation-error.ts';
import type { CheckResult } from '../../core/events.ts';
import { toExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { Service } from '../../core/model/service.ts';
import { isAlikeService } from '../../core/model/service-classes.ts';
import { formatMs } from '../../core/net/duration.ts';
import { describeLockout } from '../analysis/lockouts.ts';
import { explainByStall, getProbedNodes, type TimingFailure } from '../analysis/stalls.ts';
import { minFailureDetectionMs, SCHEDULING_MARGIN_MS } from '../prediction/budget.ts';
import {
  HEARTBEAT_TICK_MS,
  PROBE_INTERVAL_MS,
  PROBE_TIMEOUT_MS,
  type ProbeSample,
  type RecordingEntry,
} from '../recording/entries.ts';
import { CaptureGapError, type Recording, type TimeRange } from '../recording/recording.ts';
import { combineOutcomes } from './alike-services.ts';
import { type Check, type Evaluation, type Outcome, type Prerequisite, type PriorResult, passIf } from './check.ts';

/** Returns the latest result of a check. A combined result counts for an alike service only if it lists that service as unpassed. */
function findLatestResult(lab: Lab, { id, subject }: Prerequisite, prior: readonly PriorResult[]) {
  const isAlike = isAlikeService(lab, subject);
  const latest = prior.findLast((one) => one.id === id && (one.unpassedServices ? isAlike : one.subject === subject));
  return latest?.unpassedServices?.includes(subject) === false ? undefined : latest;
}

/** Names the failed check that blocks these prerequisites, or returns undefined if none does. */
export function describeBlocker(
  lab: Lab,
  required: readonly Prerequisite[],
  prior: readonly PriorResult[],
): string | undefined {
  for (const prerequisite of required) {
    const { id, subject, mustPass } = prerequisite;
    const latest = findLatestResult(lab, prerequisite, prior);
    const hasFailed = latest?.verdict === 'failed' || latest?.stalled || latest?.confounder;
    if (hasFailed || (mustPass && latest?.verdict === 'inconclusive')) return `blocked by ${id} ${subject}`;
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
  const results = [...prior];
  const evaluate = (check: Check): Outcome => {
    if (check.members) return combineOutcomes(check, check.members.map(evaluate));
    const expectation = toExpectation(check);
    const blocker = describeBlocker(recording.lab, check.requires ?? [], results);
    if (blocker) return { ...expectation, verdict: 'blocked', actual: blocker };
    if (captureError) return { ...expectation, verdict: 'inconclusive', actual: captureError };
    const { explainedBy = [], ...evaluation } = evaluateCheck(check, recording);
    const cause = describeBlocker(recording.lab, explainedBy, results);
    if (cause) return { ...expectation, verdict: 'blocked', actual: cause };
    return doubtLockedOutResponse({ ...expectation, ...evaluation }, recording);
  };
  return checks.map((check) => {
    const outcome = evaluate(check);
    results.push(outcome);
    return outcome;
  });
}

/** If a lockout of the lab's clients began before the test, its message has been taken for the service's usual response. */
function doubtLockedOutResponse(outcome: Outcome, recording: Recording): Outcome {
  const confounder = outcome.verdict === 'passed' && outcome.id === 'service.responds' && describeLockout(recording);
  if (!confounder) return outcome;
  return {
    ...outcome,
    verdict: 'inconclusive',
    actual: `${outcome.actual}; this may be due to ${confounder}`,
    confounder,
  };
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

/**
 * Returns the error that scheduling adds to a duration: the heartbeat's resolution, plus the worst jitter of these nodes
 * at each end. Stalls are not jitter, so they never widen a limit (see stalls.ts).
 */
export function toleranceMs(recording: Recording, { startUs, endUs }: TimeRange, nodes: readonly string[]): number {
  const worstMs = recording
    .entries('jitter')
    .filter((jitter) => jitter.timeUs >= startUs && jitter.startUs <= endUs && nodes.includes(jitter.node))
    .reduce((maxMs, jitter) => Math.max(maxMs, jitter.delayMs), 0);
  return HEARTBEAT_TICK_MS + 2 * worstMs;
}

/** The time between two observed events, and its inclusive bounds. */
interface BoundedDuration extends TimeRange {
  /** The nodes that had to run for the second event to be on time. */
  readonly nodes: readonly string[];
  readonly minMs?: number;
  readonly maxMs: number;
  /** Measurement error other than scheduling, such as a sampling interval. */
  readonly errorMs?: number;
  /** Set for a user's limit, which gets no tolerance. */
  readonly exact?: boolean;
}

/** Compares a duration with its bounds. */
export function evaluateDuration(
  recording: Recording,
  { startUs, endUs, nodes, minMs = Number.NEGATIVE_INFINITY, maxMs, errorMs = 0, exact }: BoundedDuration,
) {
  const durationMs = (endUs - startUs) / 1000;
  const allowedMs = exact ? 0 : errorMs + toleranceMs(recording, { startUs, endUs }, nodes);
  const lateMs = durationMs - maxMs - allowedMs;
  const earlyMs = minMs - allowedMs - durationMs;
  let timing: Evaluation['timing'];
  if (lateMs > 0) timing = { startUs, endUs, nodes, delayMs: lateMs };
  // A stall shortens a duration only by delaying the observation of its start.
  if (earlyMs > 0) timing = { startUs: endUs - 1000 * minMs, endUs: startUs, nodes, delayMs: earlyMs };
  const metrics = { durationMs, ...(Number.isFinite(maxMs) && { budgetMs: maxMs }), toleranceMs: allowedMs };
  return { verdict: passIf(!timing), timing, value: formatMs(Math.max(0, durationMs)), metrics };
}

/** A protocol timer that must cause an event neither too late nor too early. */
export interface ProtocolTimer {
  readonly startUs: number;
  /** Measurement error, such as the duration of the command that started the timer. */
  readonly errorMs?: number;
  readonly budgetMs: number;
  /** The name under which the elapsed time is reported. */
  readonly metric: string;
  /** The configured delay that must pass first, and the earliest time at which it can have begun. */
  readonly minDelay?: { readonly ms: number; readonly sinceUs: number };
  /** The nodes that must run for the event to be on time. */
  readonly nodes: readonly string[];
}

/** Evaluates when an event occurred. `eventUs` is undefined if it has not occurred yet. `observed` starts the message. */
export function evaluateTimer(
  recording: Recording,
  timer: ProtocolTimer,
  eventUs: number | undefined,
  observed: string,
): Evaluation {
  const { budgetMs, minDelay, nodes, metric } = timer;
  const endUs = eventUs ?? recording.nowUs;
  const result = evaluateDuration(recording, { ...timer, endUs, maxMs: budgetMs });
  const { durationMs, ...limits } = result.metrics;
  const actual = `${observed} after ${result.value}`;
  if (eventUs === undefined) {
    // Waiting a little longer shows how late the event is.
    const final = (result.timing?.delayMs ?? 0) > SCHEDULING_MARGIN_MS;
    return { verdict: 'failed', actual, metrics: limits, timing: result.timing, final };
  }
  const timed = { ...result, actual, final: true, metrics: { ...limits, [metric]: Math.max(0, durationMs) } };
  if (!minDelay?.ms) return timed;
  const bounds = { startUs: minDelay.sinceUs, endUs, nodes, minMs: minDelay.ms, maxMs: Infinity };
  const { verdict, timing } = evaluateDuration(recording, bounds);
  return timing
    ? { ...timed, verdict, timing, actual: `${actual}: it should have waited ${formatMs(minDelay.ms)}` }
    : timed;
}

/** Returns the delay that it takes to lose these requests: their timeout, or a failover that nobody asked for. */
export function getLossTiming(
  recording: Recording,
  service: Service,
  client: string,
  lost: readonly ProbeSample[],
): TimingFailure | undefined {
  const [first, last] = [lost[0], lost.at(-1)];
  if (!first || !last) return undefined;
  const nodes = getProbedNodes(recording, service, client);
  const period = { startUs: first.at, endUs: last.end, nodes };
  // The requests that start during a stall wait for its end, so they fail only if that is a timeout away.
  const delayMs = (last.at - first.at) / 1000 + PROBE_TIMEOUT_MS - PROBE_INTERVAL_MS;
  if (lost.every((s) => s.why === 'timeout')) return { ...period, delayMs };
  const detectionMs = minFailureDetectionMs(recording.lab, service);
  if (!Number.isFinite(detectionMs)) return undefined;
  return { ...period, startUs: first.at - 1000 * detectionMs, delayMs: detectionMs, needsSingleStall: true };
}
