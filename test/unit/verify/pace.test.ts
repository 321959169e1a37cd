import { expect, it } from 'vitest';
import { Clock } from '../../../src/core/util/clock.ts';
import { Pace } from '../../../src/verify/collect/pace.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';

/** Runs the one timer that a Pace has. */
class SteppedClock extends Clock {
  readonly isVirtual = true;
  #nowMs = 0;
  #timer = { dueMs: 0, callback: () => {} };

  nowMs(): number {
    return this.#nowMs;
  }

  setTimer(callback: () => void, delayMs: number): () => void {
    this.#timer = { dueMs: this.#nowMs + delayMs, callback };
    return () => {};
  }

  runUntil(timeMs: number): void {
    while (this.#timer.dueMs <= timeMs) {
      this.#nowMs = this.#timer.dueMs;
      this.#timer.callback();
    }
  }
}

/** Starts a phase, and returns a function that gives the interval at a later second. */
function startPhase(limitsMs: readonly number[]) {
  const clock = new SteppedClock();
  let intervalMs = 0;
  const pace = new Pace(clock, (ms) => {
    intervalMs = ms;
  });
  pace.start();
  pace.beginPhase(limitsMs);
  pace.observe({ kind: 'fault', timeUs: 0, spec: 'kill:lb1', text: '', healed: false });
  const getIntervalAt = (seconds: number) => {
    clock.runUntil(1000 * seconds);
    return intervalMs;
  };
  return { pace, getIntervalAt };
}

it('slows down while nothing happens, and returns to the full rate around a deadline', () => {
  const { getIntervalAt } = startPhase([180_000]);
  expect([5, 6, 12, 24, 48, 175, 177, 185, 190].map(getIntervalAt)).toEqual([0, 100, 200, 400, 800, 800, 0, 0, 100]);
});

it('returns to the full rate at a new log line, but not at one that only has other numbers', () => {
  const { pace, getIntervalAt } = startPhase([]);
  const toLine = (text: string): RecordingEntry => ({ kind: 'log', timeUs: 0, node: 'lb1', text });
  pace.observe(toLine('request 1'));
  getIntervalAt(30);
  pace.observe(toLine('request 2'));
  expect(getIntervalAt(30)).toBe(400);
  pace.observe(toLine('Entering MASTER STATE'));
  expect(getIntervalAt(30)).toBe(0);
});
