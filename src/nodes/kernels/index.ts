import { KERNELS, type KernelName } from '../../core/model/keywords.ts';
import { hostKernel } from './host.ts';
import type { Kernel } from './kernel.ts';
import { qemuKernel } from './qemu.ts';
import { umlKernel } from './uml.ts';

export { MISSING_FEATURES, MODULE_FEATURES, UML_MODULES_IMAGE } from './uml.ts';

/** Every kernel, in `auto`'s order of preference. */
export const kernels: Readonly<Record<KernelName, Kernel>> = { uml: umlKernel, host: hostKernel, qemu: qemuKernel };

/** The kernel for nodes whose NICs are taken over by a userspace program. */
export const PASSTHROUGH_KERNEL: KernelName = KERNELS.find((name) => kernels[name].supportsPassthrough) ?? KERNELS[0];

/** The kernel for which users can select a version or supply a build. */
export const CUSTOMIZABLE_KERNEL: KernelName = KERNELS.find((name) => kernels[name].validateCustomBuild) ?? KERNELS[0];

/** The kernel for nodes that do not need a guest kernel. */
export const HOST_KERNEL: KernelName = KERNELS.find((name) => !kernels[name].isGuest) ?? KERNELS[0];

/** The guest kernel that `auto` prefers. */
export const GUEST_KERNEL: KernelName = KERNELS.find((name) => kernels[name].isGuest) ?? KERNELS[0];
