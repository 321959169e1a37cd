import { setMaxListeners } from 'node:events';
import { ObservationError } from '../cannot-observe.ts';
import { Failure } from '../failure.ts';
import type { AbortableRunner, CommandRunner } from './command-runner.ts';
import {
  appendToJournal,
  describeJournalEntry,
  type JournalEntry,
  readJournal,
  removeFromJournal,
  serializeJournalEntry,
} from './journal.ts';

/** How long a change in progress may continue after the run is aborted. */
export const ABORT_GRACE_MS = 15_000;
/** Timeout for undoing one change or, after an abort, all changes. */
export const UNDO_TIMEOUT_MS = 60_000;

/** A change and the function that undoes it. The executor passed to `undo` keeps working after the run is aborted. */
export interface UndoableChange<Runner> {
  readonly change: JournalEntry;
  readonly undo: (executor: Runner) => Promise<unknown>;
}

/**
 * Creates the Failure for changes that could not be undone. If `cause` ended the command, its message and exit code are
 * preserved.
 */
export function createUndoFailure(lab: string, remaining: readonly string[], cause?: unknown): Failure {
  if (cause === undefined) return new Failure('not-undone', { lab, left: remaining });
  const message = cause instanceof Error ? cause.message : String(cause);
  return new Failure('not-undone', {
    lab,
    left: remaining,
    beside: { message, ending: cause instanceof Failure ? cause.kind : 'environment' },
  });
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
  readonly #hand: Runner;
  readonly #within: number;
  readonly #gone: AbortSignal | undefined;
  /** Changes made by this process and not yet undone, the oldest first. */
  readonly #own = new Map<string, UndoableChange<Runner>>();
  readonly #settle = new AbortController();
  readonly #late = new AbortController();

  /** @param labRemoved Aborted when the lab is removed, after which there is nothing to undo. */
  constructor(executor: Runner, undoTimeoutMs: number, labRemoved?: AbortSignal) {
    this.#hand = executor;
    this.#within = undoTimeoutMs;
    this.#gone = labRemoved;
    setMaxListeners(0, this.#settle.signal, this.#late.signal);
    const abort = () => {
      const createTimeoutError = (ms: number) =>
        new ObservationError(`timed out ${ms / 1000} s after the interruption`);
      setTimeout(() => this.#settle.abort(createTimeoutError(ABORT_GRACE_MS)), ABORT_GRACE_MS).unref();
      setTimeout(
        () => this.#late.abort(createTimeoutError(ABORT_GRACE_MS + undoTimeoutMs)),
        ABORT_GRACE_MS + undoTimeoutMs,
      ).unref();
    };
    if (executor.signal.aborted) abort();
    else executor.signal.addEventListener('abort', abort, { once: true });
  }

  /** Descriptions of the changes that this process has not yet undone. */
  get standing(): readonly string[] {
    return [...this.#own.values()].map(({ change }) => describeJournalEntry(change));
  }

  /**
   * Records changes in the journal, then applies them by calling `work` with the other active changes. If `work` fails,
   * the new changes are undone immediately, or stay in the journal if that fails too. Changes that were already active
   * are left in place.
   */
  async make<R>(
    changes: readonly UndoableChange<Runner>[],
    work: (executor: Runner, otherChanges: readonly JournalEntry[]) => Promise<R>,
  ): Promise<R> {
    this.#hand.signal.throwIfAborted();
    const executor = this.#hand.withSignal(this.#until(this.#settle.signal));
    const lines = changes.map((c) => serializeJournalEntry(c.change));
    const existingLines = (await readJournal(executor)).map(serializeJournalEntry);
    const newChanges = changes.filter((c) => !existingLines.includes(serializeJournalEntry(c.change)));
    const activeChanges = await appendToJournal(
      executor,
      changes.map((c) => c.change),
    );
    for (const entry of newChanges) this.#own.set(serializeJournalEntry(entry.change), entry);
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
    const signal = this.#until(this.#late.signal, AbortSignal.timeout(this.#within + extraTimeoutMs));
    const executor = this.#hand.withSignal(signal);
    const undone: { readonly change: JournalEntry; readonly gave: R }[] = [];
    let failure: { readonly error: unknown } | undefined;
    for (const { change, undo } of [...changes].reverse()) {
      try {
        undone.unshift({ change, gave: await undo(executor) });
      } catch (error) {
        const timedOut = signal.aborted && !this.#gone?.aborted;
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
      for (const { change } of undone) this.#own.delete(serializeJournalEntry(change));
    }
    if (failure) throw failure.error;
    return undone.map((d) => d.gave);
  }

  /** Makes changes for the duration of `work`, and always undoes them. */
  async during<T>(
    changes: readonly UndoableChange<Runner>[],
    apply: (executor: Runner) => Promise<unknown>,
    work: () => Promise<T>,
  ): Promise<T> {
    if (changes.length === 0) return work();
    await this.make(changes, apply);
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
  async undoAll(): Promise<readonly string[]> {
    const remaining: string[] = [];
    for (const entry of [...this.#own.values()].reverse()) {
      if (this.#gone?.aborted) return [];
      await this.undo([entry]).catch((error: unknown) => {
        remaining.unshift(
          `${describeJournalEntry(entry.change)} (${error instanceof Error ? error.message : String(error)})`,
        );
      });
    }
    return this.#gone?.aborted ? [] : remaining;
  }

  #until(...signals: readonly AbortSignal[]): AbortSignal {
    const combined = AbortSignal.any(this.#gone ? [...signals, this.#gone] : [...signals]);
    setMaxListeners(0, combined);
    return combined;
  }
}
