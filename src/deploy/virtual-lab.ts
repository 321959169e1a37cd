import { getKernelRequirements, listKernelFeatures } from '../cluster/provision/kernel-requirements.ts';
import type { EventSink } from '../core/events.ts';
import { LABEL } from '../core/model/docker-labels.ts';
import type { Lab } from '../core/model/lab.ts';
import { hasTypedWork } from '../core/model/machine.ts';
import type { LabNode } from '../core/model/node.ts';
import { KERNEL_PROGRAM, listStepFaults, type Step } from '../core/model/step.ts';
import { sum } from '../core/util/lists.ts';
import { readFileText } from '../nodes/base/node-config.ts';
import { getImageTag, NODE_IMAGE } from '../nodes/images/images.ts';
import {
  CUSTOMIZABLE_KERNEL,
  HOST_KERNEL,
  kernels,
  MISSING_FEATURES,
  MODULE_FEATURES,
  UML_MODULES_IMAGE,
} from '../nodes/kernels/index.ts';
import { getDriver, requiredHugePagesMb } from '../programs/drivers/index.ts';
import type { Engine } from '../runtime/engine/engine.ts';
import { GuestFailure } from '../runtime/virtual/guest.ts';
import { type GuestOptions, startVirtualEngine, type VirtualEngine } from '../runtime/virtual/virtual-engine.ts';
import { getLabImages, UnsupportedLabError } from './kernels/choose-kernels.ts';
import { createImageProvider } from './kernels/kernel-images.ts';
import {
  describeFeatureRequest,
  type FeatureRequest,
  isOptionalFeature,
  withFeature,
} from './kernels/missing-features.ts';
import { ensureLabImages } from './lifecycle.ts';

/** The guest's memory is allocated on demand. */
const GUEST_MEMORY_MB = { base: 512, perNode: 128, perBlankNode: 384 };

/** A program has asked for something that the guest's kernel lacks. */
export class MissingFeatureFailure extends GuestFailure {
  /** The lab in which the program's node has a suitable kernel. */
  readonly suitableLab: Lab;
  /** Whether that lab gets a guest with the feature, so that it does not need real time. */
  readonly staysVirtual: boolean;

  constructor(lab: Lab, request: FeatureRequest) {
    const suitableLab = withFeature(lab, request);
    // A sysctl may belong to the whole kernel, and then no node that shares one has it.
    const staysVirtual =
      !needsUmlModules(lab) && needsUmlModules(suitableLab) && request.feature !== 'a sysctl of netfilter';
    const lack = staysVirtual ? 'has only with extra modules' : 'lacks';
    const message = `${describeFeatureRequest(request)}, which the kernel of virtual time ${lack}`;
    super('needs-real-time', message, 'use `--clock auto`, which repeats the lab in real time on a suitable kernel');
    this.suitableLab = suitableLab;
    this.staysVirtual = staysVirtual;
  }
}

/** Returns whether the guest of a lab needs the modules of images/uml-modules. */
function needsUmlModules(lab: Lab): boolean {
  const features = lab.nodes.flatMap((node) => listKernelFeatures(lab, node));
  if (features.some((feature) => MODULE_FEATURES.includes(feature))) return true;
  const newLab = lab.change?.labs?.new;
  return newLab !== undefined && needsUmlModules(newLab);
}

/** Returns why a lab cannot be tested in virtual time, as far as its files show that. Undefined if it can. */
export function explainRealTimeNeed(lab: Lab): string | undefined {
  return [...lab.nodes.map((node) => explainNode(lab, node)), ...lab.scenario.map(explainStep)].find(Boolean);
}

/** Returns whether dnsmasq must notice the addresses that a node gets. It does on the host's kernel, but not in the guest. */
function followsAddresses({ programs, files }: LabNode): boolean {
  const runsDnsmasq = programs?.some(({ name }) => name === 'dnsmasq') ?? false;
  return runsDnsmasq && Object.values(files).some((file) => /^\s*bind-dynamic\b/m.test(readFileText(file)));
}

function explainNode(lab: Lab, node: LabNode): string | undefined {
  if (node.container) return `${node.name} runs in a container of yours`;
  if (hasTypedWork(node)) return `${node.name} is a blank node, which has a kernel of its own`;
  if ((node.driver && !getDriver(node).supportsGuestKernels) || requiredHugePagesMb(node))
    return `${node.name} runs ${node.driver}, which never sleeps`;
  if (node.kernel === CUSTOMIZABLE_KERNEL) return `${node.name} has a kernel of its own (${node.kernel})`;
  if (followsAddresses(node)) return `dnsmasq on ${node.name} has bind-dynamic, and misses a new VIP in virtual time`;
  // The guest is the host of every node.
  const missingFeatures = [...MISSING_FEATURES, ...(kernels[HOST_KERNEL].missingFeatures ?? [])];
  const missing = getKernelRequirements(lab, node).find(({ need }) => missingFeatures.includes(need));
  return missing && `${node.name} needs the kernel feature ${missing.need}, because ${missing.reason}`;
}

function explainStep(step: Step): string | undefined {
  if ('load' in step && step.load) return 'a step sends load, and virtual time does not measure throughput';
  const faults = step.kind === 'fault' ? listStepFaults(step) : [];
  const cpuLimit = faults.find(({ kind }) => kind === 'cpu-limit');
  if (cpuLimit) return `${cpuLimit.text} limits CPU time, and all nodes share one CPU`;
  const kernel = faults.find(({ program }) => program === KERNEL_PROGRAM);
  return kernel && `${kernel.text} needs a node with a kernel of its own`;
}

/** Returns the lab as it runs in virtual time, where the guest is the host of every node. */
export function withSharedKernel(lab: Lab): Lab {
  const share = (node: LabNode): LabNode => ({
    ...node,
    kernel: HOST_KERNEL,
    ...(!['auto', HOST_KERNEL].includes(node.kernel) && { replacedKernel: node.kernel }),
    ...(node.pooledServers && { pooledServers: node.pooledServers.map(share) }),
  });
  return { ...lab, nodes: lab.nodes.map(share) };
}

/**
 * Boots a guest with virtual time that has the images of a lab, which it builds if necessary. The guest ends with a
 * MissingFeatureFailure as soon as a node asks for something that its kernel lacks.
 * @param options.filesBytes The memory for the files that its nodes will get.
 * @throws UnsupportedLabError if the lab or the engine needs real time.
 */
export async function startLabGuest(
  engine: Engine,
  lab: Lab,
  emit: EventSink,
  options: Pick<GuestOptions, 'seed' | 'timeoutMs' | 'signal'> & { readonly filesBytes?: number },
): Promise<VirtualEngine> {
  const reason = explainRealTimeNeed(lab) ?? (await explainEngineLimit(engine));
  if (reason)
    throw new UnsupportedLabError(
      'needs-real-time',
      `${lab.name} needs real time: ${reason}`,
      'use `--clock real`, or `--clock auto` to choose for each lab',
    );
  await ensureLabImages(engine, lab, emit);
  const kernelImage = needsUmlModules(lab) ? UML_MODULES_IMAGE : NODE_IMAGE;
  const buildProblem = await createImageProvider(engine, (text) => emit({ type: 'note', text }))(kernelImage);
  if (buildProblem !== undefined)
    throw new GuestFailure('needs-real-time', 'the kernel of virtual time lacks the modules for iptables and nftables');
  const base = getImageTag(NODE_IMAGE);
  const others = [...new Set(getLabImages(lab).map(getImageTag))].filter((tag) => tag !== base);
  const nodesMb = lab.nodes.map(({ isBlank }) => (isBlank ? GUEST_MEMORY_MB.perBlankNode : GUEST_MEMORY_MB.perNode));
  const virtual = await startVirtualEngine(engine, {
    ...options,
    name: lab.name,
    images: [base, ...others],
    kernelImage: getImageTag(kernelImage),
    memoryMb: GUEST_MEMORY_MB.base + sum(nodesMb) + Math.ceil((options.filesBytes ?? 0) / 2 ** 20),
  });
  virtual.guest.onMissingFeature = ({ container, program, feature }) => {
    const labels = virtual.findLabels(container);
    const node = lab.nodes.find(({ name }) => name === labels?.[LABEL.node]);
    // The fabric filters only bridges.
    if (labels && !node) return;
    const request = { node, program, feature };
    if (!isOptionalFeature(lab, request)) virtual.guest.end(new MissingFeatureFailure(lab, request));
  };
  return virtual;
}

/** Returns why an engine cannot run a guest with virtual time. Undefined if it can. */
export async function explainEngineLimit(engine: Engine): Promise<string | undefined> {
  const { arch } = await engine.info();
  return arch === 'amd64' ? undefined : `User-Mode Linux does not run on ${arch}`;
}
