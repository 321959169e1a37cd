import { KEEPALIVED } from '../drivers/keepalived-conf.ts';
import { type Domain, isBgp } from '../model/bgp.ts';
import type { Fault } from '../model/fault.ts';
import type { Lab } from '../model/lab.ts';
import { daemonOf } from '../nodes/domain.ts';
import { dataPlaneOf } from './data-plane.ts';
import type { Adverts, Routing } from './fault.ts';

/** The program name for a node's own kernel, which is a program in its container. */
export const KERNEL = 'kernel';

/** Returns the fault that asks a program of a node to end. */
export function stopOf(node: string, program: string): Fault {
  return { text: `stop:${node}/${program}`, kind: 'stop', node, program, segments: [] };
}

/**
 * Returns the effect on adverts when a program of a director has ended or is stopped: for keepalived or the kernel, the
 * given effect; for the director's data plane, the other one: keepalived notices that it is gone, or cannot send without it.
 */
export function advertsOf(
  lab: Lab,
  fault: Fault,
  effect: { readonly own: Adverts; readonly dataPlane: Adverts },
): Adverts {
  const { program: name } = fault;
  if (name === undefined || name === KEEPALIVED || name === KERNEL) return effect.own;
  const dataPlane = dataPlaneOf(lab, fault);
  if (!dataPlane) return 'go on';
  return dataPlane.noticed ? effect.dataPlane : 'stop';
}

export function target({ node, program: name }: Fault): string {
  return name === undefined ? node : name === KERNEL ? `the kernel of ${node}` : `${name} on ${node}`;
}

/** Returns whether a fault targets a whole node, not only a program on it. */
export function isWholeNode({ program: name }: Fault): boolean {
  return name === undefined || name === KERNEL;
}

/**
 * Returns what neighbours notice when a program of a director has ended or is stopped: for keepalived or the kernel,
 * that the node is silent; for a routing program of the domain, the given effect, as FRR's daemons of OSPF say no
 * goodbye; without its data plane, the director withdraws, or is silent.
 */
export function routingOf(lab: Lab, fault: Fault, domain: Domain, program: Routing): Routing {
  if (isWholeNode(fault)) return 'silent';
  const dataPlane = dataPlaneOf(lab, fault);
  if (dataPlane) return dataPlane.noticed ? 'notified' : 'silent';
  const daemon = daemonOf(domain);
  if (fault.program !== daemon) return fault.program === 'zebra' && !isBgp(domain) ? program : 'stays';
  // The kernel closes the connections of a bgpd that has ended.
  return isBgp(domain) && program === 'silent' ? 'notified' : program;
}
