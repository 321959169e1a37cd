import { ObservationError } from '../core/errors/observation-error.ts';
import type { Lab } from '../core/model/lab.ts';
import type { Clock } from '../core/util/clock.ts';
import {
  CommandLimitError,
  type ContainerExecResult,
  type Engine,
  type ExecStream,
  READ_ONLY_LANE,
} from '../runtime/engine/engine.ts';
import { EngineError } from '../runtime/engine/engine-error.ts';
import { raceWithAbort } from '../runtime/engine/streams.ts';
import type { AbortableRunner } from './changes.ts';
import { ChangeTracker, UNDO_TIMEOUT_MS } from './changes.ts';
import type { RunningLab } from './lab-state.ts';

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
  /** Aborted when the lab is removed. */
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
export class LabExecutor implements AbortableRunner<LabExecutor> {
  readonly engine: Engine;
  readonly running: RunningLab;
  readonly signal: AbortSignal;
  readonly #options: LabExecutorOptions;
  /** Whether its commands are marked as changes. See `waitForChangeCommands`. */
  readonly #makesChanges: boolean;
  readonly #spawned = new Set<ExecStream>();
  #changes: ChangeTracker<LabExecutor> | undefined;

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
  get changes(): ChangeTracker<LabExecutor> {
    this.#changes ??= new ChangeTracker<LabExecutor>(
      this,
      this.#options.undoTimeoutMs ?? UNDO_TIMEOUT_MS,
      this.#options.labRemoved,
      this.#options.isTest,
    );
    return this.#changes;
  }

  /** Returns an executor for applying changes to the same lab, with a different abort signal. */
  withSignal(signal: AbortSignal): LabExecutor {
    return new LabExecutor(this.engine, this.running, signal, this.#options, true);
  }

  get clock(): Clock {
    return this.engine.clock;
  }

  get lab(): Lab {
    return this.running.lab;
  }

  getContainerId(node: string): string {
    const container = this.running.nodes.get(node);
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
    const wrapped = this.wrapCommand(command, input ? [] : ['--tether']);
    return this.#exec(this.getContainerId(node), wrapped, node, input);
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
    return parseTimedResult(
      await this.#exec(this.getContainerId(node), this.wrapCommand(command, ['--tether', '--time']), node),
    );
  }

  /** Like `tryRunTimed`, but throws ObservationError if the command fails. */
  async runTimed(node: string, command: readonly string[]): Promise<TimedExecResult> {
    return assertSuccess(node, command, await this.tryRunTimed(node, command));
  }

  /** Like `runTimed`, but runs in the node's container, outside its guest kernel. */
  async runTimedInContainer(node: string, command: readonly string[]): Promise<TimedExecResult> {
    const location = `${node} (outside the guest kernel)`;
    return assertSuccess(
      location,
      command,
      parseTimedResult(
        await this.#exec(this.getContainerId(node), this.wrapCommand(command, ['--outside', '--time']), location),
      ),
    );
  }

  /** Like `runTimed`, but runs in the fabric. */
  async runTimedInFabric(command: readonly string[]): Promise<TimedExecResult> {
    return assertSuccess(
      'fabric',
      command,
      parseTimedResult(
        await this.#exec(this.running.fabric.id, this.wrapCommand(command, ['--tether', '--time']), 'fabric'),
      ),
    );
  }

  /**
   * Runs a command in the fabric, the container that holds the lab's bridges.
   * @throws ObservationError if the command fails.
   */
  async runInFabric(command: readonly string[]): Promise<string> {
    const result = await this.#exec(this.running.fabric.id, this.wrapCommand(command, ['--tether']), 'fabric');
    return assertSuccess('fabric', command, result).stdout;
  }

  get #lane(): string {
    return this.#makesChanges ? CHANGE_MARKER : READ_ONLY_LANE;
  }

  /** Wraps a command so that it runs on the node's kernel, guest or host. */
  wrapCommand(command: readonly string[], flags: readonly ExecFlag[]): readonly string[] {
    return ['nodectl', 'exec', ...flags, ...(this.#makesChanges ? [CHANGE_MARKER] : []), '--', ...command];
  }

  async #exec(
    container: string,
    command: readonly string[],
    location: string,
    input?: Buffer,
  ): Promise<ContainerExecResult> {
    const options = {
      signal: this.signal,
      timeoutMs: COMMAND_TIMEOUT_MS,
      ...(input ? { input } : { lane: this.#lane }),
    };
    return this.engine.exec(container, command, options).catch((error: unknown) => {
      if (error instanceof EngineError) throw new ObservationError(error.message, error.hint);
      if (error instanceof CommandLimitError)
        throw new ObservationError(`${location}: ${error.message}: ${command.join(' ').slice(0, 80)}`);
      throw error;
    });
  }

  /** Returns the engine's wall clock, in microseconds. */
  async nowUs(): Promise<number> {
    return (await this.runTimedInFabric(['true'])).startedAtUs;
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
    const { labRemoved } = this.#options;
    const exits = Promise.allSettled([...this.#spawned].map(({ exit }) => exit));
    await raceWithAbort(raceWithAbort(exits, this.clock.createTimeoutSignal(RELEASE_TIMEOUT_MS)), labRemoved).catch(
      () => undefined,
    );
  }

  /**
   * Waits until no command that modifies the lab is running, whichever process started it. The engine may still start a
   * command after its caller was killed. Returns false on timeout.
   */
  async waitForChangeCommands(timeoutMs: number): Promise<boolean> {
    const containers = [this.running.fabric, ...this.running.nodes.values()].map((c) => c.id);
    const poll = async () => {
      const commands = await Promise.all(containers.map((id) => this.engine.listCommands(id)));
      return commands.flat().some((command) => command.includes(CHANGE_MARKER)) ? undefined : true;
    };
    return (await this.clock.pollUntil(poll, { timeoutMs, intervalMs: 50, signal: this.signal })) ?? false;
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
