import { Failure } from './failure.ts';

/** An observation or action in the lab failed. A check that depends on it is inconclusive. */
export class ObservationError extends Failure<'observation-failed'> {
  constructor(message: string, hint?: string) {
    super('observation-failed', { message, hint });
  }
}
