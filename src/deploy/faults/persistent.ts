import type { Fault } from '../../core/model/fault.ts';
import { createUndoFailure } from '../changes.ts';
import type { LabExecutor } from '../executor.ts';
import { injectFault } from './active.ts';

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
