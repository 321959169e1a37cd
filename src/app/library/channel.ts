import { EventEmitter, on } from 'node:events';

/** Broadcasts values to all current listeners. Each listener has its own queue. */
export class EventChannel<T> {
  readonly #emitter = new EventEmitter().setMaxListeners(0);
  #ended = false;

  constructor(onValue?: (value: T) => void) {
    if (onValue) this.#emitter.on('value', onValue);
  }

  readonly send = (value: T): void => {
    this.#emitter.emit('value', value);
  };

  /** Closes the channel. Values already queued are still delivered. */
  end(): void {
    this.#ended = true;
    this.#emitter.emit('end');
  }

  /** Iterates over values sent from now on, until the channel or the iterator is closed. */
  listen(): AsyncIterableIterator<T> {
    // Subscribe now: the body of a generator runs only when its first value is requested.
    const queue = this.#ended ? [] : on(this.#emitter, 'value', { close: ['end'] });
    return (async function* iterate() {
      for await (const [value] of queue) yield value as T;
    })();
  }
}
