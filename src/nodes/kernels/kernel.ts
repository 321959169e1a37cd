import type { KernelName, OptionalKernelFeature } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import type { ContainerRequirements, LabNode } from '../../core/model/node.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { KernelModule } from '../base/node-config.ts';
import type { Image } from '../images/images.ts';

/** Whether a kernel works on this engine, with an explanation. */
export interface KernelAvailability {
  readonly usable: boolean;
  readonly version: string;
  readonly reason: string;
}

/** The commands that create a node's interfaces, run before any other configuration. */
export interface InterfaceSetup {
  /** Lines of `ip -batch`. */
  readonly ip: readonly string[];
  /** Lines of `tc -batch`. */
  readonly tc: readonly string[];
  /** Devices whose offloads must be disabled, so that they send complete frames. */
  readonly offload: readonly string[];
}

/** A test of whether a kernel has the required features. */
export interface CapabilityProbe {
  /** Modules that must exist. */
  readonly modules: readonly KernelModule[];
  /** Scripts in the image to run on the kernel. Each fails if a feature is missing. */
  readonly scripts: readonly string[];
  readonly successMessage: string;
  /** Tells the user what is required if the probe fails. */
  readonly requirementHint: string;
  /** Huge page memory for a program that takes over the node's NICs. Absent if the kernel drives them. */
  readonly hugePagesMb?: number;
}

/** What a kernel is probed for: a driver, a node's requirements, or both. */
export interface KernelProbeTarget {
  /** A unique name, used as a cache key. */
  readonly name: string;
  readonly capabilityProbe: CapabilityProbe;
  readonly features?: readonly OptionalKernelFeature[];
  /** What its containers need beyond the kernel's needs. */
  readonly needs: Pick<ContainerRequirements, 'memoryMb' | 'devices'>;
  /** The image to run the probe in. */
  image(): Image;
}

/** A small guest kernel that the fabric inserts into a link to shape a node's outgoing traffic. */
export interface NetemHop {
  /** What the fabric's container needs for it. */
  readonly needs: ContainerRequirements;
  /**
   * The hop's init script, started through a symlink in the hop's folder. It forwards frames between both ends, applies
   * the settings in that folder's `netem` file, and then writes the file `shown`.
   */
  readonly init: string;
  /** Returns the command that boots the hop between the node-side and segment-side tap devices. */
  command(init: string, taps: readonly [node: string, segment: string], mtu: number): readonly string[];
}

/**
 * The kernel that provides a node's network stack. It is transparent to modes, drivers and checks: interfaces have the
 * names from the lab file, and commands run on that kernel.
 */
export interface Kernel {
  readonly name: KernelName;
  /** True for a guest kernel that boots with the node, false for the shared host kernel. */
  readonly isGuest: boolean;
  /** Returns the layer that gives a node's image this kernel with these features, or undefined if none is needed. */
  getLayer?(features: readonly OptionalKernelFeature[], builds?: CustomBuilds): Omit<Image, 'parent'> | undefined;
  /** The features that it is known to lack, so that no image has to be built to find that out. */
  readonly missingFeatures?: readonly OptionalKernelFeature[];
  /** Returns an error message if a user-supplied kernel is unusable. */
  validateCustomBuild?(builds?: CustomBuilds): string | undefined;
  /** What the container needs, whatever runs in it. */
  readonly needs: ContainerRequirements;
  /** Whether a userspace program can take over the NICs, as DPDK drivers require. */
  readonly supportsPassthrough: boolean;
  /** Host memory used per node, as measured plus a margin. */
  readonly estimatedMemoryMb: number;
  /** Whether the CPU is emulated. */
  readonly isEmulated?: boolean;
  /** Lower bound for the boot timeout, for kernels that may run under CPU emulation. */
  readonly minBootTimeoutMs?: number;
  /** The name of a guest kernel's process in the container. */
  readonly processName?: string;
  /** The kernel's files in the image. User files cannot replace them. */
  readonly programs: readonly string[];
  /** Device names that the kernel uses internally. */
  readonly devices?: RegExp;
  /** Returns the kernel version, from either the host's version or the probe output. */
  version(hostVersion: string, probeVersion: () => Promise<string>): Promise<string>;
  /**
   * Selects which of the programs' capabilities the container needs. Programs already have all privileges inside a
   * guest kernel.
   */
  capabilities(programs: readonly string[]): readonly string[];
  /** Returns the commands that load kernel modules. Arguments contain no spaces. */
  buildModuleCommands(modules: readonly KernelModule[]): readonly string[];
  /** Returns the files needed to boot the kernel. See `CapabilityProbe` for huge pages. */
  files(node: LabNode, hugePagesMb?: number): Readonly<Record<string, string>>;
  /** Returns the commands that create a node's interfaces. */
  buildInterfaces(node: LabNode): InterfaceSetup;
  /** Set if this kernel can serve as a netem hop. */
  readonly hop?: NetemHop;
  /**
   * Returns a command that prints the kernel version and exits with 0 if the probe succeeds. Run it in a container
   * created with `needs`.
   */
  buildProbeCommand(capabilityProbe: CapabilityProbe): readonly string[];
}

/** The description and probe script of each kernel feature. */
const FEATURE_PROBES: Record<OptionalKernelFeature, { description: string; script: readonly string[] }> = {
  netfilter: { description: 'iptables and nftables', script: scriptCommand('try-netfilter') },
  sctp: { description: 'SCTP', script: scriptCommand('try-sctp') },
  processes: { description: 'process events', script: scriptCommand('try-processes') },
  dummy: { description: 'dummy devices', script: scriptCommand('try-dummy') },
  twos: { description: 'the twos scheduler', script: scriptCommand('try-twos') },
  namespaces: { description: 'network namespaces', script: scriptCommand('try-namespaces') },
  arptables: { description: 'arptables', script: scriptCommand('try-arptables') },
  'socket-kill': { description: 'socket destruction (ss -K)', script: scriptCommand('try-socket-kill') },
  // Every guest kernel has them.
  'global-sysctls': { description: 'global sysctls', script: [] },
};

/** Combines an optional driver and a node's required features into one probe target. */
export function buildKernelProbeTarget(
  driver: KernelProbeTarget | undefined,
  needs: readonly OptionalKernelFeature[],
  image: () => Image,
): KernelProbeTarget {
  const features = [...new Set(needs)].sort();
  if (driver && features.length === 0) return driver;
  const description = features.map((need) => FEATURE_PROBES[need].description).join(', ');
  const probe = driver?.capabilityProbe;
  return {
    name: [driver?.name, ...features].filter(Boolean).join('+'),
    features,
    capabilityProbe: {
      modules: probe?.modules ?? [],
      scripts: [...(probe?.scripts ?? []), ...features.flatMap((need) => FEATURE_PROBES[need].script)],
      successMessage: [probe?.successMessage, `supports ${description}`].filter(Boolean).join('; '),
      requirementHint: [probe?.requirementHint, `a kernel with ${description} is required`].filter(Boolean).join('; '),
    },
    needs: driver?.needs ?? { memoryMb: 0, devices: [] },
    image: driver ? () => driver.image() : image,
  };
}
