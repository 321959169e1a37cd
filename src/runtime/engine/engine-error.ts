import type { ContainerOwner } from '../../core/errors/engine-messages.ts';
import { Failure, type FailureDetails, type FailureReason } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';

/**
 * An error response from the container engine, described in terms of the lab. Usually a container has exited or been
 * removed.
 */
export class EngineError<R extends FailureReason = FailureReason> extends Failure<R> {
  /** The HTTP status: 404 not found, 409 not in the right state. */
  readonly status: number;

  constructor(status: number, reason: R, details: FailureDetails<R>) {
    super(reason, details);
    this.status = status;
  }
}

/** Matches dockerode errors such as `(HTTP code 409) container stopped/paused - Container ID is not running`. */
const CLIENT_ERROR_PATTERN = /^\(HTTP code \d+\) (.*?) - (.*)$/s;

/** Matches the ENOSPC message in engine errors and build output. */
export const DISK_FULL_PATTERN = /no space left on device/i;

/** Converts an error response to an EngineError. `owner` identifies the container involved, if any. */
export function toEngineError(status: number, text: string, owner?: ContainerOwner): EngineError {
  const [, kind = '', detail = text] = CLIENT_ERROR_PATTERN.exec(text) ?? [];
  const message = detail.trim() || kind.trim() || 'no reason given';
  const state = owner && inferContainerState(status, message);
  if (owner && state) return new EngineError(status, `container-${state}`, { owner });
  if (DISK_FULL_PATTERN.test(message)) return new EngineError(status, 'disk-full', { output: message });
  // A proxy that guards the engine socket responds with an HTML page.
  if (status === 403) return new EngineError(status, 'engine-access-denied', { output: stripHtmlTags(message), owner });
  return new EngineError(status, 'engine-request-failed', { status, output: message, owner });
}

const stripHtmlTags = (text: string) =>
  text
    .replace(/<[^>]*>/g, ' ')
    .replace(/\s+/g, ' ')
    .trim();

/** Infers a container's state from a Docker or podman error message. */
function inferContainerState(status: number, message: string): 'paused' | 'removing' | 'gone' | 'exited' | undefined {
  if (/\bis paused\b/i.test(message)) return 'paused';
  if (/marked for removal|removal .*in progress|being removed/i.test(message)) return 'removing';
  if (status === 404 && /no such (container|exec)|no container with/i.test(message)) return 'gone';
  if (status === 409 && /is not running|not running|stopped|can only create exec sessions on running/i.test(message))
    return 'exited';
  return undefined;
}

/** Returns whether an error is an EngineError with one of the given HTTP statuses. */
export function hasHttpStatus(error: unknown, ...statuses: readonly number[]): error is EngineError {
  return error instanceof EngineError && statuses.includes(error.status);
}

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
