import { randomBytes } from 'node:crypto';
import { buildNodeConfig } from '../cluster/provision/build-node-config.ts';
import { LABEL } from '../core/model/docker-labels.ts';
import type { KernelName } from '../core/model/keywords.ts';
import type { Lab } from '../core/model/lab.ts';
import type { ContainerRequirements, LabNode } from '../core/model/node.ts';
import { scriptCommand } from '../core/util/shell.ts';
import { getImageTag, type Image, NODE_IMAGE } from '../nodes/images/images.ts';
import { getBlankMemoryMb } from '../nodes/kernels/guest.ts';
import { HOST_KERNEL, kernels } from '../nodes/kernels/index.ts';
import { getDriver } from '../programs/drivers/index.ts';
import { type ContainerSpec, type Engine, UNPRIVILEGED } from '../runtime/engine/engine.ts';
import { getContainerName, HELPER_KIND } from '../runtime/engine/labels.ts';
import type { LabExecutor } from './lab-executor.ts';

/** Enough for packet captures and the small guest kernels of netem hops. */
const FABRIC_MEMORY_MB = 1024;

/** Lets the program of an image listen on any port and switch to its own user. */
export const APPLICATION_REQUIREMENTS: ContainerRequirements = {
  ...UNPRIVILEGED,
  capabilities: ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'],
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
  const driverNeeds = node.driver ? getDriver(node).needs : { ...UNPRIVILEGED, memoryMb: 0 };
  const devices = node.driver ? (getDriver(node).getExtraRequirement(node)?.devices ?? []) : [];
  const extraCapabilities = capabilities([...buildNodeConfig(lab, node).capabilities, ...driverNeeds.capabilities]);
  const guestMemory = node.isBlank && { '/dev/shm': `exec,size=${getBlankMemoryMb(node) / 1024}g` };
  return {
    ...needs,
    capabilities: [...new Set([...needs.capabilities, ...extraCapabilities])],
    devices: [...new Set([...needs.devices, ...driverNeeds.devices, ...devices])],
    tmpfs: { ...needs.tmpfs, ...driverNeeds.tmpfs, ...guestMemory },
    memoryMb: needs.memoryMb + (node.isBlank ? getBlankMemoryMb(node) : driverNeeds.memoryMb),
  };
}

/** Creates a container with the labels of a lab, and returns its ID. */
export function createLabContainer(engine: Engine, lab: Lab, spec: ContainerSpec): Promise<string> {
  return engine.create({ ...spec, labels: { ...lab.labels, ...spec.labels, [LABEL.lab]: lab.name } });
}

/**
 * Starts an idle container without privileges or links, and returns its ID. It is removed with the lab. A stopped one
 * would not survive `docker container prune`.
 */
export async function startHelper({ engine, running }: LabExecutor, image: Image, labels?: ContainerSpec['labels']) {
  const id = await createLabContainer(engine, running.lab, {
    name: `${getContainerName(running.name, HELPER_KIND)}.${randomBytes(4).toString('hex')}`,
    image: getImageTag(image),
    hostname: HELPER_KIND,
    labels: { ...labels, [LABEL.kind]: HELPER_KIND, [LABEL.fabric]: running.fabric.id },
    needs: { ...UNPRIVILEGED, memoryMb: 128 },
    command: ['sleep', 'infinity'],
  });
  await engine.start(id);
  return id;
}

export function getMirrorName(lab: string): string {
  return `${getContainerName(lab, HELPER_KIND)}.mirror`;
}

/** Describes the container through which blank nodes reach a Debian mirror (images/node/lib/mirror.sh). */
export function buildMirrorSpec(lab: Lab, fabricId: string): ContainerSpec {
  return {
    name: getMirrorName(lab.name),
    image: getImageTag(NODE_IMAGE),
    hostname: 'mirror',
    labels: { [LABEL.kind]: HELPER_KIND, [LABEL.fabric]: fabricId },
    needs: { ...UNPRIVILEGED, capabilities: ['CHOWN', 'DAC_OVERRIDE', 'SETGID', 'SETUID'], memoryMb: 256 },
    command: scriptCommand('mirror'),
    volumesFrom: fabricId,
    isGateway: true,
  };
}
