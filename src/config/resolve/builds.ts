import { ok, type Result } from '../../core/errors/result.ts';
import {
  KERNEL_VERSION_PATTERN,
  type KernelChoice,
  PROGRAM_VERSION_PATTERN,
  STOCK_KERNELS,
} from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { CUSTOMIZABLE_KERNEL } from '../../nodes/kernels/index.ts';
import type { RawLab } from '../schema/lab.ts';
import type { Resolver } from './resolver.ts';

/**
 * Returns the absolute path of a custom build. An error is a phrase to append to the build's name, such as "does not
 * exist".
 */
export type BuildLocator = (path: string, kind: 'file' | 'folder' | 'file or folder') => Result<string, string>;

/** Returns the lab-wide kernel choice. */
export function getLabKernelChoice({ kernel }: RawLab): KernelChoice {
  return typeof kernel === 'object' ? CUSTOMIZABLE_KERNEL : (kernel ?? 'auto');
}

/** Resolves the custom builds, if any, and reports those that cannot be used. */
export function resolveBuilds(resolver: Resolver, find: BuildLocator = ok): CustomBuilds | undefined {
  const { kernel, builds } = resolver.raw;
  const locate = (
    name: string | undefined,
    kind: Parameters<BuildLocator>[1],
    path: readonly string[],
  ): string | undefined => {
    if (name === undefined || (path[0] === 'builds' && PROGRAM_VERSION_PATTERN.test(name))) return name;
    const result = find(name, kind);
    if (result.ok) return result.value;
    resolver.reportError([...path], `"${name}" ${result.error}`);
    return undefined;
  };
  const version = typeof kernel === 'object' ? String(kernel.qemu) : undefined;
  if (version !== undefined && KERNEL_VERSION_PATTERN.test(version) && !STOCK_KERNELS.includes(version))
    resolver.reportError(
      ['kernel', CUSTOMIZABLE_KERNEL],
      `no known Debian release ships kernel ${version}; expected ${STOCK_KERNELS.join(', ')}, or a folder`,
    );
  const qemu =
    version === undefined || KERNEL_VERSION_PATTERN.test(version)
      ? version
      : locate(version, 'folder', ['kernel', CUSTOMIZABLE_KERNEL]);
  const keepalived = locate(builds?.keepalived, 'file or folder', ['builds', 'keepalived']);
  const frr = locate(builds?.frr, 'folder', ['builds', 'frr']);
  if (qemu === undefined && keepalived === undefined && frr === undefined) return undefined;
  return { ...(qemu ? { qemu } : {}), ...(keepalived ? { keepalived } : {}), ...(frr ? { frr } : {}) };
}
