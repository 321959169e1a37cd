import { setTimeout as delay } from 'node:timers/promises';

export interface PollUntilOptions {
  readonly timeoutMs: number;
  readonly intervalMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Calls `poll` immediately and then at intervals until it returns something other than undefined. Returns that value,
 * or undefined on timeout. Throws when aborted.
 */
export async function pollUntil<T>(
  poll: () => T | undefined | Promise<T | undefined>,
  options: PollUntilOptions,
): Promise<T | undefined> {
  const deadlineMs = performance.now() + options.timeoutMs;
  for (;;) {
    options.signal?.throwIfAborted();
    const value = await poll();
    if (value !== undefined) return value;
    const remainingMs = deadlineMs - performance.now();
    if (remainingMs <= 0) return undefined;
    await delay(Math.min(options.intervalMs, remainingMs), undefined, options.signal ? { signal: options.signal } : {});
  }
}
