/** The ways a command can fail. Each has an exit code in EXIT_CODES. */
export type Ending = 'failed' | 'usage' | 'environment' | 'interrupted';

/** The user-facing message for a failure, with a hint for fixing it. */
export interface FailureWords {
  readonly ending: Ending;
  readonly message: string;
  readonly hint?: string | undefined;
}

/** An error that the user can fix in the command line or the lab file. */
export const usage = (message: string, hint?: string): FailureWords => ({ ending: 'usage', message, hint });
/** An error caused by the machine or its software. */
export const environment = (message: string, hint?: string): FailureWords => ({ ending: 'environment', message, hint });
