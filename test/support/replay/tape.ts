/** Records the questions that lvslab asks of a running lab, and gives the same answers in a replay. */

import { Clock } from '../../../src/core/util/clock.ts';
import { groupBy } from '../../../src/core/util/lists.ts';

/** `endMs` is when the response arrived, counted from the start of the tape. */
interface Call {
  readonly request: string;
  readonly response: unknown;
  readonly endMs: number;
}

export type Tape = readonly Call[];

export class TapeRecorder {
  readonly tape: Call[] = [];
  readonly #clock: Clock;
  readonly #startMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startMs = clock.nowMs();
  }

  /** Returns the response, which must be JSON. A call that throws is not recorded. */
  async record<T>(request: string, pendingResponse: Promise<T>): Promise<T> {
    const response = await pendingResponse;
    this.tape.push({ request, response, endMs: Math.round(this.#clock.nowMs() - this.#startMs) });
    return response;
  }
}

export class TapePlayer {
  readonly #calls: Map<string, Call[]>;
  readonly #clock: Clock;
  readonly #startMs: number;

  constructor(tape: Tape, clock: Clock) {
    this.#calls = new Map(
      [...groupBy(tape, ({ request }) => request)].map(([request, calls]) => [request, [...calls]]),
    );
    this.#clock = clock;
    this.#startMs = clock.nowMs();
  }

  /**
   * Returns the next response to a request at the time at which it was recorded, so that waits end as they did.
   * @throws The result of `createError` if there is none left.
   */
  async play<T>(request: string, createError: (request: string) => Error): Promise<T> {
    const call = this.#calls.get(request)?.shift();
    if (!call) throw createError(request);
    await this.#clock.sleep(this.#startMs + call.endMs - this.#clock.nowMs());
    return call.response as T;
  }
}

interface Timer {
  readonly dueMs: number;
  readonly callback: () => void;
  readonly isBackground: boolean;
}

/** Jumps to its next timer whenever nothing else is left to do. */
export class ReplayClock extends Clock {
  readonly isVirtual = true;
  #nowMs = 0;
  #timers: Timer[] = [];

  nowMs(): number {
    return this.#nowMs;
  }

  setTimer(callback: () => void, delayMs: number, isBackground = false): () => void {
    const timer = { dueMs: this.#nowMs + Math.max(0, delayMs), callback, isBackground };
    this.#timers = [...this.#timers, timer].sort((a, b) => a.dueMs - b.dueMs);
    setImmediate(() => this.#fireNextTimer());
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
  }

  #fireNextTimer(): void {
    if (this.#timers.every(({ isBackground }) => isBackground)) return;
    const timer = this.#timers.shift() as Timer;
    this.#nowMs = timer.dueMs;
    timer.callback();
    setImmediate(() => this.#fireNextTimer());
  }
}
