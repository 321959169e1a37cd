import { setTimeout as delay } from 'node:timers/promises';
import type { CheckResult } from '../events.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import { MissedObservationError, ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';
import type { Observation } from './observation.ts';
import type { StallCriteria } from './stalls.ts';

export function toCheckExpectation({ id, subject, promise: expected }: CheckSpec): CheckExpectation {
  return { id, subject, expected };
}

/** Defines a check. `observe` is called immediately, then at each interval, and a last time at the deadline. */
export interface CheckSpec {
  readonly id: string;
  readonly subject: string;
  readonly promise: string;
  /** Time allowed for the expectation to be met. */
  readonly within: number;
  readonly every: number;
  /**
   * Set if each observation shows the current state. A stall shorter than `timeoutMs` then cannot explain a failure
   * that persists for another `timeoutMs`.
   */
  readonly lasting?: boolean;
  /** Restricts which stalls can explain a failure, by length and start time. */
  readonly excusable?: StallCriteria;
  look(testbed: Testbed): Promise<Observation>;
  /** Looks for the cause of a failure, for example in logs. */
  why?(testbed: Testbed): Promise<string | undefined>;
}

/** Polls a check until it has a verdict. Throws only on abort or an internal error. */
export async function runCheck(spec: CheckSpec, testbed: Testbed, step: string): Promise<CheckResult> {
  const startMs = performance.now();
  const buildResult = (verdict: CheckResult['verdict'], observation: Omit<Observation, 'ok'>): CheckResult => ({
    id: spec.id,
    subject: spec.subject,
    step,
    verdict,
    expected: spec.promise,
    actual: observation.seen,
    evidence: observation.evidence ?? [],
    ms: performance.now() - startMs,
    ...(observation.figures ? { metrics: observation.figures } : {}),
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
      if (spec.within > 0 && elapsedMs >= spec.within) await testbed.newestPacket();
      latest = await spec.look(testbed);
      if (latest.ok) return buildResult('passed', latest);
    } catch (error) {
      if (!(error instanceof ObservationError)) throw error;
      observationError = error;
    }
    // Observing takes time, so only a poll that started at or after the deadline proves a failure.
    if (latest?.stall !== undefined)
      return buildResult('inconclusive', { ...latest, seen: `${latest.seen}; ${latest.stall}` });
    if (latest && (elapsedMs >= spec.within || latest.final)) {
      const reason = await spec.why?.(testbed);
      return buildResult('failed', reason === undefined ? latest : { ...latest, seen: `${latest.seen}; ${reason}` });
    }
    if (elapsedMs >= spec.within)
      return buildResult('inconclusive', {
        seen: `could not be checked: ${observationError.message}`,
        stall: observationError instanceof MissedObservationError ? observationError.message : undefined,
      });
    const remainingMs = spec.within - (performance.now() - startMs);
    await delay(Math.max(0, Math.min(spec.every, remainingMs)), undefined, { signal: testbed.signal });
  }
}
