import type { Fault } from '../model/fault.ts';
import { notPutBack } from '../plan/changes.ts';
import type { LabExecutor } from '../plan/hand.ts';
import { inject } from './standing.ts';

/**
 * Injects a fault that outlives this process, and returns the injection time in microseconds on the engine's wall
 * clock. Undoes the fault if the executor is aborted in the meantime.
 */
export async function injectToStay(hand: LabExecutor, fault: Fault): Promise<number> {
  const { signal } = hand;
  const at = await inject(hand, fault);
  if (!signal.aborted) return at;
  const left = await hand.changes.undoAll();
  throw left.length > 0 ? notPutBack(hand.running.name, left, signal.reason) : signal.reason;
}
