// Decides how slowly a lab may be sampled while nothing happens in it. In virtual time, the samples are nearly all that a wait costs.

import type { Clock } from '../../core/util/clock.ts';
import { WATCH_MS } from '../prediction/transitions.ts';
import type { RecordingEntry } from '../recording/entries.ts';

/** The longest time between two samples of a service that works, and of a table. It still finds an outage of 150 ms. */
export const HEALTHY_INTERVAL_MS = 100;
/** The longest time between two requests to a service that is known to fail. */
const FAILING_INTERVAL_MS = 800;
/** Sampling slows down after this long without an event. The interval then doubles whenever that time has doubled. */
const QUIET_MS = 6000;
const UPDATE_INTERVAL_MS = 1000;

/** Calls `onChange` with the least time between two samples, which is 0 after an event and around a predicted deadline. */
export class Pace {
  readonly #clock: Clock;
  readonly #onChange: (intervalMs: number) => void;
  /** The log lines of this phase, without their numbers. */
  readonly #knownLogLines = new Set<string>();
  #limitsMs: readonly number[] = [];
  #deadlinesMs: number[] = [];
  #eventMs: number;
  #intervalMs = 0;
  #cancelUpdate = () => {};

  constructor(clock: Clock, onChange: (intervalMs: number) => void) {
    this.#clock = clock;
    this.#onChange = onChange;
    this.#eventMs = clock.nowMs();
  }

  /** Until this is called, the rate stays full. Call `stop` when the test ends. */
  start(): void {
    this.#update();
    this.#cancelUpdate = this.#clock.setTimer(() => this.start(), UPDATE_INTERVAL_MS, true);
  }

  stop(): void {
    this.#cancelUpdate();
  }

  /** @param limitsMs The limits of the phase's outages, which count from its change. */
  beginPhase(limitsMs: readonly number[]): void {
    this.#limitsMs = limitsMs;
    this.#deadlinesMs = [];
    this.#knownLogLines.clear();
    this.markEvent();
  }

  /** Adds the deadlines that are this far away. */
  expect(delaysMs: readonly number[]): void {
    const nowMs = this.#clock.nowMs();
    const pending = this.#deadlinesMs.filter((deadlineMs) => deadlineMs >= nowMs);
    this.#deadlinesMs = [...pending, ...delaysMs.filter((ms) => ms > 0).map((ms) => nowMs + ms)];
  }

  /** Returns to the full rate if an entry of the recording is news. A line that a program keeps logging is not. */
  observe(entry: RecordingEntry): void {
    if (entry.kind === 'fault') this.expect(this.#limitsMs);
    const isNews = entry.kind === 'log' ? this.#learnLogLine(entry) : ['fault', 'table', 'route'].includes(entry.kind);
    if (isNews) this.markEvent();
  }

  markEvent(): void {
    this.#eventMs = this.#clock.nowMs();
    this.#setInterval(0);
  }

  /** Returns whether the line is new. */
  #learnLogLine({ node, text }: RecordingEntry<'log'>): boolean {
    const { size } = this.#knownLogLines;
    return this.#knownLogLines.add(`${node} ${text.replaceAll(/\d+/g, '')}`).size > size;
  }

  #update(): void {
    const nowMs = this.#clock.nowMs();
    const isDeadlineNear = this.#deadlinesMs.some((ms) => ms >= nowMs && ms <= nowMs + WATCH_MS + UPDATE_INTERVAL_MS);
    if (isDeadlineNear) this.#eventMs = nowMs;
    const doublings = Math.floor(Math.log2((nowMs - this.#eventMs) / QUIET_MS));
    this.#setInterval(doublings < 0 ? 0 : Math.min(HEALTHY_INTERVAL_MS * 2 ** doublings, FAILING_INTERVAL_MS));
  }

  #setInterval(intervalMs: number): void {
    if (intervalMs === this.#intervalMs) return;
    this.#intervalMs = intervalMs;
    this.#onChange(intervalMs);
  }
}
