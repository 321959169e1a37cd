import type { KernelName } from '../core/model/keywords.ts';
import type { Lab } from '../core/model/lab.ts';
import type { ContainerRequirements, LabNode } from '../core/model/node.ts';
import { getDriver } from '../nodes/drivers/index.ts';
import { HOST_KERNEL, kernels } from '../nodes/kernels/index.ts';
import { buildNodeConfig } from '../nodes/provision/build-node-config.ts';

/** Enough for packet captures and the small guest kernels of netem hops. */
const FABRIC_MEMORY_MB = 1024;

/** Lets the program of an image listen on any port and switch to its own user. */
export const APPLICATION_REQUIREMENTS: ContainerRequirements = {
  capabilities: ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'],
  devices: [],
  tmpfs: {},
  writableNetSysctls: false,
  memoryMb: 1024,
};

/**
 * Returns the fabric's container requirements, including those of netem hops if one of the lab's kernels supports them.
 */
export function getFabricRequirements(nodeKernels: ReadonlyMap<string, KernelName>): ContainerRequirements {
  const { hop } = kernels[findHopKernel(nodeKernels) ?? HOST_KERNEL];
  return { ...(hop?.needs ?? kernels[HOST_KERNEL].needs), memoryMb: FABRIC_MEMORY_MB };
}

/** Returns the kernel of a lab's nodes that can also run netem hops in the fabric, if there is one. */
export function findHopKernel(nodeKernels: ReadonlyMap<string, KernelName>): KernelName | undefined {
  return [...nodeKernels.values()].find((name) => kernels[name].hop);
}

/** Returns what a node's container needs: for its kernel, for the driver of a director, and for its programs. */
export function getNodeRequirements(lab: Lab, node: LabNode, kernel: KernelName): ContainerRequirements {
  const { needs, capabilities } = kernels[kernel];
  const driverNeeds = node.driver ? getDriver(node).needs : { capabilities: [], devices: [], tmpfs: {}, memoryMb: 0 };
  const devices = node.driver ? (getDriver(node).getExtraRequirement(node)?.devices ?? []) : [];
  const extraCapabilities = capabilities([...buildNodeConfig(lab, node).capabilities, ...driverNeeds.capabilities]);
  return {
    ...needs,
    capabilities: [...new Set([...needs.capabilities, ...extraCapabilities])],
    devices: [...new Set([...needs.devices, ...driverNeeds.devices, ...devices])],
    tmpfs: { ...needs.tmpfs, ...driverNeeds.tmpfs },
    memoryMb: needs.memoryMb + driverNeeds.memoryMb,
  };
}
