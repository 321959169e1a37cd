import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Event } from '../../core/events.ts';
import { toPrintableJson } from '../../core/text/escape.ts';
import { REPORT_LAB_NAME, type StoredReport } from '../../report/read.ts';
import type { Report } from '../../verify/results/history.ts';
import { formatJunit } from '../../verify/results/report.ts';
import { type TaskAttemptId, type TaskMessage, TaskMessageReader, unpackFile } from './protocol.ts';

/** Everything received so far from one attempt at a task. */
interface Attempt {
  readonly sender: TaskAttemptId;
  machine: string;
  readonly events: { readonly at: string; readonly event: Event }[];
  readonly files: Map<string, string>;
}

/** A task that has produced a verdict. */
interface CompletedTask extends StoredReport {
  readonly task: number;
  readonly machine: string;
  readonly events: readonly Event[];
}

/** Rejects hidden files, and paths other than the folder of a retried attempt. */
const SAFE_FILE_NAME = /^(attempt-\d{1,4}\/)?(?!attempt-)[A-Za-z0-9_][A-Za-z0-9._-]{0,120}$/;

/**
 * Collects the output of a job's tasks, in any order, and writes each report to a subfolder of `folder`. If a task runs
 * twice, its first verdict is used.
 */
export class TaskResultCollector {
  /** The ID of the job being collected. By default, that of the first message. */
  job: string | undefined;
  /** The names of all tasks in the job, as reported by the tasks. */
  names: readonly string[] = [];
  /** The tasks that have a verdict, by number. */
  readonly completed = new Map<number, CompletedTask>();
  /** The latest error from each task that could not run. */
  readonly errors = new Map<number, string>();
  /** Messages about duplicate runs and captures that could not be saved. */
  readonly notes: string[] = [];
  readonly #reader = new TaskMessageReader();
  readonly #folder: string;
  readonly #onCompleted: (completed: CompletedTask) => void;
  readonly #attempts = new Map<string, Attempt>();
  readonly #rejections = new Map<number, { readonly attempt: Attempt; readonly report: Report }[]>();

  /** `onCompleted` is called as each task produces its verdict. */
  constructor(folder: string, job?: string, onCompleted: (completed: CompletedTask) => void = () => undefined) {
    this.#folder = folder;
    this.job = job;
    this.#onCompleted = onCompleted;
  }

  /** Processes an output line and returns the task it completes, if any. Lines from other jobs are ignored. */
  addLine(text: string): CompletedTask | undefined {
    const received = this.#reader.read(text);
    this.job ??= received?.sender.job;
    if (!received || received.sender.job !== this.job) return undefined;
    const { sender, message } = received;
    const key = `${sender.task} ${sender.attemptId}`;
    const attempt = this.#attempts.get(key) ?? { sender, machine: '', events: [], files: new Map<string, string>() };
    this.#attempts.set(key, attempt);
    if (message.type === 'begin') {
      attempt.machine = message.machine;
      if (message.names.every((name) => REPORT_LAB_NAME.test(name))) this.names = message.names;
    }
    if (message.type === 'event') attempt.events.push(message);
    if (message.type === 'file' && SAFE_FILE_NAME.test(message.name)) attempt.files.set(message.name, message.gz);
    if (message.type === 'error') this.errors.set(sender.task, message.reason);
    return message.type === 'end' ? this.#handleEnd(attempt, message) : undefined;
  }

  /** The indexes of all tasks that were listed or have produced output. */
  get tasks(): readonly number[] {
    const reported = [...this.#attempts.values()].map(({ sender }) => sender.task);
    return [...new Set([...this.names.keys(), ...reported])].sort((a, b) => a - b);
  }

  /** Maps each machine that cannot run a task to the reason. Empty once the task has a verdict. */
  getRejections(task: number): ReadonlyMap<string, string> {
    const rejections = this.completed.has(task) ? [] : (this.#rejections.get(task) ?? []);
    return new Map(
      rejections.map(({ attempt, report }) => [attempt.machine, report.error ?? 'the lab cannot run on this machine']),
    );
  }

  /** Marks a task that no machine can run as skipped, with each machine's reason. */
  skip(task: number): CompletedTask | undefined {
    const last = this.#rejections.get(task)?.at(-1);
    if (!last || this.completed.has(task)) return undefined;
    const error = [...this.getRejections(task)].map(([machine, reason]) => `${machine}: ${reason}`).join('\n');
    return this.#complete(last.attempt, { ...last.report, error });
  }

  #handleEnd(attempt: Attempt, { report, unsupported, captureError }: Extract<TaskMessage, { type: 'end' }>) {
    const { task } = attempt.sender;
    if (!REPORT_LAB_NAME.test(report.lab)) return undefined;
    const previous = this.completed.get(task);
    if (unsupported) {
      this.#rejections.set(task, [...(this.#rejections.get(task) ?? []), { attempt, report }]);
      return undefined;
    }
    if (previous) {
      this.notes.push(
        `${report.lab} was tested on ${previous.machine} and again on ${attempt.machine}; using the first verdict`,
      );
      return undefined;
    }
    if (captureError !== undefined) this.notes.push(captureError);
    return this.#complete(attempt, report);
  }

  /** Writes the folder of a report as `lab test --report` does, and records its verdict. */
  #complete({ sender, machine, events, files }: Attempt, report: Report): CompletedTask {
    const folder = join(this.#folder, report.lab);
    mkdirSync(folder, { recursive: true });
    for (const [name, gz] of files) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), unpackFile(gz));
    }
    const eventLines = events.map(({ at, event }) => `${toPrintableJson({ at, ...event })}\n`);
    writeFileSync(join(folder, 'events.ndjson'), eventLines.join(''));
    writeFileSync(join(folder, 'results.json'), toPrintableJson(report, 2));
    writeFileSync(join(folder, 'junit.xml'), formatJunit([report]));
    const completed = { task: sender.task, report, folder, machine, events: events.map(({ event }) => event) };
    this.completed.set(sender.task, completed);
    this.#onCompleted(completed);
    return completed;
  }
}
