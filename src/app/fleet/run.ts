import type { TaskResultCollector } from './collector.ts';

/** How long a scheduler may be unresponsive before the job is abandoned. */
export const SCHEDULER_TIMEOUT_MS = 120_000;

/** A job that has been submitted to a scheduler. */
export interface FleetRun {
  /**
   * Follows the job until every task has a verdict or has run out of attempts. Returns the reason for each task without
   * a verdict, by index.
   * @throws if the signal is aborted.
   */
  follow(collector: TaskResultCollector, signal: AbortSignal): Promise<ReadonlyMap<number, string>>;

  /** Removes the job and anything that aborted tasks left behind. Returns any problems. */
  end(options: { readonly aborted: boolean }): Promise<readonly string[]>;
}

/** Resources reserved for each task. */
export interface TaskResources {
  readonly cpus: number;
  readonly memoryMb: number;
}

/** Tasks to resubmit, and the machines that cannot run them. */
export interface TaskReassignment {
  readonly excludedMachines: readonly string[];
  readonly tasks: readonly number[];
}

/**
 * Groups tasks by the machines that rejected them. Tasks rejected by all available `machines` are marked as skipped.
 */
export function planReassignments(
  rejected: readonly number[],
  collector: TaskResultCollector,
  machines: readonly string[],
): readonly TaskReassignment[] {
  const groups = new Map<string, TaskReassignment>();
  for (const task of rejected) {
    const excludedMachines = [...collector.getRejections(task).keys()].sort();
    const key = excludedMachines.join(' ');
    if (machines.every((name) => excludedMachines.includes(name))) collector.skip(task);
    else groups.set(key, { excludedMachines, tasks: [...(groups.get(key)?.tasks ?? []), task] });
  }
  return [...groups.values()];
}

/** Drops the abandoned tasks whose verdict arrived late. */
export function omitCompletedTasks(
  abandoned: ReadonlyMap<number, string>,
  { completed }: TaskResultCollector,
): ReadonlyMap<number, string> {
  return new Map([...abandoned].filter(([task]) => !completed.has(task)));
}

/** Describes why a task is moving to another machine. */
export function describeReassignment(name: string, rejections: ReadonlyMap<string, string>): string {
  const [machine, reason] = [...rejections].at(-1) ?? [];
  return `moving ${name} to another machine: ${machine}: ${reason}`;
}
