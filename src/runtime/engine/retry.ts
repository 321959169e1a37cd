import { Failure } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';

const ENGINE_RESTART_TIMEOUT_MS = 60_000;

/**
 * Retries `work` while the engine is unreachable, for operations that must survive an engine restart.
 * @throws Failure `no-engine` on timeout. Other errors are rethrown immediately.
 */
export async function retryWhileEngineDown(
  work: () => Promise<unknown>,
  timeoutMs = ENGINE_RESTART_TIMEOUT_MS,
): Promise<void> {
  let lastError: unknown;
  const done = await realClock.pollUntil(
    () =>
      work().then(
        () => true,
        (error: unknown) => {
          if (!(error instanceof Failure) || error.reason !== 'no-engine') throw error;
          lastError = error;
          return undefined;
        },
      ),
    { timeoutMs, intervalMs: 500 },
  );
  if (!done) throw lastError;
}
