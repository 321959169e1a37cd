/**
 * Returns a teardown for a global setup whose error fails the run. vitest 4.1 only prints such an error, as "error during
 * close", and exits with 0.
 */
export function failRunOnError(teardown: () => void | Promise<void>): () => Promise<void> {
  return async () => {
    try {
      await teardown();
    } catch (error) {
      process.exitCode = 1;
      throw error;
    }
  };
}
