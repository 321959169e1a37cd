import type { Domain } from '../model/bgp.ts';
import type { Fault } from '../model/fault.ts';
import type { Lab } from '../model/lab.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import type { Adverts, Routing } from './fault.ts';

/** Returns in words which wires a fault hits. */
export function where({ node, segments }: Fault): string {
  return `${node} on ${segments.join(' and ')}`;
}

/**
 * Returns the effect of a dead wire on an instance's adverts, as its backups see it: they take over only if they hear none of any
 * instance of its sync group.
 */
export function overWires(fault: Fault, vrrp: VrrpInstance, { vrrp: all }: Pick<Lab, 'vrrp'>): Adverts {
  const group = all.filter((v) => v === vrrp || (v.sync !== undefined && v.sync === vrrp.sync));
  return group.every((v) => fault.segments.includes(v.segment)) ? 'stop' : 'go on';
}

/** Returns the effect of a dead wire on a director in an OSPF domain. */
export function overWiresTo(fault: Fault, domain: Domain): Routing {
  return fault.segments.some((s) => domain.segments.includes(s)) ? 'silent' : 'stays';
}

/**
 * Returns the effect of a dead wire that the node notices: instances that track it, or are in a sync group with such an
 * instance, stop too.
 */
export function seenDead(fault: Fault, vrrp: VrrpInstance, all: readonly VrrpInstance[]): Adverts {
  const hit = (v: VrrpInstance) =>
    fault.segments.includes(v.segment) ||
    v.track.some((t) => 'segment' in t && t.weight === 0 && fault.segments.includes(t.segment));
  const group = all.filter((v) => v === vrrp || (v.sync !== undefined && v.sync === vrrp.sync));
  return group.some(hit) ? 'stop' : 'go on';
}

/** Returns the fault that cuts one wire of a node. */
export function cutOf(node: string, segment: string): Fault {
  return { text: `cut:${node}@${segment}`, kind: 'cut', node, segments: [segment] };
}
