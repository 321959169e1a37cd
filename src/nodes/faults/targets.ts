import type { BgpDomain } from '../../core/model/bgp.ts';
import type { Fault } from '../../core/model/fault.ts';
import { KERNEL_PROGRAM } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { OspfDomain } from '../../core/model/ospf.ts';
import { parseAddress } from '../../core/net/cidr.ts';

/** Creates a fault that stops a program gracefully. */
export function createStopFault(node: string, program: string): Fault {
  return { text: `stop:${node}/${program}`, kind: 'stop', node, program, segments: [] };
}

export function describeFaultTarget({ node, program }: Fault): string {
  if (program === undefined) return node;
  return program === KERNEL_PROGRAM ? `the kernel of ${node}` : `${program} on ${node}`;
}

/** Returns whether a fault targets a whole node, not only a program on it. */
export function targetsEntireNode({ program }: Fault): boolean {
  return program === undefined || program === KERNEL_PROGRAM;
}

/** Describes the links that a fault targets: "lb1 on lan". */
export function describeFaultLinks({ node, segments }: Fault): string {
  return `${node} on ${segments.join(' and ')}`;
}

/** Returns the address that a `delvip` fault deletes, in canonical form. */
export function getDeletedVip({ amount = '' }: Fault): string {
  return parseAddress(amount)?.text ?? amount;
}

/** Returns the domains in which a director's FRR announces VIPs. */
export function getAnnouncingDomains(
  { ospf, bgp = [] }: Pick<Lab, 'ospf' | 'bgp'>,
  node: string,
): readonly (OspfDomain | BgpDomain)[] {
  return [...ospf, ...bgp.filter(({ program }) => !program)].filter((o) => o.members.includes(node));
}
