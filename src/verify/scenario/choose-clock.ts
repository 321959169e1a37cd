import { usageError } from '../../core/errors/failure.ts';
import type { ClockChoice } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDomains } from '../../core/model/lookup.ts';
import { explainEngineLimit, explainRealTimeNeed } from '../../deploy/virtual-lab.ts';
import { HOST_KERNEL } from '../../nodes/kernels/index.ts';
import type { Engine } from '../../runtime/engine/engine.ts';

/** The options of a test that decide its clock. */
export interface ClockOptions {
  /** Overrides the lab file. */
  readonly clock?: ClockChoice | undefined;
  /** Repeats a run in virtual time. Defaults to the current Unix time. */
  readonly seed?: number | undefined;
}

/** Each held connection sends five requests a second. */
const MAX_CHEAP_FLOWS = 16;

/** Returns whether a lab is never idle. Packets cost more in virtual time, and the clock then has nothing to skip. */
function isBusy(lab: Lab): boolean {
  return (
    getRoutingDomains(lab).some(({ bfd }) => bfd) ||
    lab.scenario.some((step) => step.kind === 'fault' && step.flows > MAX_CHEAP_FLOWS)
  );
}

/**
 * Returns the clock that the options or the lab file ask for.
 * @throws Failure if the options contradict each other.
 */
export function getRequestedClock(lab: Lab, options: ClockOptions): ClockChoice {
  const requested = options.clock ?? (options.seed === undefined ? 'auto' : 'virtual');
  if (requested === 'real' && options.seed !== undefined)
    throw usageError('seed-in-real-time', 'a seed cannot repeat a run in real time', 'use `--clock virtual`');
  // `auto` leaves the choice to a lab file that makes one.
  return requested === 'auto' ? (lab.clock ?? requested) : requested;
}

/**
 * Returns the clock with which a test starts. `auto` is virtual time, and real time if the guest turns out to be unable to
 * run the lab.
 * @param isShared Whether the lab is running already, or must keep running. Nothing can reach a lab in virtual time.
 * @throws Failure if the options contradict each other.
 */
export async function chooseClock(
  engine: Engine,
  lab: Lab,
  options: ClockOptions,
  isShared: boolean,
): Promise<ClockChoice> {
  const clock = getRequestedClock(lab, options);
  const requiresVirtual = options.clock === 'virtual' || (options.clock === undefined && options.seed !== undefined);
  if (requiresVirtual && isShared)
    throw usageError(
      'virtual-lab-shared',
      `a lab in virtual time exists only during its test, so ${lab.name} can neither be running before nor be kept`,
      `omit --keep, and run \`lab down ${lab.name}\` or test a copy with --name`,
    );
  if (isShared) return 'real';
  if (clock !== 'auto') return clock;
  const testsHostKernel = lab.nodes.some(({ kernel }) => kernel === HOST_KERNEL);
  if (testsHostKernel || isBusy(lab) || explainRealTimeNeed(lab)) return 'real';
  return (await explainEngineLimit(engine)) ? 'real' : 'auto';
}

/** Returns the current Unix time. It is also the date in the guest, where certificates must be valid. */
export function createSeed(): number {
  return Math.floor(Date.now() / 1000);
}
