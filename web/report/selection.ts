// Decides where the cursor goes for a run, a link, a step or a check.

import type { CheckViewModel, LabPage, LostRequest } from '../../src/report/page/data.ts';
import type { ReportRoute } from './route.ts';

/** A moment of the run, and the lost request that started then. */
export interface Selection {
  readonly timeMs: number;
  readonly request?: LostRequest | undefined;
  /** Set if a step was chosen. The time does not tell, because a step can end at the moment of its last check. */
  readonly stepIndex?: number;
}

/** Selects what a link names, or else the first problem. A run without one is shown as its first step left it. */
export function selectRoute(lab: LabPage, { step, check }: ReportRoute): Selection {
  const linked = lab.steps[(step ?? 0) - 1];
  if (linked)
    return selectStep(
      lab,
      lab.steps.indexOf(linked),
      linked.checks.find(({ key }) => key === check),
    );
  const problem = findFirstProblem(lab.steps.flatMap(({ checks }) => checks));
  if (problem)
    return selectStep(
      lab,
      lab.steps.findIndex(({ checks }) => checks.includes(problem)),
    );
  return { timeMs: lab.steps[0]?.period?.endMs ?? 0, stepIndex: 0 };
}

/** Selects a check of a step: by default its first problem, or else its first fault, or else its end. */
export function selectStep(
  { steps, trace }: LabPage,
  stepIndex: number,
  check = findFirstProblem(steps[stepIndex]?.checks ?? []),
): Selection {
  const period = steps[stepIndex]?.period;
  if (!trace || !period) return { timeMs: trace?.timeline.endMs ?? 0, stepIndex };
  const fault = trace.timeline.markers.find(({ timeMs }) => timeMs >= period.startMs && timeMs < period.endMs);
  const timeMs = check?.timeMs ?? fault?.timeMs ?? period.endMs;
  return {
    timeMs,
    stepIndex,
    request: trace.lostRequests.items.find((r) => r.timeMs === timeMs && r.service === check?.service),
  };
}

export function getStepIndex({ steps }: LabPage, { stepIndex, timeMs }: Selection): number {
  return stepIndex ?? steps.findLastIndex(({ period }) => period && period.startMs <= timeMs);
}

function findFirstProblem(checks: readonly CheckViewModel[]): CheckViewModel | undefined {
  return checks.find(({ verdict }) => verdict === 'failed') ?? checks.find(({ verdict }) => verdict === 'inconclusive');
}
