import { setTimeout as delay } from 'node:timers/promises';
import type { CheckResult } from '../events.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import { MissedObservationError, ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';
import type { Observation } from './observation.ts';
import type { StallCriteria } from './stalls.ts';

export function promisedBy({ id, subject, promise }: CheckSpec): CheckExpectation {
  return { id, subject, expected: promise };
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
  look(bed: Testbed): Promise<Observation>;
  /** Looks for the cause of a failure, for example in logs. */
  why?(bed: Testbed): Promise<string | undefined>;
}

/** Polls a check until it has a verdict. Throws only on abort or an internal error. */
export async function runCheck(spec: CheckSpec, bed: Testbed, step: string): Promise<CheckResult> {
  const began = performance.now();
  const result = (verdict: CheckResult['verdict'], o: Omit<Observation, 'ok'>): CheckResult => ({
    id: spec.id,
    subject: spec.subject,
    step,
    verdict,
    expected: spec.promise,
    actual: o.seen,
    evidence: o.evidence ?? [],
    ms: performance.now() - began,
    ...(o.figures ? { metrics: o.figures } : {}),
    ...(o.frames && o.frames.length > 0 ? { frames: o.frames } : {}),
    ...(verdict === 'inconclusive' && o.stall !== undefined ? { stalled: true } : {}),
  });
  for (;;) {
    bed.signal.throwIfAborted();
    const looked = performance.now() - began;
    let last: Observation | undefined;
    let trouble = new ObservationError('');
    try {
      // On a busy machine the timer can fire before packets that arrived in time are read, so flush before the last
      // poll.
      if (spec.within > 0 && looked >= spec.within) await bed.newestPacket();
      last = await spec.look(bed);
      if (last.ok) return result('passed', last);
    } catch (error) {
      if (!(error instanceof ObservationError)) throw error;
      trouble = error;
    }
    // Observing takes time, so only a poll that started at or after the deadline proves a failure.
    if (last?.stall !== undefined) return result('inconclusive', { ...last, seen: `${last.seen}; ${last.stall}` });
    if (last && (looked >= spec.within || last.final)) {
      const why = await spec.why?.(bed);
      return result('failed', why === undefined ? last : { ...last, seen: `${last.seen}; ${why}` });
    }
    if (looked >= spec.within)
      return result('inconclusive', {
        seen: `could not be checked: ${trouble.message}`,
        stall: trouble instanceof MissedObservationError ? trouble.message : undefined,
      });
    const left = spec.within - (performance.now() - began);
    await delay(Math.max(0, Math.min(spec.every, left)), undefined, { signal: bed.signal });
  }
}
