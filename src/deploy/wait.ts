import type { Clock } from '../core/util/clock.ts';

/**
 * Polls a condition on the clock of an engine or executor. Returns false on timeout.
 * @throws The reason of the executor's signal when it aborts.
 */
export async function waitFor(
  { clock, signal }: { readonly clock: Clock; readonly signal?: AbortSignal },
  condition: () => boolean | Promise<boolean>,
  timing: { readonly timeoutMs: number; readonly intervalMs: number },
): Promise<boolean> {
  return (await clock.pollUntil(async () => (await condition()) || undefined, { ...timing, signal })) ?? false;
}

/** Like `Promise.all`, but nothing is still running when it rejects. */
export async function waitForAll(promises: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(promises)) if (result.status === 'rejected') throw result.reason;
}
