import { setTimeout as delay } from 'node:timers/promises';
import { realClock } from '../../core/util/clock.ts';
import type { TaskResultCollector } from './collector.ts';
import type { FleetJob } from './job.ts';

/** How long a scheduler may be unresponsive before the job is abandoned. */
const SCHEDULER_TIMEOUT_MS = 120_000;
/** Time allowed for cancelled tasks to tear down their labs. */
export const CANCEL_TIMEOUT_MS = 120_000;

export const NO_VERDICT = 'the task exited without a verdict';

export type Logger = (text: string) => void;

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

/** A job that has been submitted to a scheduler. It can be followed once. */
export abstract class FleetRun {
  readonly job: FleetJob;
  protected readonly log: Logger;
  /** Set by `follow`. */
  protected collector!: TaskResultCollector;
  /** Tasks that will never have a verdict, with the reason. */
  protected readonly abandoned = new Map<number, string>();
  /** Active and finished log readers, by pod or service. */
  protected readonly logReaders = new Map<string, Promise<void>>();
  /** When each attempt was first observed as finished or blocked, by its name in the scheduler. */
  protected readonly stateSinceMs = new Map<string, number>();
  readonly #pollIntervalMs: number;
  #lastResponseMs = 0;

  constructor(job: FleetJob, log: Logger, pollIntervalMs: number) {
    this.job = job;
    this.log = log;
    this.#pollIntervalMs = pollIntervalMs;
  }

  /** Removes the job and anything that aborted tasks left behind. Returns any problems. */
  abstract end(options: { readonly aborted: boolean }): Promise<readonly string[]>;

  /** Starts log readers for new tasks, and handles tasks that ended without a verdict. `signal` also aborts when the job is over. */
  protected abstract poll(signal: AbortSignal): Promise<void>;

  /**
   * Follows the job until every task has a verdict or has run out of attempts. Returns the reason for each task without
   * a verdict, by index.
   * @throws if the signal is aborted.
   */
  async follow(collector: TaskResultCollector, signal: AbortSignal): Promise<ReadonlyMap<number, string>> {
    const stop = new AbortController();
    const readerSignal = AbortSignal.any([signal, stop.signal]);
    this.collector = collector;
    this.#lastResponseMs = performance.now();
    try {
      signal.throwIfAborted();
      while (!this.job.tasks.every((_, task) => this.isDone(task))) {
        await this.poll(readerSignal);
        await this.pause(signal);
        signal.throwIfAborted();
      }
      // A verdict can arrive after its task was abandoned.
      return new Map([...this.abandoned].filter(([task]) => !collector.completed.has(task)));
    } finally {
      stop.abort();
      await Promise.all(this.logReaders.values());
    }
  }

  protected isDone(task: number): boolean {
    return this.collector.completed.has(task) || this.abandoned.has(task);
  }

  /** Returns how long ago an attempt was first seen finished or blocked. The first call starts the clock. */
  protected trackTimeInStateMs(attempt: string): number {
    const sinceMs = this.stateSinceMs.get(attempt) ?? performance.now();
    this.stateSinceMs.set(attempt, sinceMs);
    return performance.now() - sinceMs;
  }

  protected getTaskName(task: number): string {
    return this.job.tasks[task]?.name ?? '';
  }

  /** Waits for one poll interval, or until the signal aborts. */
  protected async pause(signal: AbortSignal): Promise<void> {
    await delay(this.#pollIntervalMs, undefined, { signal }).catch(() => undefined);
  }

  /**
   * Awaits a request to the scheduler. Returns undefined if it fails.
   * @throws Its error if that is fatal, or if the scheduler has not responded for too long.
   */
  protected async tolerateOutage<T>(request: Promise<T>, isFatal?: (error: unknown) => boolean) {
    try {
      const response = await request;
      this.#lastResponseMs = performance.now();
      return response;
    } catch (error) {
      if (isFatal?.(error) || performance.now() - this.#lastResponseMs > SCHEDULER_TIMEOUT_MS) throw error;
      return undefined;
    }
  }

  /** Waits until `list` is empty, for as long as cancelled tasks may take. Returns what is left. */
  protected async waitUntilNone<T>(list: () => Promise<readonly T[]>): Promise<readonly T[]> {
    const isEmpty = async () => (await list()).length === 0 || undefined;
    const options = { timeoutMs: CANCEL_TIMEOUT_MS, intervalMs: this.#pollIntervalMs };
    return (await realClock.pollUntil(isEmpty, options)) ? [] : list();
  }

  /** Groups tasks by the machines that rejected them. Tasks rejected by all available `machines` are marked as skipped. */
  protected planReassignments(rejected: Iterable<number>, machines: readonly string[]): readonly TaskReassignment[] {
    const groups = new Map<string, TaskReassignment>();
    for (const task of rejected) {
      const excludedMachines = [...this.collector.getRejections(task).keys()].sort();
      const key = excludedMachines.join(' ');
      if (machines.every((name) => excludedMachines.includes(name))) this.collector.skip(task);
      else groups.set(key, { excludedMachines, tasks: [...(groups.get(key)?.tasks ?? []), task] });
    }
    return [...groups.values()];
  }

  /** Reports why tasks are moving to another machine. */
  protected logReassignment(tasks: readonly number[]): void {
    for (const task of tasks) {
      const [machine, reason] = [...this.collector.getRejections(task)].at(-1) ?? [];
      this.log(`moving ${this.getTaskName(task)} to another machine: ${machine}: ${reason}`);
    }
  }
}
