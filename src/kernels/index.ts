import { KERNELS, type KernelName } from '../model/words.ts';
import { host } from './host.ts';
import type { Kernel } from './kernel.ts';
import { qemu } from './qemu.ts';
import { uml } from './uml.ts';

/** Every kernel, in `auto`'s order of preference. */
export const kernels: Readonly<Record<KernelName, Kernel>> = { uml, host, qemu };

/** The kernel for nodes whose NICs are taken over by a userspace program. */
export const GIVING: KernelName = KERNELS.find((name) => kernels[name].givesCards) ?? KERNELS[0];

/** The kernel for which users can select a version or supply a build. */
export const VERSIONED: KernelName = KERNELS.find((name) => kernels[name].missing) ?? KERNELS[0];

/** The kernel for nodes that do not need a guest kernel. */
export const PLAIN: KernelName = KERNELS.find((name) => !kernels[name].own) ?? KERNELS[0];
