import type { Lab } from '../../core/model/lab.ts';
import { getService } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { predictFailovers, type VrrpFailover } from '../../nodes/faults/failovers.ts';

/** A fault step and its predicted effects, assuming the highest-priority director of each instance starts as master. */
export interface FaultCase {
  readonly lab: Lab;
  readonly step: FaultStep;
  readonly service: Service;
  readonly failovers: readonly VrrpFailover[];
}

export function createFaultCase(lab: Lab, step: FaultStep): FaultCase {
  const service = step.addressService ?? getService(lab, step.service);
  return { lab, step, service, failovers: predictFailovers(lab, step.fault) };
}
