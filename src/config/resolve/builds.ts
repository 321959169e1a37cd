import { KERNEL_VERSION_PATTERN, type KernelChoice, STOCK_KERNELS } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { CUSTOMIZABLE_KERNEL } from '../../nodes/kernels/index.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { Resolver } from './resolver.ts';

/** Returns the lab-wide kernel choice. */
export function getLabKernelChoice({ kernel }: RawLab): KernelChoice {
  return typeof kernel === 'object' ? CUSTOMIZABLE_KERNEL : (kernel ?? 'auto');
}

/** Resolves the custom builds, if any, and reports those that cannot be used. */
export function resolveBuilds(resolver: Resolver): CustomBuilds | undefined {
  const { kernel, builds } = resolver.raw;
  const version = typeof kernel === 'object' ? String(kernel.qemu) : undefined;
  if (version !== undefined && KERNEL_VERSION_PATTERN.test(version) && !STOCK_KERNELS.includes(version))
    resolver.reportError(
      ['kernel', CUSTOMIZABLE_KERNEL],
      `no known Debian release ships kernel ${version}; expected ${STOCK_KERNELS.join(', ')}, or a folder`,
    );
  const qemu =
    version === undefined || KERNEL_VERSION_PATTERN.test(version)
      ? version
      : resolver.locateBuild(version, 'folder', ['kernel', CUSTOMIZABLE_KERNEL]);
  const keepalived =
    builds?.keepalived && resolver.resolveBuild(builds.keepalived, 'file or folder', ['builds', 'keepalived']);
  const frr = builds?.frr && resolver.resolveBuild(builds.frr, 'folder', ['builds', 'frr']);
  if (qemu === undefined && keepalived === undefined && frr === undefined) return undefined;
  return { ...(qemu ? { qemu } : {}), ...(keepalived ? { keepalived } : {}), ...(frr ? { frr } : {}) };
}
