// Whose settings decide how a service behaves. Advice must be in the terms of these programs.

import type { Lab } from './lab.ts';
import { findRoutingDomain, getDirectors, getServiceVrrpInstances, listServices } from './lookup.ts';
import type { LabNode } from './node.ts';
import { isVirtualService, type Service } from './service.ts';

/**
 * The programs that can have each role:
 * - `balancer` chooses and checks the servers, `failover` moves the VIP, and `routing` announces it.
 * - `dpvs` is the keepalived of DPVS, and `ipvsadm` a table of the kernel that no known program maintains.
 * - `lab-file` and `dpvs-lab-file` mean that lvslab generates the program's files, so the user can only edit the lab file.
 * - `unknown` is a program without a reader, such as Pacemaker.
 */
export const PROGRAMS_BY_ROLE = {
  failover: ['keepalived', 'dpvs', 'lab-file', 'dpvs-lab-file', 'unknown'],
  routing: ['frr', 'bird', 'lab-file', 'unknown'],
  balancer: ['keepalived', 'dpvs', 'ldirectord', 'ipvsadm', 'haproxy', 'nginx', 'lab-file', 'dpvs-lab-file', 'unknown'],
} as const;

export type Role = keyof typeof PROGRAMS_BY_ROLE;
export type ProgramIn<R extends Role> = (typeof PROGRAMS_BY_ROLE)[R][number];

/** The program in each role. A role is missing if nothing has it, as `routing` is in a VRRP pair. */
export type ProgramsInUse = { readonly [R in Role]?: ProgramIn<R> | undefined };

function toProgramIn<R extends Role>(role: R, name: string | undefined): ProgramIn<R> {
  const known: readonly ProgramIn<R>[] = PROGRAMS_BY_ROLE[role];
  return known.find((program) => program === name) ?? 'unknown';
}

function findKeepalived({ keepalived, driver, manual }: LabNode): ProgramIn<'failover'> {
  const isDpvs = driver === 'dpvs';
  if (keepalived) return isDpvs ? 'dpvs' : 'keepalived';
  if (manual) return 'unknown';
  return isDpvs ? 'dpvs-lab-file' : 'lab-file';
}

function findBalancer({ proxies = [], sourceMap }: Lab, service: Service, director: LabNode): ProgramIn<'balancer'> {
  const { name, tableManager, keepalived, manual, driver } = director;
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
  return driver === 'dpvs' ? 'unknown' : 'ipvsadm';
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
