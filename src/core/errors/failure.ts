/**
 * Why a command failed: `failed` if the lab is the cause, `usage` if the command line or the lab file is, and `environment`
 * if the machine is.
 */
export type FailureCategory = 'failed' | 'usage' | 'environment' | 'interrupted';

/** Exit codes of `lab`. */
export const EXIT_CODES = { ok: 0, failed: 1, usage: 2, environment: 3, interrupted: 130 } as const satisfies Record<
  'ok' | FailureCategory,
  number
>;

/** An expected error. The CLI prints its message and its hint, without a stack trace. */
export class Failure extends Error {
  override readonly name = 'Failure';
  /** Determines the exit code. */
  readonly kind: FailureCategory;
  /** Identifies the error for programs, such as `lab-not-running`. */
  readonly reason: string;
  /** A one-line suggestion for fixing the problem. */
  readonly hint: string | undefined;

  constructor(kind: FailureCategory, reason: string, message: string, hint?: string) {
    super(message);
    this.kind = kind;
    this.reason = reason;
    this.hint = hint;
  }

  /** The process's exit code for this failure. */
  get exitCode(): number {
    return EXIT_CODES[this.kind];
  }
}

/** Creates an error that the user can fix in the command line or the lab file. */
export function usageError(reason: string, message: string, hint?: string): Failure {
  return new Failure('usage', reason, message, hint);
}

/** Creates a usage error that only the CLI throws. No program can catch it, so it needs no reason of its own. */
export function commandError(message: string, hint?: string): Failure {
  return usageError('invalid-command', message, hint);
}

/** Creates an error that is caused by the machine or its software. */
export function environmentError(reason: string, message: string, hint?: string): Failure {
  return new Failure('environment', reason, message, hint);
}

/** The abort reason after Ctrl-C, a termination signal or a request to stop. */
export const INTERRUPTED = new Failure('interrupted', 'interrupted', 'interrupted');

/** Returns the message of anything that was thrown. */
export function getErrorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
