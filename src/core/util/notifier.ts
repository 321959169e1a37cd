interface WaitOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Waits for conditions without polling. The owner of the state calls `notify` whenever it may have changed. */
export class Notifier {
  readonly #listeners = new Set<() => void>();

  /** Has every waiting condition evaluated again, once the current synchronous code has finished. */
  readonly notify = (): void => {
    for (const listener of this.#listeners) listener();
  };

  /** Waits until a condition is true. Returns false on timeout. Throws when aborted. */
  async waitUntil(condition: () => boolean, { timeoutMs, signal }: WaitOptions): Promise<boolean> {
    let resume = () => {};
    let hasTimedOut = false;
    const listener = () => resume();
    const timer = setTimeout(() => {
      hasTimedOut = true;
      resume();
    }, timeoutMs);
    this.#listeners.add(listener);
    signal?.addEventListener('abort', listener);
    try {
      for (;;) {
        signal?.throwIfAborted();
        if (condition()) return true;
        if (hasTimedOut) return false;
        await new Promise<void>((resolve) => {
          resume = resolve;
        });
      }
    } finally {
      clearTimeout(timer);
      this.#listeners.delete(listener);
      signal?.removeEventListener('abort', listener);
    }
  }
}
