/** Broadcasts values to all current listeners. Each listener has its own queue. */
export class EventChannel<T> {
  readonly #listeners = new Set<(value: T | undefined) => void>();
  #ended = false;

  constructor(onValue?: (value: T) => void) {
    if (onValue) this.#listeners.add((value) => (value === undefined ? undefined : onValue(value)));
  }

  readonly send = (value: T): void => {
    for (const listener of this.#listeners) listener(value);
  };

  /** Closes the channel. Values already queued are still delivered. */
  end(): void {
    this.#ended = true;
    for (const listener of this.#listeners) listener(undefined);
  }

  /** Iterates over values sent from now on, until the channel or the iterator is closed. */
  listen(): AsyncIterableIterator<T> {
    const queue: (T | undefined)[] = this.#ended ? [undefined] : [];
    let wake: () => void = () => undefined;
    const listener = (value: T | undefined) => {
      queue.push(value);
      wake();
    };
    this.#listeners.add(listener);
    const unsubscribe = () => this.#listeners.delete(listener);
    return (async function* iterate() {
      try {
        for (;;) {
          while (queue.length > 0) {
            const value = queue.shift();
            if (value === undefined) return;
            yield value;
          }
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        }
      } finally {
        unsubscribe();
      }
    })();
  }
}
