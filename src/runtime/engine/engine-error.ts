import { environmentError, Failure } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';

/**
 * An error response from the container engine, described in terms of the lab. Usually a container has exited or been
 * removed.
 */
export class EngineError extends Failure {
  /** The HTTP status: 404 not found, 409 not in the right state. */
  readonly status: number;

  constructor(status: number, { kind, reason, message, hint }: Failure) {
    super(kind, reason, message, hint);
    this.status = status;
  }
}

/** The lab and node that a container belongs to. */
export interface ContainerOwner {
  readonly lab: string;
  /** Undefined for the lab's fabric. */
  readonly node: string | undefined;
}

export const DOCTOR_HINT = 'run `lab doctor` to see what the engine supports';

/** Matches dockerode errors such as `(HTTP code 409) container stopped/paused - Container ID is not running`. */
const CLIENT_ERROR_PATTERN = /^\(HTTP code \d+\) (.*?) - (.*)$/s;

/** Matches the ENOSPC message in engine errors and build output. */
export const DISK_FULL_PATTERN = /no space left on device/i;

/** Converts an error response to an EngineError. `owner` identifies the container involved, if any. */
export function toEngineError(status: number, text: string, owner?: ContainerOwner): EngineError {
  const [, kind = '', detail = text] = CLIENT_ERROR_PATTERN.exec(text) ?? [];
  const message = detail.trim() || kind.trim() || 'no reason given';
  const stateFailure = owner && explainContainerState(status, message, owner);
  return new EngineError(status, stateFailure ?? explainResponse(status, message, owner));
}

function explainResponse(status: number, message: string, owner: ContainerOwner | undefined): Failure {
  if (DISK_FULL_PATTERN.test(message)) return createDiskFullFailure(message);
  const subject = owner ? ` for ${describeOwner(owner)}` : '';
  // A proxy that guards the engine socket responds with an HTML page.
  if (status === 403)
    return environmentError(
      'engine-access-denied',
      `the container engine denied a request${subject}: ${stripHtmlTags(message)}`,
      'ask its administrator for permission to create, start, exec into and remove containers, or point DOCKER_HOST at another engine',
    );
  return environmentError(
    'engine-request-failed',
    `the container engine returned status ${status}${subject}: ${message}`,
    owner && DOCTOR_HINT,
  );
}

const describeOwner = ({ lab, node }: ContainerOwner) =>
  node === undefined ? `the fabric of lab "${lab}"` : `node "${node}" of lab "${lab}"`;

const stripHtmlTags = (text: string) =>
  text
    .replace(/<[^>]*>/g, ' ')
    .replace(/\s+/g, ' ')
    .trim();

/** Infers a container's state from a Docker or podman error message. Returns undefined if it is about something else. */
function explainContainerState(status: number, message: string, owner: ContainerOwner): Failure | undefined {
  const { lab, node } = owner;
  const subject = describeOwner(owner);
  const linkLoss = node === undefined ? ', so all links are down' : '';
  const restartHint = node === undefined ? 'run `lab up` to recreate the lab' : 'run `lab up` to restart it';
  if (/\bis paused\b/i.test(message))
    return environmentError(
      'container-paused',
      `${subject} is paused`,
      `run \`lab heal ${lab}\` if a fault paused it, or \`docker unpause\` if it was paused manually`,
    );
  if (/marked for removal|removal .*in progress|being removed/i.test(message))
    return environmentError(
      'container-removing',
      `${subject} is being removed`,
      'the lab may be shutting down; `lab ls` lists running labs',
    );
  if (status === 404 && /no such (container|exec)|no container with/i.test(message))
    return environmentError(
      'container-gone',
      `${subject} no longer exists: its container was removed${linkLoss}`,
      `${restartHint}; \`lab ls\` lists running labs`,
    );
  if (status === 409 && /is not running|not running|stopped|can only create exec sessions on running/i.test(message))
    return environmentError(
      'container-exited',
      `${subject} is not running: its container has exited${linkLoss}`,
      `${restartHint}; \`lab logs ${[lab, node ?? []].flat().join(' ')}\` shows its last output`,
    );
  return undefined;
}

/** Returns whether an error is an EngineError with one of the given HTTP statuses. */
export function hasHttpStatus(error: unknown, ...statuses: readonly number[]): error is EngineError {
  return error instanceof EngineError && statuses.includes(error.status);
}

/** Returns a rejection handler that turns engine errors with one of the given HTTP statuses into undefined. */
export function ignoreHttpStatus(...statuses: readonly number[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasHttpStatus(error, ...statuses)) throw error;
  };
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
  const recordFailure = (error: unknown) => {
    if (!(error instanceof Failure) || error.reason !== 'no-engine') throw error;
    lastError = error;
  };
  const done = await realClock.pollUntil(() => work().then(() => true, recordFailure), { timeoutMs, intervalMs: 500 });
  if (!done) throw lastError;
}

/** Creates the error for a message that matches `DISK_FULL_PATTERN`. */
export function createDiskFullFailure(output: string): Failure {
  return environmentError(
    'disk-full',
    `the engine's disk is full: ${output}`,
    '`docker system df` shows disk usage; `lab images prune` removes images of other versions',
  );
}
