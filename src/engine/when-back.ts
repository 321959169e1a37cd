import { eventually } from '../eventually.ts';
import { Failure } from '../failure.ts';

const BACK_MS = 60_000;

/**
 * Retries `work` while the engine is unreachable, for operations that must survive an engine restart.
 * @throws Failure `no-engine` on timeout. Other errors are rethrown immediately.
 */
export async function whenBack(work: () => Promise<unknown>, within = BACK_MS): Promise<void> {
  let gone: unknown;
  const done = await eventually(
    () =>
      work().then(
        () => true,
        (error: unknown) => {
          if (!(error instanceof Failure) || error.reason !== 'no-engine') throw error;
          gone = error;
          return undefined;
        },
      ),
    { within, every: 500 },
  );
  if (!done) throw gone;
}
