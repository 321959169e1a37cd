import type { Lab } from '../../core/model/lab.ts';
import { sum } from '../../core/util/lists.ts';
import { isAsDeclared } from '../steps/watch.ts';
import { estimateStepMs } from './progress.ts';

/** These divide evenly among the usual numbers of CPUs. */
const PART_COUNTS = [8, 4, 2];
/** Starting and checking another copy of the lab costs about as much as one fault step, and at least a few seconds. */
const MIN_PART_FAULTS = 5;
const MIN_PART_MS = 30_000;

/**
 * Divides a long derived scenario into parts of about the same duration, for a test in virtual time. The parts depend only on the
 * lab, so a seed repeats the test whatever the number of CPUs or jobs.
 */
export function splitScenario(lab: Lab): Lab {
  const { scenario, findings = [] } = lab;
  // The runs of `--since` are compared check by check, and a fatal finding blocks every step.
  if (!lab.hasDerivedScenario || lab.change || findings.some(({ isFatal }) => isFatal)) return lab;
  const estimatesMs = scenario.map((step) => estimateStepMs(lab, step, true));
  const totalMs = sum(estimatesMs);
  // A new guest would lack the effects of a command.
  const independent = scenario.flatMap((step, index) =>
    step.kind === 'fault' && isAsDeclared(lab, step) ? index : [],
  );
  const maxCount = Math.min(independent.length / MIN_PART_FAULTS, totalMs / MIN_PART_MS);
  const count = PART_COUNTS.find((candidate) => candidate <= maxCount);
  if (count === undefined) return lab;
  const findNearestStart = (timeMs: number) => {
    const getDistanceMs = (index: number) => Math.abs(sum(estimatesMs.slice(0, index)) - timeMs);
    return independent.reduce((best, index) => (getDistanceMs(index) < getDistanceMs(best) ? index : best));
  };
  const starts = Array.from({ length: count - 1 }, (_, i) => findNearestStart(((i + 1) * totalMs) / count));
  return { ...lab, partStarts: [...new Set([0, ...starts])] };
}
