import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getService, getServiceVrrpInstances } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { predictFailovers, predictWithdrawals, type VrrpFailover } from '../../nodes/faults/failovers.ts';
import { getLosslessBudget } from '../prediction/service-budget.ts';

/** A fault step and its predicted effects, assuming the highest-priority director of each instance starts as master. */
export interface FaultCase {
  readonly lab: Lab;
  readonly step: FaultStep;
  readonly service: VirtualService;
  readonly failovers: readonly VrrpFailover[];
}

export function createFaultCase(lab: Lab, step: FaultStep): FaultCase {
  const service = step.addressService ?? getService(lab, step.service);
  return { lab, step, service, failovers: predictFailovers(lab, step.fault) };
}

/**
 * Returns the services that a fault affects but must not take down: those that are reloaded, and those that fail over
 * and keep all their real servers.
 */
export function listAffectedServices(lab: Lab, fault: Fault): readonly VirtualService[] {
  if (getLosslessBudget(fault)) return lab.services;
  const moved = predictFailovers(lab, fault).map(({ vrrp }) => vrrp);
  const rerouted = predictWithdrawals(lab, fault).flatMap(({ domain }) => domain.services);
  return lab.services.filter((service) => {
    if (service.realServers.some((r) => r.node === fault.node)) return false;
    const instances = getServiceVrrpInstances(lab, service);
    return instances[0] ? instances.every((vrrp) => moved.includes(vrrp)) : rerouted.includes(service.name);
  });
}
