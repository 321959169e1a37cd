import { setTimeout as delay } from 'node:timers/promises';
import type { CheckResult } from '../events.ts';
import type { Promised } from '../model/check-summary.ts';
import { CannotObserve, Outpaced } from '../plan/hand.ts';
import type { Bed } from './bed.ts';
import type { Observation } from './observation.ts';
import type { Excusable } from './stalls.ts';

/** Returns the subject and the promise of a check. */
export function promisedBy({ id, subject, promise }: CheckSpec): Promised {
  return { id, subject, expected: promise };
}

/**
 * A check: what is promised about which subject, and how to look. It looks at once, then repeatedly until the deadline,
 * and once at the deadline.
 */
export interface CheckSpec {
  readonly id: string;
  readonly subject: string;
  readonly promise: string;
  /** Milliseconds until the promise must hold. */
  readonly within: number;
  /** Milliseconds between looks. */
  readonly every: number;
  /**
   * Each look shows the present state: a failure that lasts for `within` once more is not explained by a stall that was
   * shorter than that.
   */
  readonly lasting?: boolean;
  /** The stalls that may explain a failure, if shorter or earlier ones cannot. */
  readonly excusable?: Excusable;
  look(bed: Bed): Promise<Observation>;
  /** Returns what a program says of the cause of a failure, in words, if it says something. */
  why?(bed: Bed): Promise<string | undefined>;
}

/** Runs a check to its verdict. Throws only when aborted, or on an internal error. */
export async function runCheck(spec: CheckSpec, bed: Bed, step: string): Promise<CheckResult> {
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
    let trouble = new CannotObserve('');
    try {
      // A busy machine may run the timer before it reads packets that came in time: the deciding look waits for them.
      if (spec.within > 0 && looked >= spec.within) await bed.newestPacket();
      last = await spec.look(bed);
      if (last.ok) return result('passed', last);
    } catch (error) {
      if (!(error instanceof CannotObserve)) throw error;
      trouble = error;
    }
    // A look takes time: only a look that began at or after the deadline shows that the promise does not hold then.
    if (last?.stall !== undefined) return result('inconclusive', { ...last, seen: `${last.seen}; ${last.stall}` });
    if (last && (looked >= spec.within || last.final)) {
      const why = await spec.why?.(bed);
      return result('failed', why === undefined ? last : { ...last, seen: `${last.seen}; ${why}` });
    }
    if (looked >= spec.within)
      return result('inconclusive', {
        seen: `cannot be observed: ${trouble.message}`,
        stall: trouble instanceof Outpaced ? trouble.message : undefined,
      });
    const left = spec.within - (performance.now() - began);
    await delay(Math.max(0, Math.min(spec.every, left)), undefined, { signal: bed.signal });
  }
}
