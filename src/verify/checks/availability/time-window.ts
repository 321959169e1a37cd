import type { Expectation } from '../../../core/model/step.ts';
import { formatMs } from '../../../core/net/duration.ts';
import type { Evaluation } from '../check.ts';

/** Whether a condition was met at one point in time. */
interface TimedObservation extends Omit<Evaluation, 'verdict'> {
  readonly timeUs: number;
  readonly isMet: boolean;
}

/** The observations of a condition in time order, and the period that they cover. */
export interface ConditionHistory {
  readonly observations: readonly TimedObservation[];
  readonly endUs: number;
  /** Set if the condition is unknown between observations. Otherwise each one marks a change. */
  readonly isPolled?: boolean;
  /** The nodes on which the condition depends. */
  readonly nodes: readonly string[];
}

/**
 * Checks that a condition is met within `timeoutMs` of `startUs`, and then holds for `durationMs`. Both are exact.
 * Without a timeout, the first observation must meet it.
 */
export function evaluateTimeWindow(
  { observations, endUs, nodes, isPolled }: ConditionHistory,
  startUs: number,
  { timeoutMs, durationMs }: Pick<Expectation, 'timeoutMs' | 'durationMs'>,
): Evaluation {
  const first = timeoutMs > 0 ? (observations.find((o) => o.isMet) ?? observations.at(-1)) : observations[0];
  if (!first) return { verdict: 'inconclusive', actual: 'nothing was observed' };
  const { timeUs, isMet, ...details } = first;
  const elapsedMs = ((isMet ? timeUs : endUs) - startUs) / 1000;
  const timing =
    timeoutMs > 0 ? { startUs, endUs: isMet ? timeUs : endUs, nodes, delayMs: elapsedMs - timeoutMs } : undefined;
  if (!isMet) return { final: timeoutMs === 0, ...details, verdict: 'failed', timing };
  const measured = timing && {
    value: `after ${formatMs(elapsedMs)}`,
    metrics: { durationMs: elapsedMs, budgetMs: timeoutMs, toleranceMs: 0 },
  };
  if (timing && timing.delayMs > 0)
    return {
      ...details,
      ...measured,
      verdict: 'failed',
      final: true,
      timing,
      actual: `${details.actual}, but only after ${formatMs(elapsedMs)}`,
    };
  const holdUntilUs = timeUs + 1000 * durationMs;
  // A poll that straddles the end of the period must also succeed, or its last part would be unobserved.
  const lapse = observations.find(
    (o, i) => !o.isMet && o.timeUs > timeUs && ((isPolled && observations[i - 1]) || o).timeUs < holdUntilUs,
  );
  if (lapse) {
    const { timeUs: lapseUs, isMet: _, actual, ...rest } = lapse;
    return {
      ...rest,
      verdict: 'failed',
      final: true,
      actual: `${actual} (the expectation was met at first, for ${formatMs((lapseUs - timeUs) / 1000)})`,
    };
  }
  if (endUs < holdUntilUs)
    return {
      verdict: 'inconclusive',
      actual: `${details.actual}, but it was observed for only ${formatMs((endUs - timeUs) / 1000)}`,
    };
  return { ...details, ...measured, verdict: 'passed' };
}
