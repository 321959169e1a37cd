import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { DataPlane } from '../drivers/driver.ts';
import { getDriver } from '../drivers/index.ts';

/**
 * Returns the director's data plane if the fault targets that program. Without it, the director drops out of VRRP and
 * OSPF.
 */
export function getTargetedDataPlane(lab: Lab, fault: Fault): DataPlane | undefined {
  const dataPlane = getNodeDataPlane(lab, fault);
  return fault.program !== undefined && dataPlane?.program === fault.program ? dataPlane : undefined;
}

/**
 * Returns how long the targeted director takes to detect a restored link, if its data plane ports are monitored.
 * Returns undefined if it sees the carrier immediately.
 */
export function getLinkUpDetection(lab: Lab, fault: Fault): DataPlane['detection'] {
  return getNodeDataPlane(lab, fault)?.detection;
}

export function getNodeDataPlane(lab: Pick<Lab, 'nodes'>, fault: Fault): DataPlane | undefined {
  const node = getNode(lab, fault.node);
  return node.driver ? getDriver(node).dataPlane?.(node) : undefined;
}
