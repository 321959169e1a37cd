// The three rules by which every outage is judged. They know no fault, program or origin of a lab.

import type { Allowance, EndState } from '../../../core/model/allowance.ts';
import type { Budget } from '../../../core/model/budget.ts';
import type { FlowOutcome } from '../../../core/model/keywords.ts';
import type { TimeRange } from '../../recording/recording.ts';

/** A time that must not exceed the limit. */
export interface Duration extends TimeRange {
  readonly name: 'outage' | 'dead server' | 'UDP gap' | 'late response';
  /** The error of its measurement. */
  readonly errorMs: number;
}

/** What a client has seen of a service since a change. */
export interface Impact {
  readonly endState: EndState;
  readonly hasLosses: boolean;
  readonly durations: readonly Duration[];
  /** Absent if there were no open connections. */
  readonly connections?: FlowOutcome | undefined;
}

export type Violation =
  | { readonly rule: 'end state' | 'connections' }
  | { readonly rule: 'limit'; readonly duration: Duration; readonly excessMs: number };

const WORST_FIRST: readonly EndState[] = ['none', 'any', 'some', 'most', 'all'];

function satisfies(actual: EndState, expected: EndState): boolean {
  if (expected === 'any') return true;
  if (expected === 'none') return actual === 'none';
  return WORST_FIRST.indexOf(actual) >= WORST_FIRST.indexOf(expected);
}

/** Only a limit that follows from timers gains the error of the measurement. */
export function getToleranceMs(limit: Budget, { errorMs }: Duration): number {
  return limit.exact || limit.ms === 0 ? 0 : errorMs;
}

function compareWithLimits({ limit, udpLimit }: Allowance, { durations, hasLosses }: Impact): readonly Violation[] {
  if (!limit) return [];
  return durations.flatMap((duration): Violation | [] => {
    const ownLimit = duration.name === 'UDP gap' ? (udpLimit ?? limit) : limit;
    const durationMs = (duration.endUs - duration.startUs) / 1000;
    const excessMs = durationMs - ownLimit.ms - getToleranceMs(ownLimit, duration);
    const isForbiddenLoss = duration.name === 'outage' && limit.ms === 0 && hasLosses;
    return excessMs > 0 || isForbiddenLoss ? { rule: 'limit', duration, excessMs } : [];
  });
}

/**
 * Lists the rules that an impact breaks:
 * 1. It ends in the state that the allowance asks for.
 * 2. If that is a full recovery, every duration is within its limit.
 * 3. Open connections survive or break, if the allowance says which.
 */
export function judge(allowance: Allowance, impact: Impact): readonly Violation[] {
  const { afterwards, connections } = allowance;
  const violations: Violation[] = [];
  if (!satisfies(impact.endState, afterwards)) violations.push({ rule: 'end state' });
  else if (afterwards === 'all') violations.push(...compareWithLimits(allowance, impact));
  if (connections && impact.connections && impact.connections !== connections) violations.push({ rule: 'connections' });
  return violations;
}
