import type { Fault } from '../../core/model/fault.ts';
import type { FaultWithDefinition, TimestampUs } from '../../nodes/faults/fault.ts';
import type { LabExecutor } from '../executor.ts';

/** Injects and heals one kind of fault in a running lab. */
export interface FaultInjector {
  /**
   * Injects the fault alongside the other active faults.
   * @throws ObservationError if it has no effect.
   */
  inject(executor: LabExecutor, fault: Fault, otherFaults: readonly FaultWithDefinition[]): Promise<TimestampUs>;
  /** Heals the fault, leaving the other active faults in place. Safe to call if it is not active. */
  heal(
    executor: LabExecutor,
    fault: Fault,
    otherFaults: readonly FaultWithDefinition[],
    bootTimeoutMs: number,
  ): Promise<TimestampUs>;
}
