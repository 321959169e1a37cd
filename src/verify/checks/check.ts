import { setTimeout as delay } from 'node:timers/promises';
import type { CheckResult } from '../../core/events.ts';
import type { CheckExpectation } from '../../core/model/check-summary.ts';
import { MissedObservationError, ObservationError } from '../../deploy/executor.ts';
import type { Observation } from './observation.ts';
import type { StallCriteria } from './stalls.ts';
import type { Testbed } from './testbed.ts';

export function toCheckExpectation({ id, subject, expected }: CheckSpec): CheckExpectation {
  return { id, subject, expected };
}

/** Defines a check. `observe` is called immediately, then at each interval, and a last time at the deadline. */
export interface CheckSpec {
  readonly id: string;
  readonly subject: string;
  readonly expected: string;
  /** Time allowed for the expectation to be met. */
  readonly timeoutMs: number;
  readonly intervalMs: number;
  /**
   * Set if each observation shows the current state. A stall shorter than `timeoutMs` then cannot explain a failure
   * that persists for another `timeoutMs`.
   */
  readonly reflectsCurrentState?: boolean;
  /** Restricts which stalls can explain a failure, by length and start time. */
  readonly stallCriteria?: StallCriteria;
  observe(testbed: Testbed): Promise<Observation>;
  /** Looks for the cause of a failure, for example in logs. */
  diagnose?(testbed: Testbed): Promise<string | undefined>;
}

/** Polls a check until it has a verdict. Throws only on abort or an internal error. */
export async function runCheck(spec: CheckSpec, testbed: Testbed, step: string): Promise<CheckResult> {
  const startMs = performance.now();
  const buildResult = (verdict: CheckResult['verdict'], observation: Omit<Observation, 'ok'>): CheckResult => ({
    id: spec.id,
    subject: spec.subject,
    step,
    verdict,
    expected: spec.expected,
    actual: observation.actual,
    evidence: observation.evidence ?? [],
    ms: performance.now() - startMs,
    ...(observation.metrics ? { metrics: observation.metrics } : {}),
    ...(observation.frames && observation.frames.length > 0 ? { frames: observation.frames } : {}),
    ...(verdict === 'inconclusive' && observation.stall !== undefined ? { stalled: true } : {}),
  });
  for (;;) {
    testbed.signal.throwIfAborted();
    const elapsedMs = performance.now() - startMs;
    let latest: Observation | undefined;
    let observationError = new ObservationError('');
    try {
      // On a busy machine the timer can fire before packets that arrived in time are read, so flush before the last
      // poll.
      if (spec.timeoutMs > 0 && elapsedMs >= spec.timeoutMs) await testbed.flushCapture();
      latest = await spec.observe(testbed);
      if (latest.ok) return buildResult('passed', latest);
    } catch (error) {
      if (!(error instanceof ObservationError)) throw error;
      observationError = error;
    }
    // Observing takes time, so only a poll that started at or after the deadline proves a failure.
    if (latest?.stall !== undefined)
      return buildResult('inconclusive', { ...latest, actual: `${latest.actual}; ${latest.stall}` });
    if (latest && (elapsedMs >= spec.timeoutMs || latest.final)) {
      const reason = await spec.diagnose?.(testbed);
      return buildResult(
        'failed',
        reason === undefined ? latest : { ...latest, actual: `${latest.actual}; ${reason}` },
      );
    }
    if (elapsedMs >= spec.timeoutMs)
      return buildResult('inconclusive', {
        actual: `could not be checked: ${observationError.message}`,
        stall: observationError instanceof MissedObservationError ? observationError.message : undefined,
      });
    const remainingMs = spec.timeoutMs - (performance.now() - startMs);
    await delay(Math.max(0, Math.min(spec.intervalMs, remainingMs)), undefined, { signal: testbed.signal });
  }
}
