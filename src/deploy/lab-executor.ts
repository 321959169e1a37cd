import { setMaxListeners } from 'node:events';
import { getErrorMessage } from '../core/errors/failure.ts';
import { ObservationError } from '../core/errors/observation-error.ts';
import type { Lab } from '../core/model/lab.ts';
import { getHostName, getNode } from '../core/model/lookup.ts';
import { minBootTimeoutMs } from '../core/model/node.ts';
import { raceWithAbort } from '../core/util/abort.ts';
import type { Clock } from '../core/util/clock.ts';
import type { BalancerAdmin } from '../programs/drivers/driver.ts';
import { getDriver } from '../programs/drivers/index.ts';
import {
  CommandLimitError,
  type ContainerExecResult,
  type Engine,
  type ExecStream,
  READ_ONLY_LANE,
} from '../runtime/engine/engine.ts';
import { EngineError } from '../runtime/engine/engine-error.ts';
import {
  ABORT_GRACE_MS,
  appendToJournal,
  describeJournalEntry,
  type JournalEntry,
  readJournal,
  removeFromJournal,
  serializeJournalEntry,
  UNDO_TIMEOUT_MS,
} from './changes.ts';
import type { RunningLab } from './lab-state.ts';
import { waitFor } from './wait.ts';

export { ObservationError };

/** No built-in command takes this long, but a user-supplied replacement might never exit. */
const COMMAND_TIMEOUT_MS = 180_000;
/** How long background programs get to exit in `release`. */
const RELEASE_TIMEOUT_MS = 10_000;

/** A command result with its start time. */
export interface TimedExecResult extends ContainerExecResult {
  /** Read from the engine's wall clock inside the node, immediately before the command starts. */
  readonly startedAtUs: number;
}

export interface SpawnOptions {
  /** Passes stdin to the program, which must exit when it ends. */
  readonly readsInput?: true;
}

export interface LabExecutorOptions {
  /** Aborted when the lab is removed, after which there is nothing to undo. */
  readonly labRemoved?: AbortSignal | undefined;
  /** Timeout for undoing all of this process's changes after an abort. */
  readonly undoTimeoutMs?: number | undefined;
  /** Set if this process holds the test lock. If it is killed, the next test undoes its changes. */
  readonly isTest?: boolean;
}

/** Labels the commands that modify the lab. It also names their command server lane. */
const CHANGE_MARKER = '--lab-change';

/** See images/node/src/nodectl/exec.c. */
type ExecFlag = '--tether' | '--time' | '--outside';

/** Runs commands in the nodes and the fabric of a running lab. */
export class LabExecutor {
  readonly engine: Engine;
  /** Replaced when a rollout gives a node a new container. */
  running: RunningLab;
  readonly signal: AbortSignal;
  readonly #options: LabExecutorOptions;
  /** Whether its commands are marked as changes. See `waitForChangeCommands`. */
  readonly #makesChanges: boolean;
  readonly #spawned = new Set<ExecStream>();
  #changes: ChangeTracker | undefined;

  constructor(
    engine: Engine,
    running: RunningLab,
    signal: AbortSignal,
    options: LabExecutorOptions = {},
    makesChanges = false,
  ) {
    this.engine = engine;
    this.running = running;
    this.signal = signal;
    this.#options = options;
    this.#makesChanges = makesChanges;
  }

  /** The temporary changes that this process makes in the lab and must undo. */
  get changes(): ChangeTracker {
    this.#changes ??= new ChangeTracker(this, this.#options);
    return this.#changes;
  }

  /** Returns an executor for applying changes to the same lab, with a different abort signal. */
  withSignal(signal: AbortSignal): LabExecutor {
    return new LabExecutor(this.engine, this.running, signal, this.#options, true);
  }

  /** Returns an executor for the same containers, with a more complete model of the lab. */
  withLab(lab: Lab): LabExecutor {
    return new LabExecutor(this.engine, { ...this.running, lab }, this.signal, this.#options);
  }

  get clock(): Clock {
    return this.engine.clock;
  }

  get lab(): Lab {
    return this.running.lab;
  }

  getContainerId(node: string): string {
    const container = this.running.nodes.get(node) ?? this.running.nodes.get(getHostName(this.lab, node));
    if (!container) throw new ObservationError(`node "${node}" of lab "${this.running.name}" has no container`);
    return container.id;
  }

  /**
   * Runs a command in a node and returns its result regardless of the exit code.
   * @param input Data for its stdin.
   * @throws ObservationError if the node is not running.
   */
  async tryRun(node: string, command: readonly string[], input?: Buffer): Promise<ContainerExecResult> {
    // A tethered command would be terminated by the end of its input.
    return this.#exec(this.getContainerId(node), node, command, input ? [] : ['--tether'], input);
  }

  /**
   * Runs a command in a node and returns its stdout.
   * @throws ObservationError if the command fails.
   */
  async run(node: string, command: readonly string[], input?: Buffer): Promise<string> {
    return assertSuccess(node, command, await this.tryRun(node, command, input)).stdout;
  }

  /**
   * Like `tryRun`, but also returns the actual start time. The engine can take more than a second to start a command.
   */
  async tryRunTimed(node: string, command: readonly string[]): Promise<TimedExecResult> {
    return parseTimedResult(await this.#exec(this.getContainerId(node), node, command, ['--tether', '--time']));
  }

  /**
   * Runs a command in a node and returns its actual start time in microseconds.
   * @throws ObservationError if the command fails.
   */
  async runTimed(node: string, command: readonly string[]): Promise<number> {
    return (await this.runTimedWithOutput(node, command)).startedAtUs;
  }

  /** Like `runTimed`, but returns the output too. `outsideGuest` runs it in the container, outside the guest kernel. */
  async runTimedWithOutput(
    node: string,
    command: readonly string[],
    { outsideGuest = false } = {},
  ): Promise<TimedExecResult> {
    const location = outsideGuest ? `${node} (outside the guest kernel)` : node;
    const flags = [outsideGuest ? '--outside' : '--tether', '--time'] as const;
    const result = await this.#exec(this.getContainerId(node), location, command, flags);
    return assertSuccess(location, command, parseTimedResult(result));
  }

  /** Like `runTimed`, but runs in the fabric. */
  async runTimedInFabric(command: readonly string[]): Promise<number> {
    const result = await this.#exec(this.running.fabric.id, 'fabric', command, ['--tether', '--time']);
    return assertSuccess('fabric', command, parseTimedResult(result)).startedAtUs;
  }

  /**
   * Runs a command in the fabric, the container that holds the lab's bridges.
   * @throws ObservationError if the command fails.
   */
  async runInFabric(command: readonly string[], input?: Buffer): Promise<string> {
    const result = await this.#exec(this.running.fabric.id, 'fabric', command, input ? [] : ['--tether'], input);
    return assertSuccess('fabric', command, result).stdout;
  }

  get #lane(): string {
    return this.#makesChanges ? CHANGE_MARKER : READ_ONLY_LANE;
  }

  /** Wraps a command so that it runs on the node's kernel, guest or host. */
  wrapCommand(command: readonly string[], flags: readonly ExecFlag[]): readonly string[] {
    return ['nodectl', 'exec', ...flags, ...(this.#makesChanges ? [CHANGE_MARKER] : []), '--', ...command];
  }

  /** @param location Names the container in error messages. */
  #exec(container: string, location: string, command: readonly string[], flags: readonly ExecFlag[], input?: Buffer) {
    const wrapped = this.wrapCommand(command, flags);
    const limits = { signal: this.signal, timeoutMs: COMMAND_TIMEOUT_MS };
    const options = input ? { ...limits, input } : { ...limits, lane: this.#lane };
    return this.engine.exec(container, wrapped, options).catch((error: unknown) => {
      if (error instanceof EngineError) throw new ObservationError(error.message, error.hint);
      if (error instanceof CommandLimitError)
        throw new ObservationError(`${location}: ${error.message}: ${wrapped.join(' ').slice(0, 80)}`);
      throw error;
    });
  }

  /** Returns the engine's wall clock, in microseconds. */
  nowUs(): Promise<number> {
    return this.runTimedInFabric(['true']);
  }

  /** Starts a background program in a node. It is terminated by `release` or when this process exits. */
  async spawn(node: string, command: readonly string[], { readsInput }: SpawnOptions = {}): Promise<ExecStream> {
    const wrapped = this.wrapCommand(command, readsInput ? [] : ['--tether']);
    const starting = this.engine.execStream(this.getContainerId(node), wrapped, readsInput ? {} : { lane: this.#lane });
    const stream = await raceWithAbort(starting, this.signal).catch((error: unknown) => {
      starting.then((started) => started.stdin.end()).catch(() => undefined);
      throw error;
    });
    this.#spawned.add(stream);
    const untrack = () => this.#spawned.delete(stream);
    stream.exit.then(untrack, untrack);
    return stream;
  }

  /** Terminates all spawned programs and waits for them to exit, unless the lab has been removed. */
  async release(): Promise<void> {
    for (const stream of this.#spawned) stream.stdin.end();
    const exits = Promise.allSettled([...this.#spawned].map(({ exit }) => exit));
    const timelyExits = raceWithAbort(exits, this.clock.createTimeoutSignal(RELEASE_TIMEOUT_MS));
    await raceWithAbort(timelyExits, this.#options.labRemoved).catch(() => undefined);
  }

  /**
   * Waits until no command that modifies the lab is running, whichever process started it. The engine may still start a
   * command after its caller was killed. Returns false on timeout.
   */
  async waitForChangeCommands(timeoutMs: number): Promise<boolean> {
    const containers = [this.running.fabric, ...this.running.nodes.values()].map((c) => c.id);
    const areFinished = async () => {
      const commands = await Promise.all(containers.map((id) => this.engine.listCommands(id)));
      return !commands.flat().some((command) => command.includes(CHANGE_MARKER));
    };
    return waitFor(this, areFinished, { timeoutMs, intervalMs: 50 });
  }

  /** Returns the interface to a director's load balancer. */
  getAdmin(director: string): BalancerAdmin {
    const node = getNode(this.lab, director);
    return getDriver(node).createAdmin((command) => this.run(director, command), node);
  }
}

function parseTimedResult(result: ContainerExecResult): TimedExecResult {
  const end = result.stdout.indexOf('\n');
  return { ...result, startedAtUs: Number(result.stdout.slice(0, end)), stdout: result.stdout.slice(end + 1) };
}

function assertSuccess<R extends ContainerExecResult>(location: string, command: readonly string[], result: R): R {
  if (result.code === 0) return result;
  throw new ObservationError(
    `${location}: \`${command.join(' ').slice(0, 80)}\` exited with code ${result.code}: ${result.stderr.trim() || result.stdout.trim()}`,
  );
}

/** A change and the function that undoes it. The executor passed to `undo` keeps working after the run is aborted. */
interface UndoableChange<Result = unknown> {
  readonly change: JournalEntry;
  readonly undo: (executor: LabExecutor) => Promise<Result>;
  /** Set if the following steps of the scenario build on the change. */
  readonly outlastsStep?: true;
}

/**
 * Tracks temporary changes to a running lab. Each change is written to the journal before it is applied and stays there
 * until it is undone. After an abort, changes in progress get 15 s to finish, followed by `undoTimeoutMs` to undo
 * everything.
 */
class ChangeTracker {
  readonly #executor: LabExecutor;
  readonly #undoTimeoutMs: number;
  readonly #labRemoved: AbortSignal | undefined;
  readonly #isTest: boolean;
  /** Changes made by this process and not yet undone, the oldest first. */
  readonly #pending = new Map<string, UndoableChange>();
  readonly #applyAbort = new AbortController();
  readonly #undoAbort = new AbortController();

  constructor(executor: LabExecutor, { undoTimeoutMs = UNDO_TIMEOUT_MS, labRemoved, isTest }: LabExecutorOptions) {
    this.#isTest = isTest ?? false;
    this.#executor = executor;
    this.#undoTimeoutMs = undoTimeoutMs;
    this.#labRemoved = labRemoved;
    setMaxListeners(0, this.#applyAbort.signal, this.#undoAbort.signal);
    const abortAfter = (controller: AbortController, delayMs: number) => {
      const error = new ObservationError(`timed out ${delayMs / 1000} s after the interruption`);
      executor.clock.setTimer(() => controller.abort(error), delayMs, true);
    };
    const abort = () => {
      abortAfter(this.#applyAbort, ABORT_GRACE_MS);
      abortAfter(this.#undoAbort, ABORT_GRACE_MS + undoTimeoutMs);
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
    changes: readonly UndoableChange[],
    work: (executor: LabExecutor, otherChanges: readonly JournalEntry[]) => Promise<R>,
  ): Promise<R> {
    this.#executor.signal.throwIfAborted();
    const executor = this.#executor.withSignal(this.#combineSignals(this.#applyAbort.signal));
    const lines = changes.map((c) => serializeJournalEntry(c.change));
    const existingLines = (await readJournal(executor)).map(serializeJournalEntry);
    const newChanges = changes.filter((c) => !existingLines.includes(serializeJournalEntry(c.change)));
    const newEntries = newChanges.map((c) => c.change);
    const activeChanges = await appendToJournal(executor, newEntries, this.#isTest);
    for (const entry of newChanges) this.#pending.set(serializeJournalEntry(entry.change), entry);
    const otherChanges = activeChanges.filter((c) => !lines.includes(serializeJournalEntry(c)));
    try {
      return await work(executor, otherChanges);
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
  async undo<R>(changes: readonly UndoableChange<R>[], bootTimeoutMs = 0): Promise<R[]> {
    const bootMs = bootTimeoutMs && Math.max(bootTimeoutMs, minBootTimeoutMs(this.#executor.lab.nodes));
    const timeout = this.#executor.clock.createTimeoutSignal(this.#undoTimeoutMs + bootMs);
    const executor = this.#executor.withSignal(this.#combineSignals(this.#undoAbort.signal, timeout));
    const undone: JournalEntry[] = [];
    const results: R[] = [];
    const errors: unknown[] = [];
    for (const { change, undo } of changes.toReversed()) {
      try {
        results.unshift(await undo(executor));
        undone.unshift(change);
      } catch (error) {
        const timedOut = executor.signal.aborted && !this.#labRemoved?.aborted;
        errors.push(
          timedOut ? new ObservationError(`${describeJournalEntry(change)} could not be undone in time`) : error,
        );
      }
    }
    if (undone.length > 0) await removeFromJournal(executor, undone);
    for (const change of undone) this.#pending.delete(serializeJournalEntry(change));
    if (errors.length > 0) throw errors[0];
    return results;
  }

  /** Makes changes for the duration of `work`, and always undoes them. */
  async withChanges<T>(
    changes: readonly UndoableChange[],
    apply: (executor: LabExecutor) => Promise<unknown>,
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
        const reason = getErrorMessage(error);
        remaining.unshift(`${describeJournalEntry(entry.change)} (${reason})`);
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
