import { Notifier, realClock } from '../../core/util/clock.ts';
import type { ContainerEvent, Engine } from '../../runtime/engine/engine.ts';

const MAX_PAUSE_MS = 500;
/** A subscription that ends sooner has failed to start. */
const MIN_SUBSCRIPTION_MS = 1000;

/** Repeats a piece of work until a signal aborts. */
export class Loop {
  /** Resolves when the last run has ended. */
  readonly done: Promise<void>;
  readonly #wakeUps = new Notifier(realClock);
  #isDue = false;

  /**
   * @param work Returns the time until its next run, in milliseconds. It first runs after the calling code has finished.
   * @param minPauseMs The shortest time between two runs, however often `wake` is called.
   */
  constructor(work: () => Promise<number>, signal: AbortSignal, minPauseMs: number) {
    this.done = Promise.resolve().then(async () => {
      while (!signal.aborted) {
        this.#isDue = false;
        const startMs = performance.now();
        const intervalMs = await work();
        // Work at most half the time: a poll's own commands cause engine events, which trigger more polls.
        const pauseMs = Math.max(minPauseMs, Math.min(MAX_PAUSE_MS, performance.now() - startMs));
        await realClock
          .sleep(pauseMs, signal)
          .then(() => this.#wakeUps.waitUntil(() => this.#isDue, { timeoutMs: intervalMs - pauseMs, signal }))
          .catch(() => undefined); // aborted
      }
    });
  }

  /** Starts the next run early. */
  readonly wake = (): void => {
    this.#isDue = true;
    this.#wakeUps.notify();
  };
}

/**
 * Returns a function that subscribes to the events of the containers with a label, unless that subscription is active.
 * It returns whether it was. `onEvent` is called without an event when the engine disconnects.
 */
export function createSubscriber(
  engine: Engine,
  label: string,
  onEvent: (event?: ContainerEvent) => void,
  signal: AbortSignal,
): () => boolean {
  let isActive = false;
  const subscribe = async () => {
    isActive = true;
    const startMs = performance.now();
    await engine.watchEvents(label, onEvent, signal).catch(() => undefined); // the next poll reports the error
    isActive = false;
    if (performance.now() - startMs > MIN_SUBSCRIPTION_MS) onEvent();
  };
  return () => {
    if (isActive) return true;
    void subscribe();
    return false;
  };
}
