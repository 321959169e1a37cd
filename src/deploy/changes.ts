import { setMaxListeners } from 'node:events';
import * as z from 'zod';
import { Failure } from '../core/errors/failure.ts';
import { ObservationError } from '../core/errors/observation-error.ts';
import type { Clock } from '../core/util/clock.ts';
import { parseJsonWithSchema } from '../core/util/parse-json.ts';
import { scriptCommand, shellCommand } from '../core/util/shell.ts';

/** Runs commands in a lab, to record and undo temporary changes. */
interface CommandRunner {
  readonly signal: AbortSignal;
  readonly clock: Clock;
  /** Runs a command on a node and returns its output. */
  run(node: string, command: readonly string[]): Promise<string>;
  /** Runs a command in the fabric container, which holds the lab's network segments, and returns its output. */
  runInFabric(command: readonly string[]): Promise<string>;
}

/** A command runner that can be copied with another abort signal, so that clean-up can continue after an abort. */
export interface AbortableRunner<Self> extends CommandRunner {
  withSignal(signal: AbortSignal): Self;
}

/** Marks the entries of a process that holds the test lock, which are not meant to outlast it. */
const OWNER = { byTest: z.literal(true).optional() };
const ENTRY_SCHEMA = z.union([
  z.strictObject({ fault: z.string(), ...OWNER }),
  z.strictObject({ what: z.string(), node: z.string(), command: z.array(z.string()).min(1), ...OWNER }),
]);

/**
 * A temporary change to a running lab, with enough information to undo it: either a fault specification, or a
 * description and an undo command for a node. The command must be safe to run even if the change is not in effect.
 */
export type JournalEntry = z.infer<typeof ENTRY_SCHEMA>;

export function describeJournalEntry(change: JournalEntry): string {
  return 'fault' in change ? change.fault : change.what;
}

/** Serializes an entry as a journal line. The line without `byTest` serves as the entry's identity. */
export function serializeJournalEntry({ byTest: _, ...change }: JournalEntry): string {
  return JSON.stringify(change);
}

function serializeTestEntry(change: JournalEntry): string {
  return JSON.stringify({ ...change, byTest: true });
}

/** Records changes that are about to be made. Returns all changes that are then active, including these, the oldest first. */
async function appendToJournal(
  executor: CommandRunner,
  changes: readonly JournalEntry[],
  byTest = false,
): Promise<readonly JournalEntry[]> {
  const lines = changes.map(byTest ? serializeTestEntry : serializeJournalEntry);
  return parseJournal(await executor.runInFabric(scriptCommand('journal', 'add', ...lines)));
}

/** Removes undone changes from the journal. */
async function removeFromJournal(executor: CommandRunner, changes: readonly JournalEntry[]): Promise<void> {
  const lines = [...changes.map(serializeJournalEntry), ...changes.map(serializeTestEntry)];
  await executor.runInFabric(scriptCommand('journal', 'remove', ...lines));
}

/** Returns the active changes of a lab, of all processes, the oldest first. */
export async function readJournal(executor: CommandRunner): Promise<readonly JournalEntry[]> {
  return appendToJournal(executor, []);
}

/** Run in the fabric, prints a line whenever the journal changes. tail reports on stderr that a removal replaced the file. */
export const FOLLOW_JOURNAL_COMMAND = shellCommand('exec tail -n 0 -F /lab/changes 2>&1');

function parseJournal(text: string): readonly JournalEntry[] {
  return text.split('\n').flatMap((line) => parseJsonWithSchema(ENTRY_SCHEMA, line) ?? []);
}

/** How long a change in progress may continue after the run is aborted. */
export const ABORT_GRACE_MS = 15_000;
/** Timeout for undoing one change or, after an abort, all changes. */
export const UNDO_TIMEOUT_MS = 60_000;

/** A change and the function that undoes it. The executor passed to `undo` keeps working after the run is aborted. */
export interface UndoableChange<Runner> {
  readonly change: JournalEntry;
  readonly undo: (executor: Runner) => Promise<unknown>;
  /** Set if the following steps of the scenario build on the change. */
  readonly outlastsStep?: true;
}

/**
 * Creates the Failure for changes that could not be undone. If `cause` ended the command, its message and exit code are
 * preserved.
 */
export function createUndoFailure(lab: string, remaining: readonly string[], cause?: unknown): Failure {
  const prefix = cause === undefined ? '' : `${cause instanceof Error ? cause.message : String(cause)}; `;
  return new Failure(
    cause instanceof Failure ? cause.kind : 'environment',
    'undo-failed',
    `${prefix}could not undo changes in ${lab}: ${remaining.join('; ')}`,
    `run \`lab heal ${lab}\` to undo them, or \`lab fault ${lab}\` to list them`,
  );
}

/** Creates a change that is undone by running a command in a node. */
export function createCommandChange(
  description: string,
  node: string,
  command: readonly string[],
): UndoableChange<CommandRunner> {
  return {
    change: { what: description, node, command: [...command] },
    undo: (executor) => executor.run(node, command),
  };
}

/**
 * Tracks temporary changes to a running lab. Each change is written to the journal before it is applied and stays there
 * until it is undone. After an abort, changes in progress get 15 s to finish, followed by `undoTimeoutMs` to undo
 * everything.
 */
export class ChangeTracker<Runner extends AbortableRunner<Runner>> {
  readonly #executor: Runner;
  readonly #undoTimeoutMs: number;
  readonly #labRemoved: AbortSignal | undefined;
  readonly #isTest: boolean;
  /** Changes made by this process and not yet undone, the oldest first. */
  readonly #pending = new Map<string, UndoableChange<Runner>>();
  readonly #applyAbort = new AbortController();
  readonly #undoAbort = new AbortController();

  /** @param labRemoved Aborted when the lab is removed, after which there is nothing to undo. */
  constructor(executor: Runner, undoTimeoutMs: number, labRemoved?: AbortSignal, isTest = false) {
    this.#isTest = isTest;
    this.#executor = executor;
    this.#undoTimeoutMs = undoTimeoutMs;
    this.#labRemoved = labRemoved;
    setMaxListeners(0, this.#applyAbort.signal, this.#undoAbort.signal);
    const abort = () => {
      for (const [controller, ms] of [
        [this.#applyAbort, ABORT_GRACE_MS],
        [this.#undoAbort, ABORT_GRACE_MS + undoTimeoutMs],
      ] as const)
        executor.clock.setTimer(
          () => controller.abort(new ObservationError(`timed out ${ms / 1000} s after the interruption`)),
          ms,
          true,
        );
    };
    if (executor.signal.aborted) abort();
    else executor.signal.addEventListener('abort', abort, { once: true });
  }

  /** Descriptions of the changes that this process has not yet undone. */
  get activeDescriptions(): readonly string[] {
    return [...this.#pending.values()].map(({ change }) => describeJournalEntry(change));
  }

  /**
   * Records changes in the journal, then applies them by calling `work` with the other active changes. If `work` fails,
   * the new changes are undone immediately, or stay in the journal if that fails too. Changes that were already active
   * are left in place.
   */
  async apply<R>(
    changes: readonly UndoableChange<Runner>[],
    work: (executor: Runner, otherChanges: readonly JournalEntry[]) => Promise<R>,
  ): Promise<R> {
    this.#executor.signal.throwIfAborted();
    const executor = this.#executor.withSignal(this.#combineSignals(this.#applyAbort.signal));
    const lines = changes.map((c) => serializeJournalEntry(c.change));
    const existingLines = (await readJournal(executor)).map(serializeJournalEntry);
    const newChanges = changes.filter((c) => !existingLines.includes(serializeJournalEntry(c.change)));
    const activeChanges = await appendToJournal(
      executor,
      newChanges.map((c) => c.change),
      this.#isTest,
    );
    for (const entry of newChanges) this.#pending.set(serializeJournalEntry(entry.change), entry);
    try {
      return await work(
        executor,
        activeChanges.filter((c) => !lines.includes(serializeJournalEntry(c))),
      );
    } catch (error) {
      // The failure of `work` is the one to report.
      await this.undo(newChanges).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Undoes changes in reverse order and removes them from the journal, whichever process made them. Returns the result
   * of each `undo` in the order of `changes`.
   * @throws ObservationError for the first change that cannot be undone.
   */
  async undo<R>(
    changes: readonly { change: JournalEntry; undo: (executor: Runner) => Promise<R> }[],
    extraTimeoutMs = 0,
  ): Promise<R[]> {
    const signal = this.#combineSignals(
      this.#undoAbort.signal,
      this.#executor.clock.createTimeoutSignal(this.#undoTimeoutMs + extraTimeoutMs),
    );
    const executor = this.#executor.withSignal(signal);
    const undone: { readonly change: JournalEntry; readonly result: R }[] = [];
    let failure: { readonly error: unknown } | undefined;
    for (const { change, undo } of [...changes].reverse()) {
      try {
        undone.unshift({ change, result: await undo(executor) });
      } catch (error) {
        const timedOut = signal.aborted && !this.#labRemoved?.aborted;
        failure ??= {
          error: timedOut ? new ObservationError(`${describeJournalEntry(change)} could not be undone in time`) : error,
        };
      }
    }
    if (undone.length > 0) {
      await removeFromJournal(
        executor,
        undone.map((d) => d.change),
      );
      for (const { change } of undone) this.#pending.delete(serializeJournalEntry(change));
    }
    if (failure) throw failure.error;
    return undone.map((d) => d.result);
  }

  /** Makes changes for the duration of `work`, and always undoes them. */
  async withChanges<T>(
    changes: readonly UndoableChange<Runner>[],
    apply: (executor: Runner) => Promise<unknown>,
    work: () => Promise<T>,
  ): Promise<T> {
    if (changes.length === 0) return work();
    await this.apply(changes, apply);
    try {
      return await work();
    } finally {
      await this.undo(changes);
    }
  }

  /**
   * Undoes every change that this process made and that is still active. Returns what could not be undone, with the
   * reason.
   */
  async undoAll(scope: 'step' | 'test' = 'test'): Promise<readonly string[]> {
    const remaining: string[] = [];
    for (const entry of [...this.#pending.values()].reverse()) {
      if (this.#labRemoved?.aborted) return [];
      if (scope === 'step' && entry.outlastsStep) continue;
      await this.undo([entry]).catch((error: unknown) => {
        remaining.unshift(
          `${describeJournalEntry(entry.change)} (${error instanceof Error ? error.message : String(error)})`,
        );
      });
    }
    return this.#labRemoved?.aborted ? [] : remaining;
  }

  #combineSignals(...signals: readonly AbortSignal[]): AbortSignal {
    const combined = AbortSignal.any(this.#labRemoved ? [...signals, this.#labRemoved] : [...signals]);
    setMaxListeners(0, combined);
    return combined;
  }
}
