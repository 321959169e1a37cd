import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Event } from '../events.ts';
import type { StoredReport } from '../report/merge.ts';
import { junit } from '../report/report.ts';
import type { Report } from '../report/report-types.ts';
import { visibleJson } from '../visible.ts';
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
const FILE = /^[A-Za-z0-9_][A-Za-z0-9._-]{0,120}$/;
/** Lab names are validated because they become folder names. */
const LAB = /^[a-z][a-z0-9-]{0,60}$/;

/**
 * Collects the output of a job's tasks, in any order, and writes each report to a subfolder of `folder`. If a task runs
 * twice, its first verdict is used.
 */
export class TaskResultCollector {
  readonly #reader = new TaskMessageReader();
  readonly #folder: string;
  readonly #onSettled: (settled: CompletedTask) => void;
  readonly #tries = new Map<string, Attempt>();
  readonly #settled = new Map<number, CompletedTask>();
  readonly #notes: string[] = [];
  readonly #unable = new Map<number, string>();
  readonly #refusals = new Map<number, { readonly one: Attempt; readonly report: Report }[]>();
  #job: string | undefined;
  #names: readonly string[] = [];

  /** `onCompleted` is called as each task produces its verdict. */
  constructor(folder: string, job?: string, onSettled: (settled: CompletedTask) => void = () => undefined) {
    this.#folder = folder;
    this.#job = job;
    this.#onSettled = onSettled;
  }

  /** Processes an output line and returns the task it completes, if any. Lines from other jobs are ignored. */
  line(text: string): CompletedTask | undefined {
    const heard = this.#reader.read(text);
    if (!heard) return undefined;
    this.#job ??= heard.from.job;
    return heard.from.job === this.#job ? this.#hear(heard) : undefined;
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
    const heard = [...this.#tries.values()].map(({ from }) => from.task);
    return [...new Set([...this.#names.keys(), ...heard])].sort((a, b) => a - b);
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
    const refusals = this.#settled.has(task) ? [] : (this.#refusals.get(task) ?? []);
    return new Map(refusals.map(({ one, report }) => [one.machine, report.error ?? 'it cannot run there']));
  }

  /** Marks a task that no machine can run as skipped, with each machine's reason. */
  skip(task: number): CompletedTask | undefined {
    const last = this.#refusals.get(task)?.at(-1);
    if (!last || this.#settled.has(task)) return undefined;
    const error = [...this.refusals(task)].map(([machine, why]) => `${machine}: ${why}`).join('\n');
    return this.#settle(last.one, { ...last.report, error });
  }

  /** Messages about duplicate runs and captures that could not be saved. */
  get notes(): readonly string[] {
    return this.#notes;
  }

  #hear({ from, message }: ReceivedTaskMessage): CompletedTask | undefined {
    const key = `${from.task} ${from.try}`;
    const one = this.#tries.get(key) ?? { from, machine: '', events: [], files: new Map<string, string>() };
    this.#tries.set(key, one);
    switch (message.type) {
      case 'begin':
        one.machine = message.machine;
        if (message.names.every((name) => LAB.test(name))) this.#names = message.names;
        return undefined;
      case 'event':
        one.events.push(message);
        return undefined;
      case 'file':
        if (FILE.test(message.name)) one.files.set(message.name, message.gz);
        return undefined;
      case 'unable':
        this.#unable.set(from.task, message.why);
        return undefined;
      case 'end':
        return this.#end(one, message);
      default:
        return undefined;
    }
  }

  #end(one: Attempt, { report, cannot, unkept }: Extract<TaskMessage, { type: 'end' }>): CompletedTask | undefined {
    const { task } = one.from;
    if (!LAB.test(report.lab)) return undefined;
    const before = this.#settled.get(task);
    if (cannot) {
      this.#refusals.set(task, [...(this.#refusals.get(task) ?? []), { one, report }]);
      return undefined;
    }
    if (before) {
      this.#notes.push(
        `${report.lab} was tested on ${before.machine} and again on ${one.machine}; using the first verdict`,
      );
      return undefined;
    }
    if (unkept !== undefined) this.#notes.push(unkept);
    return this.#settle(one, report);
  }

  #settle(one: Attempt, report: Report): CompletedTask {
    const folder = join(this.#folder, report.lab);
    this.#write(folder, one, report);
    const { task } = one.from;
    const settled = { task, report, folder, machine: one.machine, events: one.events.map(({ event }) => event) };
    this.#settled.set(task, settled);
    this.#onSettled(settled);
    return settled;
  }

  /** Writes the folder of a report as `lab test --report` does. */
  #write(folder: string, one: Attempt, report: Report): void {
    mkdirSync(folder, { recursive: true });
    for (const [name, gz] of one.files) writeFileSync(join(folder, name), unpackFile(gz));
    const events = one.events.map(({ at, event }) => `${visibleJson({ at, ...event })}\n`);
    writeFileSync(join(folder, 'events.ndjson'), events.join(''));
    writeFileSync(join(folder, 'results.json'), visibleJson(report, 2));
    writeFileSync(join(folder, 'junit.xml'), junit([report]));
  }
}
