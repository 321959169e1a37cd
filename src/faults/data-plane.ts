import type { DataPlane } from '../drivers/driver.ts';
import { driverOf } from '../drivers/index.ts';
import type { Fault } from '../model/fault.ts';
import type { Lab } from '../model/lab.ts';
import { nodeOf } from '../model/lookup.ts';

/**
 * Returns the director's data plane if the fault targets that program. Without it, the director drops out of VRRP and
 * OSPF.
 */
export function dataPlaneOf(lab: Lab, fault: Fault): DataPlane | undefined {
  const dataPlane = planeOf(lab, fault);
  return fault.program !== undefined && dataPlane?.program === fault.program ? dataPlane : undefined;
}

/**
 * Returns how long the targeted director takes to detect a restored link, if its data plane ports are monitored.
 * Returns undefined if it sees the carrier immediately.
 */
export function noticesCable(lab: Lab, fault: Fault): DataPlane['noticed'] {
  return planeOf(lab, fault)?.noticed;
}

function planeOf(lab: Lab, fault: Fault): DataPlane | undefined {
  const node = nodeOf(lab, fault.node);
  return node.driver ? driverOf(node).dataPlane?.(node) : undefined;
}
