import { isBgp, type RoutingDomain } from '../../core/model/bgp.ts';
import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDaemon } from '../frr/domain.ts';
import { KEEPALIVED } from '../keepalived/conf.ts';
import { getNodeDataPlane, getTargetedDataPlane } from './data-plane.ts';
import type { AdvertEffect, RoutingEffect } from './fault.ts';

/** The program name that refers to a node's guest kernel, which runs as a process in its container. */
export const KERNEL_PROGRAM = 'kernel';

/** Creates a fault that stops a program gracefully. */
export function createStopFault(node: string, program: string): Fault {
  return { text: `stop:${node}/${program}`, kind: 'stop', node, program, segments: [] };
}

/**
 * Returns the effect on adverts when a director's program exits or hangs. `direct` applies to keepalived and the
 * kernel. `dataPlane` applies if keepalived monitors the data plane; otherwise it simply cannot send.
 */
export function getProgramAdvertEffect(
  lab: Lab,
  fault: Fault,
  effect: { readonly direct: AdvertEffect; readonly dataPlane: AdvertEffect },
): AdvertEffect {
  const { program } = fault;
  if (program === undefined || program === KEEPALIVED || program === KERNEL_PROGRAM) return effect.direct;
  const dataPlane = getTargetedDataPlane(lab, fault);
  if (!dataPlane) return 'continue';
  return dataPlane.detection ? effect.dataPlane : 'stop';
}

export function describeFaultTarget({ node, program }: Fault): string {
  if (program === undefined) return node;
  return program === KERNEL_PROGRAM ? `the kernel of ${node}` : `${program} on ${node}`;
}

/** Returns whether a fault targets a whole node, not only a program on it. */
export function targetsEntireNode({ program }: Fault): boolean {
  return program === undefined || program === KERNEL_PROGRAM;
}

/**
 * Returns what routing neighbours observe when a director or one of its programs exits or hangs. A failed node goes
 * silent. A routing daemon has `daemonEffect`, and keeps announcing its routes without zebra. Without its
 * data plane, the director withdraws its routes or goes silent.
 */
export function getProgramRoutingEffect(
  lab: Lab,
  fault: Fault,
  domain: RoutingDomain,
  daemonEffect: RoutingEffect,
): RoutingEffect {
  // A graceful shutdown stops the routing daemon too, but possibly after the data plane that it sends through.
  if (fault.kind === 'stop' && fault.program === undefined && !getNodeDataPlane(lab, fault)) return 'notified';
  if (targetsEntireNode(fault)) return 'silent';
  const dataPlane = getTargetedDataPlane(lab, fault);
  if (dataPlane) return dataPlane.detection ? 'notified' : 'silent';
  const daemon = getRoutingDaemon(domain);
  if (fault.program !== daemon) return 'unchanged';
  // When bgpd exits, the kernel closes its connections.
  return isBgp(domain) && daemonEffect === 'silent' ? 'notified' : daemonEffect;
}
