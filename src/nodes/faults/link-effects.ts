import type { RoutingDomain } from '../../core/model/bgp.ts';
import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { AdvertEffect, RoutingEffect } from './fault.ts';

/** Describes the links that a fault targets: "lb1 on lan". */
export function describeFaultLinks({ node, segments }: Fault): string {
  return `${node} on ${segments.join(' and ')}`;
}

/**
 * Returns the effect of a blocked link on an instance's adverts. Backups only take over if adverts stop for every
 * instance in the sync group.
 */
export function getBlockedLinkAdvertEffect(
  fault: Fault,
  vrrp: VrrpInstance,
  { vrrp: instances }: Pick<Lab, 'vrrp'>,
): AdvertEffect {
  const group = instances.filter((v) => v === vrrp || (v.sync !== undefined && v.sync === vrrp.sync));
  return group.every((v) => fault.segments.includes(v.segment)) ? 'stop' : 'continue';
}

/** Returns the effect of a failed link on a director in a routing domain. */
export function getLinkRoutingEffect(fault: Fault, domain: RoutingDomain): RoutingEffect {
  return fault.segments.some((s) => domain.segments.includes(s)) ? 'silent' : 'unchanged';
}

/**
 * Returns the effect of carrier loss on an instance's adverts. Instances that track the link stop too, along with their
 * sync groups.
 */
export function getCarrierLossAdvertEffect(
  fault: Fault,
  vrrp: VrrpInstance,
  instances: readonly VrrpInstance[],
): AdvertEffect {
  const isAffected = (v: VrrpInstance) =>
    fault.segments.includes(v.segment) ||
    v.track.some((t) => 'segment' in t && t.weight === 0 && fault.segments.includes(t.segment));
  const group = instances.filter((v) => v === vrrp || (v.sync !== undefined && v.sync === vrrp.sync));
  return group.some(isAffected) ? 'stop' : 'continue';
}

/** Creates a fault that cuts one link of a node. */
export function createCutFault(node: string, segment: string): Fault {
  return { text: `cut:${node}@${segment}`, kind: 'cut', node, segments: [segment] };
}
