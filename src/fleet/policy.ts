/** A set of identical machines, for simulating a schedule. */
export interface FleetModel {
  readonly machines: number;
  /** Concurrent tasks per machine. */
  readonly slots: number;
  /** Scheduler overhead per task, for starting its container and returning its results. */
  readonly overheadMs: number;
}

/** Returns the total run time if each task, in order, starts in the first free slot. */
export function makespan(durations: readonly number[], { machines, slots, overheadMs }: FleetModel): number {
  const free = Array.from({ length: machines * slots }, () => 0);
  let end = 0;
  for (const ms of durations) {
    let first = 0;
    for (let i = 1; i < free.length; i++) if ((free[i] ?? 0) < (free[first] ?? 0)) first = i;
    free[first] = (free[first] ?? 0) + ms + overheadMs;
    end = Math.max(end, free[first] ?? 0);
  }
  return end;
}

/**
 * Returns the lower bound for any schedule: the total work divided by the slot count, or the longest task if that is
 * greater.
 */
export function lowerBound(
  durations: readonly number[],
  { machines, slots }: Pick<FleetModel, 'machines' | 'slots'>,
): number {
  const sum = durations.reduce((total, ms) => total + ms, 0);
  return Math.max(sum / (machines * slots), ...durations);
}
