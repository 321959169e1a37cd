import { Clock } from '../../core/util/clock.ts';

interface Timer {
  readonly dueMs: number;
  readonly callback: () => void;
}

/** A clock that moves only when its owner sets it. */
export class VirtualClock extends Clock {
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
