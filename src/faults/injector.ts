import type { Fault } from '../model/fault.ts';
import type { Hand } from '../plan/hand.ts';
import type { Stamp, Standing } from './fault.ts';

/** Injects and heals one kind of fault in a running lab. */
export interface FaultInjector {
  /**
   * Injects the fault alongside the other active faults.
   * @throws ObservationError if it has no effect.
   */
  inject(hand: Hand, fault: Fault, beside: readonly Standing[]): Promise<Stamp>;
  /** Heals the fault, leaving the other active faults in place. Safe to call if it is not active. */
  heal(hand: Hand, fault: Fault, beside: readonly Standing[], bootDeadline: number): Promise<Stamp>;
}
