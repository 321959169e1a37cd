/** The ways a command can fail. Each has an exit code in EXIT_CODES. */
export type FailureCategory = 'failed' | 'usage' | 'environment' | 'interrupted';

/** The user-facing message for a failure, with a hint for fixing it. */
export interface FailureDescription {
  readonly kind: FailureCategory;
  readonly message: string;
  readonly hint?: string | undefined;
}

/** An error that the user can fix in the command line or the lab file. */
export const usageError = (message: string, hint?: string): FailureDescription => ({ kind: 'usage', message, hint });
/** An error caused by the machine or its software. */
export const environmentError = (message: string, hint?: string): FailureDescription => ({
  kind: 'environment',
  message,
  hint,
});
