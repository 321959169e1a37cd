import { addAbortListener } from 'node:events';
import { PassThrough, Writable } from 'node:stream';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { Failure } from '../../core/errors/failure.ts';
import type { GuestCounts } from '../../core/events.ts';
import { raceWithAbort } from '../../core/util/abort.ts';
import { Clock, realClock } from '../../core/util/clock.ts';
import type { ExecStream } from '../engine/engine.ts';

interface Timer {
  readonly dueMs: number;
  readonly callback: () => void;
}

/** A clock that moves only when its owner sets it. */
class VirtualClock extends Clock {
  readonly isVirtual = true;
  #nowMs = 0;
  /** In the order in which they are due. */
  #timers: Timer[] = [];
  #isUnowned = false;

  nowMs(): number {
    return this.#nowMs;
  }

  setTimer(callback: () => void, delayMs: number): () => void {
    // As in Node, a timer takes at least 1 ms. A loop around it would otherwise stop the clock.
    const timer = { dueMs: this.#nowMs + Math.max(1, delayMs), callback };
    this.#timers.splice(this.#timers.findLastIndex(({ dueMs }) => dueMs <= timer.dueMs) + 1, 0, timer);
    if (this.#isUnowned) this.skipAhead();
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
  }

  /** When the next timer is due, or Infinity. */
  get nextDueMs(): number {
    return this.#timers[0]?.dueMs ?? Infinity;
  }

  setTime(nowMs: number): void {
    this.#nowMs = nowMs;
  }

  /** From now on, jumps to each timer by itself. */
  skipAhead(): void {
    this.#isUnowned = true;
    setImmediate(() => {
      if (!this.#timers[0]) return;
      this.setTime(Math.max(this.#nowMs, this.nextDueMs));
      this.runDueTimer();
      this.skipAhead();
    });
  }

  /** Runs the first timer that is due, and returns whether there was one. */
  runDueTimer(): boolean {
    const isDue = this.nextDueMs <= this.#nowMs;
    if (isDue) this.#timers.shift()?.callback();
    return isDue;
  }
}

/** The types of frames. See images/node/src/virtual/guest-engine.c. */
type RequestType = 'S' | 'X' | 'C' | 'I' | 'K' | 'F' | 'R';

interface Frame {
  readonly timeUs: number;
  readonly type: string;
  readonly job: number;
  readonly argument: number;
  readonly data: Buffer;
}

/** A container's first process, or a command. */
export interface Job extends ExecStream {
  readonly id: number;
}

/** A program has asked for something that the guest's kernel lacks. See images/node/src/features/features.h. */
export interface MissingFeature {
  /** The job of the program's container, or 0. */
  readonly container: number;
  /** Empty if it is unknown. */
  readonly program: string;
  readonly feature: string;
}

/** The guest cannot run a lab that may well work in real time. */
export class GuestFailure extends Failure {
  constructor(reason: string, message: string, hint = 'use `--clock real`') {
    super('environment', reason, message, hint);
  }
}

const HEADER_BYTES = 24;
/** The longest turn. It is what the wall-clock limit applies to. */
const MAX_TURN_MS = 1000;
/** How much real time an interrupted guest has to deliver its last packets and logs. */
const ABORT_GRACE_MS = 1000;
const MAX_CONSOLE_CHARS = 65_536;
const EXIT_KILLED = 137;

function encodeFrame({ timeUs, type, job, argument, data }: Frame): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeBigInt64LE(BigInt(timeUs));
  for (const [i, value] of [type.charCodeAt(0), job, argument, data.length].entries())
    header.writeUInt32LE(value, 8 + 4 * i);
  return Buffer.concat([header, data]);
}

/** Yields the frames of each turn. The last one has the time at which it ended. */
async function* readTurns(stream: AsyncIterable<Buffer>): AsyncGenerator<readonly Frame[]> {
  const getFrameBytes = (start: Buffer) => HEADER_BYTES + (start.length < HEADER_BYTES ? 0 : start.readUInt32LE(20));
  const frames: Frame[] = [];
  let chunks: Buffer[] = [];
  let missingBytes = HEADER_BYTES;
  for await (const chunk of stream) {
    chunks.push(chunk);
    missingBytes -= chunk.length;
    // A frame of a capture can span hundreds of chunks, so they are joined only once.
    if (missingBytes > 0) continue;
    let pending = chunks.length > 1 ? Buffer.concat(chunks) : chunk;
    while (pending.length >= getFrameBytes(pending)) {
      const data = pending.subarray(HEADER_BYTES, getFrameBytes(pending));
      const type = String.fromCharCode(pending.readUInt32LE(8));
      const timeUs = Number(pending.readBigInt64LE());
      frames.push({ timeUs, type, job: pending.readUInt32LE(12), argument: pending.readUInt32LE(16), data });
      pending = pending.subarray(HEADER_BYTES + data.length);
      if (type === 'T') yield frames.splice(0);
    }
    chunks = pending.length > 0 ? [pending] : [];
    missingBytes = getFrameBytes(pending) - pending.length;
  }
}

/**
 * A guest kernel with virtual time, which runs in lock step with this process: only when no code is left to run here, and
 * only until the next timer of its clock or until a job has something to report.
 */
export class Guest {
  readonly clock = new VirtualClock();
  /** The guest's wall clock at the event that is being handled. */
  eventTimeUs = 0;
  /** What the kernel has printed last. */
  console = '';
  counts: GuestCounts = { systemCalls: 0, pageFaults: 0, turns: 0 };
  onMissingFeature = (_: MissingFeature): void => undefined;
  readonly #link: ExecStream;
  readonly #requests: Buffer[] = [];
  readonly #jobs = new Map<number, (frame: Pick<Frame, 'type' | 'argument' | 'data'>) => void>();
  readonly #holds = new Set<Promise<unknown>>();
  readonly #ended = new AbortController();
  #lastJob = 0;

  /** @param timeoutMs How much real time the boot, or a second of virtual time, may take. */
  constructor(link: ExecStream, timeoutMs: number) {
    this.#link = link;
    link.stdin.on('error', () => undefined); // its output ends too
    link.stderr.on('data', (chunk: Buffer) => {
      this.console = `${this.console}${chunk}`.slice(-MAX_CONSOLE_CHARS);
    });
    this.#takeTurns(timeoutMs).catch((error: unknown) => this.end(error));
  }

  /** Aborted with a GuestFailure if the guest exits or stops making progress. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Stops the clock until real input or output is done. */
  hold<T>(work: Promise<T>): Promise<T> {
    const held: Promise<unknown> = work.catch(() => undefined).then(() => this.#holds.delete(held));
    this.#holds.add(held);
    return work;
  }

  send(type: RequestType, job: number, argument = 0, data: Buffer = Buffer.alloc(0), timeUs = 0): void {
    if (['I', 'K', 'F'].includes(type) && !this.#jobs.has(job)) return;
    this.#requests.push(encodeFrame({ timeUs, type, job, argument, data }));
  }

  /** Starts a container, or a command or capture in the container that has this job. */
  startJob(type: 'S' | 'X' | 'C', words: readonly string[], container?: Job): Job {
    this.ended.throwIfAborted();
    const id = ++this.#lastJob;
    const [stdout, stderr] = [new PassThrough(), new PassThrough()];
    const stdin = new Writable({
      write: (chunk: Buffer, _, done) => {
        if (chunk.length > 0) this.send('I', id, 0, chunk);
        done();
      },
      final: (done) => {
        this.send('I', id);
        done();
      },
    });
    const exit = new Promise<number>((resolve) => {
      this.#jobs.set(id, ({ type, argument, data }) => {
        if (type !== 'Q') return void (type === 'O' ? stdout : stderr).write(data);
        this.#jobs.delete(id);
        stdout.end();
        stderr.end();
        resolve(argument);
      });
    });
    this.send(type, id, container?.id, Buffer.from(words.map((word) => `${word}\0`).join('')));
    return { id, stdin, stdout, stderr, exit, resize: () => Promise.resolve() };
  }

  close(): void {
    this.end(createExitFailure(''));
  }

  /** Ends the guest with the signal's reason if it still runs a second after the abort. One turn of a large lab takes longer. */
  endAfterAbort(signal: AbortSignal): void {
    const interruption = addAbortListener(signal, () => {
      const cancel = realClock.setTimer(() => this.end(signal.reason), ABORT_GRACE_MS);
      addAbortListener(this.ended, cancel);
    });
    addAbortListener(this.ended, () => interruption[Symbol.dispose]());
  }

  async #takeTurns(timeoutMs: number): Promise<void> {
    const turns = readTurns(this.#link.stdout);
    let originUs: number | undefined;
    while (!this.ended.aborted) {
      const cancelLimit = realClock.setTimer(() => this.end(createStallFailure(this.console, timeoutMs)), timeoutMs);
      const { done, value: frames } = await raceWithAbort(turns.next(), this.ended).finally(cancelLimit);
      if (done) throw createExitFailure(this.console);
      for (const frame of frames) this.#handleFrame(frame);
      if (this.ended.aborted) return;
      originUs ??= this.eventTimeUs;
      this.clock.setTime((this.eventTimeUs - originUs) / 1000);
      await this.#runUntilIdle();
      const untilMs = Math.min(this.clock.nextDueMs, this.clock.nowMs() + MAX_TURN_MS);
      this.send('R', 0, 0, undefined, originUs + Math.ceil(1000 * untilMs) + 1);
      const message = Buffer.concat([Buffer.alloc(4), ...this.#requests.splice(0)]);
      message.writeUInt32LE(message.length - 4);
      this.#link.stdin.write(message);
    }
  }

  #handleFrame(frame: Frame): void {
    const { type, job, data } = frame;
    this.eventTimeUs = frame.timeUs;
    if (type === 'T') {
      const [systemCalls, pageFaults] = [Number(data.readBigUInt64LE(0)), Number(data.readBigUInt64LE(8))];
      this.counts = { systemCalls, pageFaults, turns: this.counts.turns + 1 };
    } else if (type === 'M') {
      const [program = '', feature = ''] = data.toString().split('\n');
      this.onMissingFeature({ container: job, program, feature });
    } else this.#jobs.get(job)?.(frame);
  }

  async #runUntilIdle(): Promise<void> {
    for (;;) {
      await yieldToEventLoop();
      if (this.#holds.size > 0) await Promise.all(this.#holds);
      else if (!this.clock.runDueTimer()) return;
    }
  }

  /** Ends all jobs. Time then passes without the guest, so that no wait lasts forever. */
  end(reason: unknown): void {
    if (this.ended.aborted) return;
    this.#ended.abort(reason);
    this.#link.stdin.end();
    for (const handle of this.#jobs.values()) handle({ type: 'Q', argument: EXIT_KILLED, data: Buffer.alloc(0) });
    this.clock.skipAhead();
  }
}

function createStallFailure(consoleText: string, timeoutMs: number): Failure {
  return new GuestFailure(
    'guest-stalled',
    `the guest with virtual time did not advance by a second in ${timeoutMs / 1000} s of real time${formatConsole(consoleText)}`,
    'a program that never sleeps stops the virtual clock; see the logs in the report, or use `--clock real`',
  );
}

function createExitFailure(consoleText: string): Failure {
  return new GuestFailure('guest-exited', `the guest with virtual time has exited${formatConsole(consoleText)}`);
}

/** Returns the last lines of the guest's console, up to a kernel panic, each on an indented line. */
function formatConsole(text: string): string {
  return text
    .replace(/(Kernel panic[^\r\n]*).*/s, '$1')
    .trim()
    .split(/\r?\n/)
    .slice(-10)
    .map((line) => line && `\n    ${line}`)
    .join('');
}
