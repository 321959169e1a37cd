/**
 * Like `AbortSignal.timeout`, but safe to pass to `AbortSignal.any`. There, Node 20.20 garbage-collects a timeout signal
 * that nothing else refers to, and the combined signal never aborts.
 */
export function createTimeoutSignal(timeoutMs: number): AbortSignal {
  const controller = new AbortController();
  const reason = new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  setTimeout(() => controller.abort(reason), timeoutMs).unref();
  return controller.signal;
}
