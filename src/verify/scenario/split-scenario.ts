import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import { getRealServers } from '../../core/model/service.ts';
import { listAlikeServices } from '../../core/model/service-classes.ts';
import type { Step } from '../../core/model/step.ts';
import { sum } from '../../core/util/lists.ts';
import { listPhases } from '../prediction/phases.ts';
import { hasManyListeners, listRepresentatives } from '../prediction/probe-series.ts';
import { getTimerCycleMs, WATCH_MS } from '../prediction/transitions.ts';
import { isAsDeclared } from '../steps/watch.ts';

/** These divide evenly among the usual numbers of CPUs. */
const PART_COUNTS = [8, 4, 2];
/** Starting and checking another copy of the lab costs about as much as one fault step, and at least a few seconds. */
const MIN_PART_FAULTS = 5;
const MIN_PART_MS = 30_000;
/** Nearly every machine has this many, so even a short test ends sooner in that many parts. */
const MIN_CPUS = 2;

/**
 * Divides a derived scenario into parts of about the same duration, for a test in virtual time. The parts depend only on the
 * lab, so a seed repeats the test whatever the number of CPUs or jobs.
 */
export function splitScenario(lab: Lab): Lab {
  const { scenario, findings = [] } = lab;
  // The runs of `--since` are compared check by check, and a fatal finding blocks every step.
  if (!lab.hasDerivedScenario || lab.change || findings.some(({ isFatal }) => isFatal)) return lab;
  const estimatesMs = scenario.map((step) => estimateStepMs(lab, step));
  const totalMs = sum(estimatesMs);
  // A new guest would lack the effects of a command.
  const independent = scenario.flatMap((step, index) =>
    step.kind === 'fault' && isAsDeclared(lab, step) ? index : [],
  );
  const maxCount = Math.min(independent.length / MIN_PART_FAULTS, Math.max(MIN_CPUS, totalMs / MIN_PART_MS));
  const count = PART_COUNTS.find((candidate) => candidate <= maxCount);
  if (count === undefined) return lab;
  const findNearestStart = (timeMs: number) => {
    const getDistanceMs = (index: number) => Math.abs(sum(estimatesMs.slice(0, index)) - timeMs);
    return independent.reduce((best, index) => (getDistanceMs(index) < getDistanceMs(best) ? index : best));
  };
  const starts = Array.from({ length: count - 1 }, (_, i) => findNearestStart(((i + 1) * totalMs) / count));
  return { ...lab, partStarts: [...new Set([0, ...starts])] };
}

/** The real time that it takes to check one service, one alike service, and that a second of waiting takes in virtual time. */
const SERVICE_MS = 300;
const ALIKE_SERVICE_MS = 10;
const VIRTUAL_SECOND_MS = 100;
/** What the health checks of one more real server add to that second. */
const ALIKE_SERVER_MS = 0.4;
/** Copies of blank nodes run systemd and its journal, and boot after each power-off. */
const SYSTEMD_SLOWDOWN = 2;

function estimateStepMs(lab: Lab, step: Step): number {
  const alikeServices = listAlikeServices(lab);
  const healthChecksMs = ALIKE_SERVER_MS * alikeServices.flatMap(getRealServers).length;
  const toRealMs = (waitMs: number) => (waitMs / 1000) * (VIRTUAL_SECOND_MS + healthChecksMs);
  if (step.kind !== 'fault') return SERVICE_MS + toRealMs(step.kind === 'idle' ? step.durationMs : 0);
  // Until the health checks have noticed a server, the probes run at their full rate, which slows virtual time down.
  const hitsDirector = getDirectors(lab).some(({ name }) => name === step.faults[0].node);
  const slowdown = hitsDirector || hasManyListeners(lab) ? 1 : 2;
  const checksMs = SERVICE_MS * Math.sqrt(listRepresentatives(lab).length);
  const alikeMs = hitsDirector ? ALIKE_SERVICE_MS * alikeServices.length : 0;
  const phaseMs = toRealMs(WATCH_MS + slowdown * getTimerCycleMs(lab)) + checksMs + alikeMs;
  const systemdSlowdown = lab.nodes.some(({ isCopy }) => isCopy) ? SYSTEMD_SLOWDOWN : 1;
  return step.repeat * listPhases(lab, step).length * phaseMs * systemdSlowdown;
}
