import { appOf } from '../apps/index.ts';
import type { Fault } from '../model/fault.ts';
import type { Service } from '../model/service.ts';
import { takers } from '../model/turn.ts';
import { faults } from './index.ts';
import { KERNEL } from './program-effects.ts';

/** Returns whether a fault targets a program that is not involved in serving the service. */
export function sparesServer(service: Service, { program }: Fault): boolean {
  return program !== undefined && program !== KERNEL && program !== appOf(service).program;
}

/** Returns whether a fault disables the only active real server of a service that has no sorry server. */
export function takesLast(service: Service, fault: Fault): boolean {
  const servers = takers(service);
  const isOnly = servers.length > 0 && servers.every((r) => r.node === fault.node);
  return isOnly && !service.sorry && !sparesServer(service, fault) && faults[fault.kind].serving(fault) !== 'open';
}
