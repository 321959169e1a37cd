// Finds the programs whose settings decide how a service behaves.

import type { Lab } from '../core/model/lab.ts';
import { findRoutingDomain, getDirectors, getServiceVrrpInstances, listServices } from '../core/model/lookup.ts';
import type { LabNode } from '../core/model/node.ts';
import { PROGRAMS_BY_ROLE, type ProgramIn, type ProgramsInUse, type Role } from '../core/model/programs-in-use.ts';
import { isVirtualService, type Service } from '../core/model/service.ts';
import type { HintScope } from '../core/model/warning-definition.ts';
import { describeWarning, type Warning, type WarningText } from '../core/model/warnings.ts';
import { getDriver } from './drivers/index.ts';

function toProgramIn<R extends Role>(role: R, name: string | undefined): ProgramIn<R> {
  const known: readonly ProgramIn<R>[] = PROGRAMS_BY_ROLE[role];
  return known.find((program) => program === name) ?? 'unknown';
}

function hasOwnDataPlane(director: LabNode): boolean {
  return getDriver(director).dataPlane !== undefined;
}

function findKeepalived(director: LabNode): ProgramIn<'failover'> {
  const { keepalived, manual } = director;
  const isDpvs = hasOwnDataPlane(director);
  if (keepalived) return isDpvs ? 'dpvs-keepalived' : 'keepalived';
  if (manual) return 'unknown';
  return isDpvs ? 'dpvs-lab-file' : 'lab-file';
}

function findBalancer({ proxies = [], sourceMap }: Lab, service: Service, director: LabNode): ProgramIn<'balancer'> {
  const { name, tableManager, keepalived, manual } = director;
  if (!isVirtualService(service)) {
    // Of two different proxies, the model does not say which one talks to the servers.
    const own = proxies.filter(({ node }) => node === name);
    const [program, other] = new Set((own.length > 0 ? own : proxies).map((proxy) => proxy.program));
    return other === undefined && 'backends' in service ? toProgramIn('balancer', program) : 'unknown';
  }
  if (tableManager) return toProgramIn('balancer', tableManager.program);
  const isFromFile = sourceMap?.items.some(
    ({ kind, services }) => kind === 'service' && services.includes(service.name),
  );
  if (keepalived || !(manual || isFromFile)) return findKeepalived(director);
  return hasOwnDataPlane(director) ? 'unknown' : 'ipvsadm';
}

/**
 * Finds the programs that serve a service.
 * @param node Directors can differ. If this is one, its programs count, and otherwise those of the first.
 */
export function findProgramsInUse(lab: Lab, serviceName: string, node?: string): ProgramsInUse {
  const service = listServices(lab).find(({ name }) => name === serviceName);
  const directors = getDirectors(lab);
  const director = directors.find(({ name }) => name === node) ?? directors[0];
  if (!service || !director) return {};
  const balancer = findBalancer(lab, service, director);
  const isRouted = findRoutingDomain(lab, service.name) !== undefined;
  const usesVrrp = getServiceVrrpInstances(lab, service).length > 0;
  if (!isRouted && !usesVrrp) return { balancer, failover: 'unknown' };
  const router = director.routing?.program ?? (director.isBlank ? 'unknown' : 'lab-file');
  return {
    balancer,
    ...(usesVrrp && { failover: findKeepalived(director) }),
    ...(isRouted && { routing: toProgramIn('routing', router) }),
  };
}

/** Returns the texts of a warning, with the hints of the programs that serve its service. */
export function describeWarningIn(lab: Lab, warning: Warning): WarningText {
  const { service, node } = warning as Partial<HintScope>;
  return describeWarning(warning, service === undefined ? {} : findProgramsInUse(lab, service, node));
}
