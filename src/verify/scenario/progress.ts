import type { StepProgress } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, listServices } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import { sum } from '../../core/util/lists.ts';
import { listPhases } from '../prediction/phases.ts';
import { getTimerCycleMs, WATCH_MS } from '../prediction/transitions.ts';

/** The real time that it takes to check one service, and that a second of waiting takes in virtual time. */
const SERVICE_MS = 300;
const VIRTUAL_SECOND_MS = 100;
/** Copies of blank nodes run systemd and its journal, and boot after each power-off. */
const SYSTEMD_SLOWDOWN = 2;
/** Until a run has lasted this long, its own pace counts for less than these figures. */
const WARMUP_MS = 10_000;

export function estimateStepMs(lab: Lab, step: Step, isVirtual: boolean): number {
  const toRealMs = (waitMs: number) => (isVirtual ? (waitMs / 1000) * VIRTUAL_SECOND_MS : waitMs);
  if (step.kind !== 'fault') return SERVICE_MS + toRealMs(step.kind === 'idle' ? step.durationMs : 0);
  // Until the health checks have noticed a server, the probes run at their full rate, which slows virtual time down.
  const hitsDirector = getDirectors(lab).some(({ name }) => name === step.faults[0].node);
  const slowdown = isVirtual && !hitsDirector ? 2 : 1;
  const phaseMs =
    toRealMs(WATCH_MS + slowdown * getTimerCycleMs(lab)) + SERVICE_MS * Math.sqrt(listServices(lab).length);
  const systemdSlowdown = lab.nodes.some(({ isCopy }) => isCopy) ? SYSTEMD_SLOWDOWN : 1;
  return step.repeat * listPhases(lab, step).length * phaseMs * systemdSlowdown;
}

/**
 * Starts timing a scenario. Returns a function that describes the step at `index` once the steps at the indexes `ended` have ended.
 * The estimate comes from the lab's timers, and follows the pace of the run.
 */
export function trackProgress(
  lab: Lab,
  isVirtual: boolean,
): (index: number, ended: ReadonlySet<number>) => StepProgress {
  const startMs = performance.now();
  const estimatesMs = lab.scenario.map((step) => estimateStepMs(lab, step, isVirtual));
  return (index, ended) => {
    const endedMs = sum(estimatesMs.filter((_, i) => ended.has(i)));
    const pace = (WARMUP_MS + performance.now() - startMs) / (WARMUP_MS + endedMs);
    const remainingMs = Math.round(pace * (sum(estimatesMs) - endedMs));
    return { number: index + 1, total: estimatesMs.length, remainingMs };
  };
}
