import { usageError } from '../../core/errors/failure.ts';
import type { ClockChoice } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDomains } from '../../core/model/lookup.ts';
import { explainEngineLimit, explainRealTimeNeed } from '../../deploy/virtual-lab.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import type { Report } from '../results/history.ts';

/** The options of a test that decide its clock. */
export interface ClockOptions {
  /** Overrides the lab file. */
  readonly clock?: ClockChoice | undefined;
  /** Repeats a run in virtual time. Defaults to the current Unix time. */
  readonly seed?: number | undefined;
}

/** Each held connection sends five requests a second. */
const MAX_CHEAP_FLOWS = 16;

/**
 * Returns whether a lab spends most of its test waiting for timers. Commands and packets cost more in virtual time, so it
 * does not pay with BFD, whose failovers take no time, or with many connections.
 */
function gainsFromVirtualTime(lab: Lab): boolean {
  const waits = lab.scenario.some(({ kind }) => ['fault', 'idle', 'persistence'].includes(kind));
  const isBusy =
    getRoutingDomains(lab).some(({ bfd }) => bfd) ||
    lab.scenario.some((step) => step.kind === 'fault' && step.flows > MAX_CHEAP_FLOWS);
  return waits && !isBusy && !explainRealTimeNeed(lab);
}

/**
 * Returns whether a test uses virtual time.
 * @param isShared Whether the lab is running already, or must keep running. Nothing can reach a lab in virtual time.
 * @throws Failure if the options contradict each other.
 */
export async function usesVirtualTime(
  engine: Engine,
  lab: Lab,
  options: ClockOptions,
  isShared: boolean,
): Promise<boolean> {
  const requested = options.clock ?? (options.seed === undefined ? undefined : 'virtual');
  // `auto` leaves the choice to a lab file that makes one.
  const clock = (requested === 'auto' ? (lab.clock ?? requested) : (requested ?? lab.clock)) ?? 'real';
  if (clock === 'real' && options.seed !== undefined)
    throw usageError('seed-in-real-time', 'a seed cannot repeat a run in real time', 'use `--clock virtual`');
  if (clock === 'virtual' && isShared && requested === 'virtual')
    throw usageError(
      'virtual-lab-shared',
      `a lab in virtual time exists only during its test, so ${lab.name} can neither be running before nor be kept`,
      `omit --keep, and run \`lab down ${lab.name}\` or test a copy with --name`,
    );
  if (clock === 'real' || isShared) return false;
  return clock === 'virtual' || (gainsFromVirtualTime(lab) && !(await explainEngineLimit(engine)));
}

/** A shorter run would gain little. */
const MIN_LONG_RUN_MS = 15_000;

/** Returns a hint if a run would have been faster or conclusive in virtual time, and its clock was not chosen. */
export function suggestVirtualTime(lab: Lab, options: ClockOptions, report: Report): string | undefined {
  if ((options.clock ?? lab.clock ?? report.virtualTime ?? report.error) !== undefined || explainRealTimeNeed(lab))
    return undefined;
  if (report.results.some(({ verdict, stalled }) => verdict === 'inconclusive' && stalled))
    return 'a busy machine cannot delay a lab in virtual time: try --clock virtual';
  return report.ms >= MIN_LONG_RUN_MS && gainsFromVirtualTime(lab)
    ? 'most of this run was spent waiting for timers, which --clock virtual skips'
    : undefined;
}

/** Returns the current Unix time. It is also the date in the guest, where certificates must be valid. */
export function createSeed(): number {
  return Math.floor(Date.now() / 1000);
}
