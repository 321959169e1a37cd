import type { Fault } from '../model/fault.ts';
import type { Hand } from '../plan/hand.ts';
import type { Stamp, Standing } from './fault.ts';

/** Injects and heals one kind of fault in a running lab. */
export interface FaultInjector {
  /** Injects the fault beside the active ones, and verifies its effect. Throws CannotObserve if there is none. */
  inject(hand: Hand, fault: Fault, beside: readonly Standing[]): Promise<Stamp>;
  /**
   * Heals the fault and keeps the active ones beside it; does no harm if it is not active. `bootDeadline` in
   * milliseconds.
   */
  heal(hand: Hand, fault: Fault, beside: readonly Standing[], bootDeadline: number): Promise<Stamp>;
}
