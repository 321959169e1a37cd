import type { FailureCategory } from './failure-kinds.ts';
import { describeFailureReason, type FailureDetails, type FailureReason } from './failure-messages.ts';

/** Exit codes of `lab`. */
export const EXIT_CODES = { ok: 0, failed: 1, usage: 2, environment: 3, interrupted: 130 } as const satisfies Record<
  'ok' | FailureCategory,
  number
>;

/**
 * An expected error with a machine-readable reason. cli.ts catches it and prints its message, which comes from
 * failure-messages.ts.
 */
export class Failure<R extends FailureReason = FailureReason> extends Error {
  override readonly name = 'Failure';
  readonly reason: R;
  readonly details: FailureDetails<R>;
  /**
   * Determines the exit code. `usage` means that the command or lab file is wrong, and `environment` that the machine
   * is the cause.
   */
  readonly kind: FailureCategory;
  /** A one-line suggestion for fixing the problem. */
  readonly hint: string | undefined;

  constructor(reason: R, details: FailureDetails<R>) {
    const { kind, message, hint } = describeFailureReason(reason, details);
    super(message);
    this.reason = reason;
    this.details = details;
    this.kind = kind;
    this.hint = hint;
  }

  /** The process's exit code for this failure. */
  get exitCode(): number {
    return EXIT_CODES[this.kind];
  }
}
