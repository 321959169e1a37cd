import { hostname } from 'node:os';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import type { Engine, ExecStream } from '../engine/engine.ts';
import { EngineError } from '../engine/refusal.ts';
import { unlessAborted } from '../engine/streams.ts';
import type { EventSink } from '../events.ts';
import { Failure } from '../failure.ts';
import { script } from '../shell.ts';
import type { LabDeployment, UnfinishedNodes } from './lab-state.ts';
import { observe } from './observe.ts';

/**
 * How long an unlocked lab may go without container changes before it counts as abandoned, depending on whether its
 * creator is alive. A creator in a container with this machine's hostname appears to have exited.
 */
const LEFT_MS = { runs: Number.POSITIVE_INFINITY, ended: 3000, unknown: 20_000 };
const LOOK_MS = 100;

const LOST = new Failure('fabric-ended', {});

/** Identifies this process to other processes by PID, host and time. */
export function whoWeAre(): string {
  return `process ${process.pid} on ${hostname()}, since ${new Date().toISOString().replace(/\.\d+Z$/, 'Z')}`;
}

/**
 * Checks whether the process identified by `describeCurrentProcess` is alive. Returns `unknown` if it is on another
 * machine. A timeout alone cannot tell, because a busy engine can be very slow.
 */
export function fateOf(who: string): keyof typeof LEFT_MS {
  const [, pid, host] = /^process (\d+) on (\S+), since /.exec(who) ?? [];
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

  private constructor(keeper: ExecStream) {
    this.#keeper = keeper;
    keeper.stdin.on('error', () => undefined); // `nextMessage` reports that the fabric is gone
    this.#lines = createInterface({ input: keeper.stdout })[Symbol.asyncIterator]();
  }

  /** Requests the lock in a fabric. Read the outcome with `nextMessage`. */
  static async ask(engine: Engine, fabric: string, turn: 'first' | 'next'): Promise<LabLock> {
    return new LabLock(await engine.execStream(fabric, script('lock-lab', whoWeAre(), turn)));
  }

  /** Locks a lab whose fabric this process created. Throws if the fabric has exited. */
  static async first(engine: Engine, fabric: string): Promise<LabLock> {
    const hold = await LabLock.ask(engine, fabric, 'first');
    if ((await hold.next())?.word !== 'held') throw LOST;
    return hold;
  }

  /** Returns the lock script's next message, or undefined if the script or the fabric has exited. */
  async next(signal?: AbortSignal): Promise<{ readonly word: string; readonly rest: string } | undefined> {
    const { done, value } = await unlessAborted(this.#lines.next(), signal);
    if (done) return undefined;
    const [word = '', ...rest] = (value as string).split(' ');
    return { word, rest: rest.join(' ') };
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
    if ((await this.next())?.word !== 'finished') throw LOST;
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
export async function takeTurn(engine: Engine, name: string, options: LabLockOptions): Promise<LockedLabState> {
  const { signal } = options;
  const deadline = performance.now() + options.within;
  const reported = new Set<string>();
  const wait = (by: string) => {
    if (performance.now() >= deadline) throw new Failure('being-brought-up', { lab: name, by });
    const [who = by] = by.split(', since '); // the fabric label and the lock carry different times for the same process
    if (!reported.has(who)) options.emit({ type: 'note', text: `${name} is being started by ${by}; waiting` });
    reported.add(who);
  };
  let seen = '';
  let changed = performance.now();
  for (;;) {
    signal?.throwIfAborted();
    const running = await observe(engine, name);
    const { fabric } = running;
    if (!fabric || !running.lab || fabric.state === 'ended') return { running, unfinished: [] };
    const answer = fabric.running ? await hold(engine, running, fabric.id, { deadline, wait, signal }) : undefined;
    if (answer) {
      const now = await observe(engine, name);
      if (now.fabric?.id === fabric.id) return { ...answer, running: now };
      answer.hold.release();
      continue;
    }
    const state = running.containers.map((c) => `${c.id} ${c.state}`).join();
    if (state !== seen) changed = performance.now();
    seen = state;
    if (performance.now() - changed > LEFT_MS[fateOf(running.by ?? '')]) return { running, unfinished: 'all' };
    wait(running.by ?? 'another process');
    await delay(LOOK_MS, undefined, signal ? { signal } : {});
  }
}

/** Returns the current lock holder or, if the lock is free, any unfinished work. Does not wait. */
export async function peek(
  engine: Engine,
  { fabric, by = 'another process' }: LabDeployment,
): Promise<{ readonly by?: string; readonly unfinished?: UnfinishedNodes }> {
  if (!fabric?.running) return fabric?.state === 'created' ? { by } : {};
  const asked = await LabLock.ask(engine, fabric.id, 'next');
  try {
    const said = await asked.next();
    if (said?.word === 'held') return { unfinished: unfinishedOf(said.rest) };
    return said ? { by: said.rest || by } : {};
  } finally {
    asked.release();
  }
}

function unfinishedOf(text: string): UnfinishedNodes {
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
async function hold(
  engine: Engine,
  { by }: LabDeployment,
  fabric: string,
  { deadline, wait, signal }: WaitOptions,
): Promise<{ readonly hold: LabLock; readonly unfinished: UnfinishedNodes } | undefined> {
  const asked = await LabLock.ask(engine, fabric, 'next').catch((error: unknown) => {
    if (error instanceof EngineError) return undefined; // the fabric has just exited
    throw error;
  });
  if (!asked) return undefined;
  const late = AbortSignal.timeout(Math.max(0, Math.round(deadline - performance.now())));
  const until = signal ? AbortSignal.any([late, signal]) : late;
  let holder = by ?? 'another process';
  try {
    for (;;) {
      const said = await asked.next(until);
      if (said?.word === 'held') return { hold: asked, unfinished: unfinishedOf(said.rest) };
      if (said?.word !== 'busy') {
        asked.release();
        return undefined;
      }
      holder = said.rest || holder;
      wait(holder);
    }
  } catch (error) {
    asked.release();
    signal?.throwIfAborted();
    if (late.aborted) wait(holder);
    throw error;
  }
}
