import type { Fault } from '../model/fault.ts';
import { createUndoFailure } from '../plan/changes.ts';
import type { LabExecutor } from '../plan/hand.ts';
import { injectFault } from './standing.ts';

/**
 * Injects a fault that outlives this process, and returns the injection time in microseconds on the engine's wall
 * clock. Undoes the fault if the executor is aborted in the meantime.
 */
export async function injectPersistentFault(executor: LabExecutor, fault: Fault): Promise<number> {
  const { signal } = executor;
  const timeUs = await injectFault(executor, fault);
  if (!signal.aborted) return timeUs;
  const remaining = await executor.changes.undoAll();
  throw remaining.length > 0 ? createUndoFailure(executor.running.name, remaining, signal.reason) : signal.reason;
}
