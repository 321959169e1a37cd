import { Failure } from './failure.ts';

/** An observation or action in the lab failed. A check that depends on it is inconclusive. */
export class ObservationError extends Failure {
  constructor(message: string, hint?: string) {
    super('environment', 'observation-failed', message, hint);
  }
}

/** A handler for `catch` that resolves to undefined after an ObservationError, and throws any other error again. */
export function ignoreObservationError(error: unknown): undefined {
  if (!(error instanceof ObservationError)) throw error;
}

/** Returns what `read` lists, or nothing after an ObservationError. */
export function listIfObserved<T>(read: () => readonly T[]): readonly T[] {
  try {
    return read();
  } catch (error) {
    return ignoreObservationError(error) ?? [];
  }
}
