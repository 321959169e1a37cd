import { hostname } from 'node:os';
import { createInterface } from 'node:readline';
import { environmentError } from '../core/errors/failure.ts';
import type { EventSink } from '../core/events.ts';
import { raceWithAbort } from '../core/util/abort.ts';
import { scriptCommand } from '../core/util/shell.ts';
import type { Engine, ExecStream } from '../runtime/engine/engine.ts';
import { EngineError } from '../runtime/engine/engine-error.ts';
import type { LabDeployment, RunningLab, UnfinishedNodes } from './lab-state.ts';
import { inspectDeployment } from './observe.ts';

/**
 * How long an unlocked lab may go without container changes before it counts as abandoned, depending on whether its
 * creator is alive. A creator in a container with this machine's hostname appears to have exited.
 */
const ABANDONED_AFTER_MS = { running: Number.POSITIVE_INFINITY, exited: 3000, unknown: 20_000 };
const POLL_INTERVAL_MS = 100;

const FABRIC_EXITED = environmentError(
  'fabric-exited',
  "the lab's fabric container exited",
  '`lab inspect` shows what is left of the lab',
);

/** Identifies this process to other processes by PID, host and time. */
export function describeCurrentProcess(): string {
  return `process ${process.pid} on ${hostname()}, since ${new Date().toISOString().replace(/\.\d+Z$/, 'Z')}`;
}

/** Returns the PID in a text of `describeCurrentProcess`, or undefined if the process is on another machine. */
export function findLocalPid(identity: string): number | undefined {
  const [, pid, host] = /^process (\d+) on (\S+), since /.exec(identity) ?? [];
  return host === hostname() ? Number(pid) : undefined;
}

/** No other process can reach a lab in virtual time, and the length of a PID would change the timing of its guest. */
function describeLockHolder(engine: Engine): string {
  return engine.clock.isVirtual ? 'this test' : describeCurrentProcess();
}

/**
 * Checks whether the process identified by `describeCurrentProcess` is alive. Returns `unknown` if it is on another
 * machine. A timeout alone cannot tell, because a busy engine can be very slow.
 */
export function getProcessLiveness(identity: string): keyof typeof ABANDONED_AFTER_MS {
  const pid = findLocalPid(identity);
  if (pid === undefined) return 'unknown';
  try {
    process.kill(pid, 0);
    return 'running';
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM' ? 'running' : 'exited';
  }
}

/** An exclusive lock for modifying a lab (images/node/lib/lock-lab.sh). Released when this process exits. */
export class LabLock {
  readonly #lockProcess: ExecStream;
  readonly #lines: AsyncIterator<string>;

  private constructor(lockProcess: ExecStream) {
    this.#lockProcess = lockProcess;
    lockProcess.stdin.on('error', () => undefined); // `nextMessage` reports that the fabric is gone
    this.#lines = createInterface({ input: lockProcess.stdout })[Symbol.asyncIterator]();
  }

  /** Requests the lock in a fabric. Read the outcome with `nextMessage`. */
  static async request(engine: Engine, fabric: string, turn: 'first' | 'next'): Promise<LabLock> {
    return new LabLock(await engine.execStream(fabric, scriptCommand('lock-lab', describeLockHolder(engine), turn)));
  }

  /** Locks a lab whose fabric this process created. Throws if the fabric has exited. */
  static async acquireAsCreator(engine: Engine, fabric: string): Promise<LabLock> {
    const lock = await LabLock.request(engine, fabric, 'first');
    if ((await lock.nextMessage())?.status !== 'held') throw FABRIC_EXITED;
    return lock;
  }

  /** Returns the lock script's next message, or undefined if the script or the fabric has exited. */
  async nextMessage(signal?: AbortSignal): Promise<{ readonly status: string; readonly detail: string } | undefined> {
    const { done, value } = await raceWithAbort(this.#lines.next(), signal);
    if (done) return undefined;
    const [status = '', ...rest] = (value as string).split(' ');
    return { status, detail: rest.join(' ') };
  }

  /**
   * Records which nodes are being created or started. Unless `commit` follows, the next lock holder sees them as
   * unfinished.
   */
  async begin(nodes: readonly string[]): Promise<void> {
    this.#lockProcess.stdin.write(`begin ${nodes.join(' ')}\n`);
    await this.nextMessage();
  }

  /** Marks the work as finished and releases the lock. Throws if the fabric has exited in the meantime. */
  async commit(): Promise<void> {
    this.#lockProcess.stdin.write('done\n');
    if ((await this.nextMessage())?.status !== 'finished') throw FABRIC_EXITED;
  }

  /** Releases the lock, leaving unfinished work on record. Does nothing after `commit`. */
  release(): void {
    this.#lockProcess.stdin.end();
    this.#lockProcess.stdout.resume();
  }
}

/** The state of a lab at the time the lock was acquired. */
export interface LockedLabState {
  readonly running: LabDeployment;
  readonly unfinished: UnfinishedNodes;
  /** Absent if there is no fabric to lock. The unique container name then decides which process creates it. */
  readonly lock?: LabLock;
}

export interface LabLockOptions {
  readonly emit: EventSink;
  readonly signal?: AbortSignal | undefined;
  /** How long to wait for other processes. */
  readonly timeoutMs: number;
}

/**
 * Waits until no other process is starting or repairing the lab. If the holder dies, the kernel releases the lock. A
 * creator that died before taking the lock is detected when its containers stop changing.
 * @throws Failure naming the other process, on timeout.
 */
export async function acquireLabLock(engine: Engine, name: string, options: LabLockOptions): Promise<LockedLabState> {
  const { signal } = options;
  const { clock } = engine;
  const deadlineMs = clock.nowMs() + options.timeoutMs;
  const reported = new Set<string>();
  const onWait = (holder: string) => {
    if (clock.nowMs() >= deadlineMs)
      throw environmentError(
        'lab-starting',
        `lab "${name}" is being started by ${holder}`,
        `wait for it, or stop it with \`lab down ${name}\``,
      );
    const [identity = holder] = holder.split(', since '); // the fabric label and the lock carry different times for the same process
    if (!reported.has(identity)) options.emit({ type: 'note', text: `${name} is being started by ${holder}; waiting` });
    reported.add(identity);
  };
  let previousState = '';
  let changedAtMs = clock.nowMs();
  for (;;) {
    signal?.throwIfAborted();
    const running = await inspectDeployment(engine, name);
    const { fabric } = running;
    if (!fabric || !running.lab || fabric.state === 'exited') return { running, unfinished: [] };
    const acquired = fabric.running && (await waitForLock(engine, running, fabric.id, { deadlineMs, onWait, signal }));
    if (acquired) {
      const current = await inspectDeployment(engine, name);
      if (current.fabric?.id === fabric.id) return { ...acquired, running: current };
      acquired.lock.release();
      continue;
    }
    const state = running.containers.map((c) => `${c.id} ${c.state}`).join();
    if (state !== previousState) changedAtMs = clock.nowMs();
    previousState = state;
    if (clock.nowMs() - changedAtMs > ABANDONED_AFTER_MS[getProcessLiveness(running.createdBy ?? '')])
      return { running, unfinished: 'all' };
    onWait(running.createdBy ?? 'another process');
    await clock.sleep(POLL_INTERVAL_MS, signal);
  }
}

/** Returns the current lock holder or, if the lock is free, any unfinished work. Does not wait. */
export async function peekLabLock(
  engine: Engine,
  { fabric, createdBy = 'another process' }: LabDeployment,
): Promise<{ readonly holder?: string; readonly unfinished?: UnfinishedNodes }> {
  if (!fabric?.running) return fabric?.state === 'created' ? { holder: createdBy } : {};
  const request = await LabLock.request(engine, fabric.id, 'next');
  try {
    const message = await request.nextMessage();
    if (message?.status === 'held') return { unfinished: parseUnfinishedNodes(message.detail) };
    return message ? { holder: message.detail || createdBy } : {};
  } finally {
    request.release();
  }
}

function parseUnfinishedNodes(text: string): UnfinishedNodes {
  return text === '*' ? 'all' : text.split(' ').filter((n) => n !== '');
}

/** `deadlineMs` is a time of the engine's clock. `onWait` is called with the current lock holder. */
interface WaitOptions {
  readonly deadlineMs: number;
  readonly onWait: (holder: string) => void;
  readonly signal: AbortSignal | undefined;
}

/**
 * Waits for the lock in a running fabric. Returns undefined if the creator has not taken the lock yet or the fabric has
 * exited.
 */
async function waitForLock(engine: Engine, { createdBy }: LabDeployment, fabric: string, options: WaitOptions) {
  const { deadlineMs, onWait, signal } = options;
  const request = await LabLock.request(engine, fabric, 'next').catch((error: unknown) => {
    if (error instanceof EngineError) return undefined; // the fabric has just exited
    throw error;
  });
  if (!request) return undefined;
  const timeout = engine.clock.createTimeoutSignal(Math.max(0, Math.round(deadlineMs - engine.clock.nowMs())));
  const combinedSignal = signal ? AbortSignal.any([timeout, signal]) : timeout;
  let holder = createdBy ?? 'another process';
  try {
    for (;;) {
      const message = await request.nextMessage(combinedSignal);
      if (message?.status === 'held') return { lock: request, unfinished: parseUnfinishedNodes(message.detail) };
      if (message?.status !== 'busy') {
        request.release();
        return undefined;
      }
      holder = message.detail || holder;
      onWait(holder);
    }
  } catch (error) {
    request.release();
    signal?.throwIfAborted();
    if (timeout.aborted) onWait(holder);
    throw error;
  }
}

/** The lock and its holder's identity. They live in the fabric container, which holds the lab's network segments. */
const LOCK_FILE = '/lab/testing';
const HOLDER_FILE = '/lab/tester';
/** Time for an earlier test in this process to release the lock. */
const RELEASE_WAIT_SECONDS = '2';

/** Returns the process that holds the lock once it is acquired, or undefined on timeout or if the container exits. */
async function tryLock(engine: Engine, fabric: string, timeoutArgs: readonly string[], signal: AbortSignal) {
  const lockProcess = await engine.execStream(fabric, ['flock', ...timeoutArgs, LOCK_FILE, 'tee', HOLDER_FILE]);
  lockProcess.stdin.on('error', () => undefined); // the container has exited, which also ends stdout
  lockProcess.stdin.write(`${describeLockHolder(engine)}\n`);
  const lines = createInterface({ input: lockProcess.stdout })[Symbol.asyncIterator]();
  try {
    return (await raceWithAbort(lines.next(), signal)).done ? undefined : lockProcess;
  } catch (error) {
    lockProcess.stdin.end();
    throw error;
  }
}

/**
 * Waits until no other process is testing or measuring the lab, since its faults would cause false failures. Returns a
 * function that releases the lock, or undefined if the lab was taken down. Exiting also releases the lock.
 */
export async function acquireTestLock(
  engine: Engine,
  { name, fabric }: Pick<RunningLab, 'name' | 'fabric'>,
  emit: EventSink,
  signal: AbortSignal,
): Promise<(() => void) | undefined> {
  try {
    let lockProcess = await tryLock(engine, fabric.id, ['-w', RELEASE_WAIT_SECONDS], signal);
    if (!lockProcess) {
      const { stdout } = await engine.exec(fabric.id, ['cat', HOLDER_FILE]);
      emit({ type: 'note', text: `${name} is being tested by ${stdout.trim()}; waiting` });
      lockProcess = await tryLock(engine, fabric.id, [], signal);
    }
    return lockProcess && (() => void lockProcess.stdin.end());
  } catch (error) {
    if (error instanceof EngineError) return undefined;
    throw error;
  }
}
