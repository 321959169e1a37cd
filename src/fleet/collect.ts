import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Event } from '../events.ts';
import type { StoredReport } from '../report/merge.ts';
import { formatJunit } from '../report/report.ts';
import type { Report } from '../report/report-types.ts';
import { toPrintableJson } from '../visible.ts';
import {
  type ReceivedTaskMessage,
  type TaskAttemptId,
  type TaskMessage,
  TaskMessageReader,
  unpackFile,
} from './lines.ts';

/** Everything received so far from one attempt at a task. */
interface Attempt {
  readonly from: TaskAttemptId;
  machine: string;
  readonly events: { readonly at: string; readonly event: Event }[];
  readonly files: Map<string, string>;
}

/** A task that has produced a verdict. */
export interface CompletedTask extends StoredReport {
  readonly task: number;
  readonly machine: string;
  readonly events: readonly Event[];
}

/** Rejects paths and hidden files. */
const SAFE_FILE_NAME = /^[A-Za-z0-9_][A-Za-z0-9._-]{0,120}$/;
/** Lab names are validated because they become folder names. */
const LAB_NAME = /^[a-z][a-z0-9-]{0,60}$/;

/**
 * Collects the output of a job's tasks, in any order, and writes each report to a subfolder of `folder`. If a task runs
 * twice, its first verdict is used.
 */
export class TaskResultCollector {
  readonly #reader = new TaskMessageReader();
  readonly #folder: string;
  readonly #onSettled: (completed: CompletedTask) => void;
  readonly #tries = new Map<string, Attempt>();
  readonly #settled = new Map<number, CompletedTask>();
  readonly #notes: string[] = [];
  readonly #unable = new Map<number, string>();
  readonly #refusals = new Map<number, { readonly one: Attempt; readonly report: Report }[]>();
  #job: string | undefined;
  #names: readonly string[] = [];

  /** `onCompleted` is called as each task produces its verdict. */
  constructor(folder: string, job?: string, onCompleted: (completed: CompletedTask) => void = () => undefined) {
    this.#folder = folder;
    this.#job = job;
    this.#onSettled = onCompleted;
  }

  /** Processes an output line and returns the task it completes, if any. Lines from other jobs are ignored. */
  line(text: string): CompletedTask | undefined {
    const received = this.#reader.read(text);
    if (!received) return undefined;
    this.#job ??= received.from.job;
    return received.from.job === this.#job ? this.#hear(received) : undefined;
  }

  /** The ID of the job being collected. */
  get job(): string | undefined {
    return this.#job;
  }

  /** The names of all tasks in the job, as reported by the tasks. */
  get names(): readonly string[] {
    return this.#names;
  }

  /** The indexes of all tasks that were listed or have produced output. */
  get tasks(): readonly number[] {
    const reported = [...this.#tries.values()].map(({ from: sender }) => sender.task);
    return [...new Set([...this.#names.keys(), ...reported])].sort((a, b) => a - b);
  }

  /** The tasks that have a verdict, by number. */
  get settled(): ReadonlyMap<number, CompletedTask> {
    return this.#settled;
  }

  /** The latest error from each task that could not run. */
  get unable(): ReadonlyMap<number, string> {
    return this.#unable;
  }

  /** Maps each machine that cannot run a task to the reason. Empty once the task has a verdict. */
  refusals(task: number): ReadonlyMap<string, string> {
    const rejections = this.#settled.has(task) ? [] : (this.#refusals.get(task) ?? []);
    return new Map(
      rejections.map(({ one: attempt, report }) => [attempt.machine, report.error ?? 'it cannot run there']),
    );
  }

  /** Marks a task that no machine can run as skipped, with each machine's reason. */
  skip(task: number): CompletedTask | undefined {
    const last = this.#refusals.get(task)?.at(-1);
    if (!last || this.#settled.has(task)) return undefined;
    const error = [...this.refusals(task)].map(([machine, reason]) => `${machine}: ${reason}`).join('\n');
    return this.#settle(last.one, { ...last.report, error });
  }

  /** Messages about duplicate runs and captures that could not be saved. */
  get notes(): readonly string[] {
    return this.#notes;
  }

  #hear({ from: sender, message }: ReceivedTaskMessage): CompletedTask | undefined {
    const key = `${sender.task} ${sender.try}`;
    const attempt = this.#tries.get(key) ?? { from: sender, machine: '', events: [], files: new Map<string, string>() };
    this.#tries.set(key, attempt);
    switch (message.type) {
      case 'begin':
        attempt.machine = message.machine;
        if (message.names.every((name) => LAB_NAME.test(name))) this.#names = message.names;
        return undefined;
      case 'event':
        attempt.events.push(message);
        return undefined;
      case 'file':
        if (SAFE_FILE_NAME.test(message.name)) attempt.files.set(message.name, message.gz);
        return undefined;
      case 'unable':
        this.#unable.set(sender.task, message.why);
        return undefined;
      case 'end':
        return this.#end(attempt, message);
      default:
        return undefined;
    }
  }

  #end(attempt: Attempt, { report, cannot, unkept }: Extract<TaskMessage, { type: 'end' }>): CompletedTask | undefined {
    const { task } = attempt.from;
    if (!LAB_NAME.test(report.lab)) return undefined;
    const previous = this.#settled.get(task);
    if (cannot) {
      this.#refusals.set(task, [...(this.#refusals.get(task) ?? []), { one: attempt, report }]);
      return undefined;
    }
    if (previous) {
      this.#notes.push(
        `${report.lab} was tested on ${previous.machine} and again on ${attempt.machine}; using the first verdict`,
      );
      return undefined;
    }
    if (unkept !== undefined) this.#notes.push(unkept);
    return this.#settle(attempt, report);
  }

  #settle(attempt: Attempt, report: Report): CompletedTask {
    const folder = join(this.#folder, report.lab);
    this.#write(folder, attempt, report);
    const { task } = attempt.from;
    const completed = {
      task,
      report,
      folder,
      machine: attempt.machine,
      events: attempt.events.map(({ event }) => event),
    };
    this.#settled.set(task, completed);
    this.#onSettled(completed);
    return completed;
  }

  /** Writes the folder of a report as `lab test --report` does. */
  #write(folder: string, attempt: Attempt, report: Report): void {
    mkdirSync(folder, { recursive: true });
    for (const [name, gz] of attempt.files) writeFileSync(join(folder, name), unpackFile(gz));
    const events = attempt.events.map(({ at, event }) => `${toPrintableJson({ at, ...event })}\n`);
    writeFileSync(join(folder, 'events.ndjson'), events.join(''));
    writeFileSync(join(folder, 'results.json'), toPrintableJson(report, 2));
    writeFileSync(join(folder, 'junit.xml'), formatJunit([report]));
  }
}
