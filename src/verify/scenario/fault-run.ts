import type { Budget } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getService } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { predictFailovers, type VrrpFailover } from '../../nodes/faults/failovers.ts';
import { SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { extraWarmupMs, maxRecoveryAfterPartitionMs } from '../checks/health.ts';
import { getOutageBudget } from './budget.ts';
import type { StepContext } from './step-context.ts';

/** How long to keep observing past a budget, in order to report the size of the overrun. */
export const OVERTIME_MS = 5000;

/** Returns how long to observe an outage before concluding that the service will not recover. */
export function maxOutageObservationMs(budget: Budget): number {
  return budget.ms + SCHEDULING_MARGIN_MS + OVERTIME_MS;
}

/** Returns how long real servers may take to reappear in the directors' tables. */
export function tableRecoveryTimeoutMs({ health }: Service): number {
  return SCHEDULING_MARGIN_MS + (health ? extraWarmupMs(health) + maxRecoveryAfterPartitionMs(health) : 1000);
}

/** A fault step and its predicted effects, assuming the highest-priority director of each instance starts as master. */
export interface FaultCase {
  readonly lab: Lab;
  readonly step: FaultStep;
  readonly service: Service;
  readonly moves: readonly VrrpFailover[];
}

/** One repetition of a fault step. */
export interface FaultRun extends FaultCase {
  readonly context: StepContext;
  readonly slug: string;
}

export function createFaultCase(lab: Lab, step: FaultStep): FaultCase {
  return {
    lab,
    step,
    service: step.addressService ?? getService(lab, step.service),
    moves: predictFailovers(lab, step.fault),
  };
}

/**
 * Returns the allowed outage: the limit in the lab file, or one derived from its timers. Undefined if there is no
 * limit.
 */
export function getFaultBudget({ lab, step, service, moves }: FaultCase): Budget | undefined {
  if (typeof step.outage === 'number') return { ms: step.outage, description: 'set in the lab file' };
  return getOutageBudget(lab, service, step.fault, moves);
}

export function hasOutageLimit(faultCase: FaultCase): boolean {
  return faultCase.step.outage !== 'until-healed' && getFaultBudget(faultCase) !== undefined;
}

/** The check ID depends on whether the fault causes a failover. */
export function getOutageCheckId({ moves }: FaultCase, phase: 'fault' | 'heal'): string {
  if (moves.length > 0) return phase === 'fault' ? 'failover.outage' : 'return.outage';
  return `${phase}.outage`;
}

/** Returns the subject of a result: the service, and the client if there are several. */
export function getOutageSubject({ step, service }: FaultCase, client: string): string {
  return step.clients.length > 1 ? `${service.name}, ${client}` : service.name;
}
