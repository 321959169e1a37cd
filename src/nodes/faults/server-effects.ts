import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getServiceApp } from '../apps/index.ts';
import { faultDefinitions } from './definitions.ts';
import { KERNEL_PROGRAM } from './targets.ts';

/** Returns whether a fault targets a program that is not involved in serving the service. */
export function leavesServerUnaffected(service: VirtualService, { program }: Fault): boolean {
  return program !== undefined && program !== KERNEL_PROGRAM && program !== getServiceApp(service).program;
}

/** Returns whether a fault affects a real server, but not the load balancer if that runs on the same node. */
export function affectsOnlyRealServer(lab: Lab, service: VirtualService, { kind, node, program }: Fault): boolean {
  if (!service.realServers.some((r) => r.node === node)) return false;
  if (getNode(lab, node).kind !== 'director' || faultDefinitions[kind].targetKind === 'server') return true;
  return program !== undefined && program === getServiceApp(service).program;
}

/** Returns whether a fault disables the only active real server of a service that has no sorry server. */
export function disablesLastServer(service: VirtualService, fault: Fault): boolean {
  const servers = getSchedulableServers(service);
  const isOnly = servers.length > 0 && servers.every((r) => r.node === fault.node);
  return (
    isOnly &&
    !service.sorry &&
    !leavesServerUnaffected(service, fault) &&
    faultDefinitions[fault.kind].getServerEffect(fault) !== 'unbounded'
  );
}
