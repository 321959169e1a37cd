import { setTimeout as delay } from 'node:timers/promises';

/** A wait that can be cut short. */
export class WakeableTimer {
  #wakeController = new AbortController();

  /** Ends the current wait. If there is none, the next wait returns immediately. */
  wake(): void {
    this.#wakeController.abort();
  }

  /** Resolves after `durationMs`, on `wake`, or when `signal` is aborted. */
  async wait(durationMs: number, signal: AbortSignal): Promise<void> {
    const combined = AbortSignal.any([this.#wakeController.signal, signal]);
    await delay(durationMs, undefined, { signal: combined }).catch(() => undefined); // waking early is not an error
    this.#wakeController = new AbortController();
  }
}
