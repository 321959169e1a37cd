import { hostname } from 'node:os';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import type { Engine, ExecStream } from '../engine/engine.ts';
import { EngineError } from '../engine/refusal.ts';
import { raceWithAbort } from '../engine/streams.ts';
import type { EventSink } from '../events.ts';
import { Failure } from '../failure.ts';
import { scriptCommand } from '../shell.ts';
import type { LabDeployment, UnfinishedNodes } from './lab-state.ts';
import { inspectDeployment } from './observe.ts';

/**
 * How long an unlocked lab may go without container changes before it counts as abandoned, depending on whether its
 * creator is alive. A creator in a container with this machine's hostname appears to have exited.
 */
const ABANDONED_AFTER_MS = { runs: Number.POSITIVE_INFINITY, ended: 3000, unknown: 20_000 };
const POLL_INTERVAL_MS = 100;

const FABRIC_EXITED = new Failure('fabric-ended', {});

/** Identifies this process to other processes by PID, host and time. */
export function describeCurrentProcess(): string {
  return `process ${process.pid} on ${hostname()}, since ${new Date().toISOString().replace(/\.\d+Z$/, 'Z')}`;
}

/**
 * Checks whether the process identified by `describeCurrentProcess` is alive. Returns `unknown` if it is on another
 * machine. A timeout alone cannot tell, because a busy engine can be very slow.
 */
export function getProcessLiveness(identity: string): keyof typeof ABANDONED_AFTER_MS {
  const [, pid, host] = /^process (\d+) on (\S+), since /.exec(identity) ?? [];
  if (pid === undefined || host !== hostname()) return 'unknown';
  try {
    process.kill(Number(pid), 0);
    return 'runs';
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM' ? 'runs' : 'ended';
  }
}

/**
 * The right to change a lab, which one process has at a time (images/node/lib/lock-lab.sh). It ends with this process,
 * however the process ends.
 */
export class LabLock {
  readonly #keeper: ExecStream;
  readonly #lines: AsyncIterator<string>;

  private constructor(lockProcess: ExecStream) {
    this.#keeper = lockProcess;
    lockProcess.stdin.on('error', () => undefined); // `nextMessage` reports that the fabric is gone
    this.#lines = createInterface({ input: lockProcess.stdout })[Symbol.asyncIterator]();
  }

  /** Requests the lock in a fabric. Read the outcome with `nextMessage`. */
  static async ask(engine: Engine, fabric: string, turn: 'first' | 'next'): Promise<LabLock> {
    return new LabLock(await engine.execStream(fabric, scriptCommand('lock-lab', describeCurrentProcess(), turn)));
  }

  /** Locks a lab whose fabric this process created. Throws if the fabric has exited. */
  static async first(engine: Engine, fabric: string): Promise<LabLock> {
    const lock = await LabLock.ask(engine, fabric, 'first');
    if ((await lock.next())?.word !== 'held') throw FABRIC_EXITED;
    return lock;
  }

  /** Returns the lock script's next message, or undefined if the script or the fabric has exited. */
  async next(signal?: AbortSignal): Promise<{ readonly word: string; readonly rest: string } | undefined> {
    const { done, value } = await raceWithAbort(this.#lines.next(), signal);
    if (done) return undefined;
    const [status = '', ...rest] = (value as string).split(' ');
    return { word: status, rest: rest.join(' ') };
  }

  /**
   * Records which nodes are being created or started. Unless `commit` follows, the next lock holder sees them as
   * unfinished.
   */
  async begin(nodes: readonly string[]): Promise<void> {
    this.#keeper.stdin.write(`begin ${nodes.join(' ')}\n`);
    await this.next();
  }

  /** Marks the work as finished and releases the lock. Throws if the fabric has exited in the meantime. */
  async done(): Promise<void> {
    this.#keeper.stdin.write('done\n');
    if ((await this.next())?.word !== 'finished') throw FABRIC_EXITED;
  }

  /** Releases the lock, leaving unfinished work on record. Does nothing after `commit`. */
  release(): void {
    this.#keeper.stdin.end();
    this.#keeper.stdout.resume();
  }
}

/** The state of a lab at the time the lock was acquired. */
export interface LockedLabState {
  readonly running: LabDeployment;
  readonly unfinished: UnfinishedNodes;
  /** Absent if there is no fabric to lock. The unique container name then decides which process creates it. */
  readonly hold?: LabLock;
}

export interface LabLockOptions {
  readonly emit: EventSink;
  readonly signal?: AbortSignal | undefined;
  /** How long to wait for other processes. */
  readonly within: number;
}

/**
 * Waits until no other process is starting or repairing the lab. If the holder dies, the kernel releases the lock. A
 * creator that died before taking the lock is detected when its containers stop changing.
 * @throws Failure naming the other process, on timeout.
 */
export async function acquireLabLock(engine: Engine, name: string, options: LabLockOptions): Promise<LockedLabState> {
  const { signal } = options;
  const deadlineMs = performance.now() + options.within;
  const reported = new Set<string>();
  const onWait = (holder: string) => {
    if (performance.now() >= deadlineMs) throw new Failure('being-brought-up', { lab: name, by: holder });
    const [identity = holder] = holder.split(', since '); // the fabric label and the lock carry different times for the same process
    if (!reported.has(identity)) options.emit({ type: 'note', text: `${name} is being started by ${holder}; waiting` });
    reported.add(identity);
  };
  let previousState = '';
  let changedAtMs = performance.now();
  for (;;) {
    signal?.throwIfAborted();
    const running = await inspectDeployment(engine, name);
    const { fabric } = running;
    if (!fabric || !running.lab || fabric.state === 'ended') return { running, unfinished: [] };
    const acquired = fabric.running
      ? await waitForLock(engine, running, fabric.id, { deadline: deadlineMs, wait: onWait, signal })
      : undefined;
    if (acquired) {
      const current = await inspectDeployment(engine, name);
      if (current.fabric?.id === fabric.id) return { ...acquired, running: current };
      acquired.hold.release();
      continue;
    }
    const state = running.containers.map((c) => `${c.id} ${c.state}`).join();
    if (state !== previousState) changedAtMs = performance.now();
    previousState = state;
    if (performance.now() - changedAtMs > ABANDONED_AFTER_MS[getProcessLiveness(running.by ?? '')])
      return { running, unfinished: 'all' };
    onWait(running.by ?? 'another process');
    await delay(POLL_INTERVAL_MS, undefined, signal ? { signal } : {});
  }
}

/** Returns the current lock holder or, if the lock is free, any unfinished work. Does not wait. */
export async function peekLabLock(
  engine: Engine,
  { fabric, by: createdBy = 'another process' }: LabDeployment,
): Promise<{ readonly by?: string; readonly unfinished?: UnfinishedNodes }> {
  if (!fabric?.running) return fabric?.state === 'created' ? { by: createdBy } : {};
  const request = await LabLock.ask(engine, fabric.id, 'next');
  try {
    const message = await request.next();
    if (message?.word === 'held') return { unfinished: parseUnfinishedNodes(message.rest) };
    return message ? { by: message.rest || createdBy } : {};
  } finally {
    request.release();
  }
}

function parseUnfinishedNodes(text: string): UnfinishedNodes {
  return text === '*' ? 'all' : text.split(' ').filter((n) => n !== '');
}

/** `deadlineMs` is a `performance.now()` time. `onWait` is called with the current lock holder. */
interface WaitOptions {
  readonly deadline: number;
  readonly wait: (by: string) => void;
  readonly signal: AbortSignal | undefined;
}

/**
 * Waits for the lock in a running fabric. Returns undefined if the creator has not taken the lock yet or the fabric has
 * exited.
 */
async function waitForLock(
  engine: Engine,
  { by: createdBy }: LabDeployment,
  fabric: string,
  { deadline: deadlineMs, wait: onWait, signal }: WaitOptions,
): Promise<{ readonly hold: LabLock; readonly unfinished: UnfinishedNodes } | undefined> {
  const request = await LabLock.ask(engine, fabric, 'next').catch((error: unknown) => {
    if (error instanceof EngineError) return undefined; // the fabric has just exited
    throw error;
  });
  if (!request) return undefined;
  const timeout = AbortSignal.timeout(Math.max(0, Math.round(deadlineMs - performance.now())));
  const combinedSignal = signal ? AbortSignal.any([timeout, signal]) : timeout;
  let holder = createdBy ?? 'another process';
  try {
    for (;;) {
      const message = await request.next(combinedSignal);
      if (message?.word === 'held') return { hold: request, unfinished: parseUnfinishedNodes(message.rest) };
      if (message?.word !== 'busy') {
        request.release();
        return undefined;
      }
      holder = message.rest || holder;
      onWait(holder);
    }
  } catch (error) {
    request.release();
    signal?.throwIfAborted();
    if (timeout.aborted) onWait(holder);
    throw error;
  }
}
