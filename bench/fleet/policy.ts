/** A set of identical machines, for simulating a schedule. */
export interface FleetModel {
  readonly machines: number;
  /** Concurrent tasks per machine. */
  readonly slots: number;
  /** Scheduler overhead per task, for starting its container and returning its results. */
  readonly overheadMs: number;
}

/** Returns the total run time if each task, in order, starts in the first free slot. */
export function makespanMs(durationsMs: readonly number[], { machines, slots, overheadMs }: FleetModel): number {
  const slotFreeAtMs = Array.from({ length: machines * slots }, () => 0);
  let endMs = 0;
  for (const ms of durationsMs) {
    let earliestSlot = 0;
    for (let i = 1; i < slotFreeAtMs.length; i++)
      if ((slotFreeAtMs[i] ?? 0) < (slotFreeAtMs[earliestSlot] ?? 0)) earliestSlot = i;
    slotFreeAtMs[earliestSlot] = (slotFreeAtMs[earliestSlot] ?? 0) + ms + overheadMs;
    endMs = Math.max(endMs, slotFreeAtMs[earliestSlot] ?? 0);
  }
  return endMs;
}

/**
 * Returns the lower bound for any schedule: the total work divided by the slot count, or the longest task if that is
 * greater.
 */
export function minMakespanMs(
  durationsMs: readonly number[],
  { machines, slots }: Pick<FleetModel, 'machines' | 'slots'>,
): number {
  const totalMs = durationsMs.reduce((total, ms) => total + ms, 0);
  return Math.max(totalMs / (machines * slots), ...durationsMs);
}
