import { setMaxListeners } from 'node:events';
import { ObservationError } from '../cannot-observe.ts';
import { Failure } from '../failure.ts';
import type { AbortableRunner, CommandRunner } from './command-runner.ts';
import { type JournalEntry, lineOf, note, noted, strike, wordsOf } from './journal.ts';

/** How long a change in progress may continue after the run is aborted. */
export const SETTLE_MS = 15_000;
/** Timeout for undoing one change or, after an abort, all changes. */
export const UNDO_MS = 60_000;

/** A change and the function that undoes it. The executor passed to `undo` keeps working after the run is aborted. */
export interface UndoableChange<Runner> {
  readonly change: JournalEntry;
  readonly undo: (hand: Runner) => Promise<unknown>;
}

/**
 * Creates the Failure for changes that could not be undone. If `cause` ended the command, its message and exit code are
 * preserved.
 */
export function notPutBack(lab: string, left: readonly string[], why?: unknown): Failure {
  if (why === undefined) return new Failure('not-undone', { lab, left });
  const message = why instanceof Error ? why.message : String(why);
  return new Failure('not-undone', {
    lab,
    left,
    beside: { message, ending: why instanceof Failure ? why.kind : 'environment' },
  });
}

/** Creates a change that is undone by running a command in a node. */
export function byCommand(what: string, node: string, command: readonly string[]): UndoableChange<CommandRunner> {
  return { change: { what, node, command: [...command] }, undo: (hand) => hand.run(node, command) };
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
  constructor(hand: Runner, within: number, gone?: AbortSignal) {
    this.#hand = hand;
    this.#within = within;
    this.#gone = gone;
    setMaxListeners(0, this.#settle.signal, this.#late.signal);
    const abort = () => {
      const late = (ms: number) => new ObservationError(`timed out ${ms / 1000} s after the interruption`);
      setTimeout(() => this.#settle.abort(late(SETTLE_MS)), SETTLE_MS).unref();
      setTimeout(() => this.#late.abort(late(SETTLE_MS + within)), SETTLE_MS + within).unref();
    };
    if (hand.signal.aborted) abort();
    else hand.signal.addEventListener('abort', abort, { once: true });
  }

  /** Descriptions of the changes that this process has not yet undone. */
  get standing(): readonly string[] {
    return [...this.#own.values()].map(({ change }) => wordsOf(change));
  }

  /**
   * Records changes in the journal, then applies them by calling `work` with the other active changes. If `work` fails,
   * the new changes are undone immediately, or stay in the journal if that fails too. Changes that were already active
   * are left in place.
   */
  async make<R>(
    changes: readonly UndoableChange<Runner>[],
    work: (hand: Runner, beside: readonly JournalEntry[]) => Promise<R>,
  ): Promise<R> {
    this.#hand.signal.throwIfAborted();
    const hand = this.#hand.withSignal(this.#until(this.#settle.signal));
    const lines = changes.map((c) => lineOf(c.change));
    const before = (await noted(hand)).map(lineOf);
    const fresh = changes.filter((c) => !before.includes(lineOf(c.change)));
    const all = await note(
      hand,
      changes.map((c) => c.change),
    );
    for (const each of fresh) this.#own.set(lineOf(each.change), each);
    try {
      return await work(
        hand,
        all.filter((c) => !lines.includes(lineOf(c))),
      );
    } catch (error) {
      // The failure of `work` is the one to report.
      await this.undo(fresh).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Undoes changes in reverse order and removes them from the journal, whichever process made them. Returns the result
   * of each `undo` in the order of `changes`.
   * @throws ObservationError for the first change that cannot be undone.
   */
  async undo<R>(
    changes: readonly { change: JournalEntry; undo: (hand: Runner) => Promise<R> }[],
    more = 0,
  ): Promise<R[]> {
    const signal = this.#until(this.#late.signal, AbortSignal.timeout(this.#within + more));
    const hand = this.#hand.withSignal(signal);
    const done: { readonly change: JournalEntry; readonly gave: R }[] = [];
    let failure: { readonly error: unknown } | undefined;
    for (const { change, undo } of [...changes].reverse()) {
      try {
        done.unshift({ change, gave: await undo(hand) });
      } catch (error) {
        const late = signal.aborted && !this.#gone?.aborted;
        failure ??= { error: late ? new ObservationError(`${wordsOf(change)} could not be undone in time`) : error };
      }
    }
    if (done.length > 0) {
      await strike(
        hand,
        done.map((d) => d.change),
      );
      for (const { change } of done) this.#own.delete(lineOf(change));
    }
    if (failure) throw failure.error;
    return done.map((d) => d.gave);
  }

  /** Makes changes for the duration of `work`, and always undoes them. */
  async during<T>(
    changes: readonly UndoableChange<Runner>[],
    make: (hand: Runner) => Promise<unknown>,
    work: () => Promise<T>,
  ): Promise<T> {
    if (changes.length === 0) return work();
    await this.make(changes, make);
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
    const left: string[] = [];
    for (const each of [...this.#own.values()].reverse()) {
      if (this.#gone?.aborted) return [];
      await this.undo([each]).catch((error: unknown) => {
        left.unshift(`${wordsOf(each.change)} (${error instanceof Error ? error.message : String(error)})`);
      });
    }
    return this.#gone?.aborted ? [] : left;
  }

  #until(...signals: readonly AbortSignal[]): AbortSignal {
    const any = AbortSignal.any(this.#gone ? [...signals, this.#gone] : [...signals]);
    setMaxListeners(0, any);
    return any;
  }
}
