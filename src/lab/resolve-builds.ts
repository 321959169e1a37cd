import { VERSIONED } from '../kernels/index.ts';
import type { CustomBuilds } from '../model/lab.ts';
import { KERNEL_VERSION, type KernelChoice, PROGRAM_VERSION, STOCK_KERNELS } from '../model/words.ts';
import { ok, type Result } from '../result.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';

/**
 * Returns the absolute path of a custom build. An error is a phrase to append to the build's name, such as "does not
 * exist".
 */
export type BuildLocator = (path: string, kind: 'file' | 'folder' | 'file or folder') => Result<string, string>;

/** Returns the lab-wide kernel choice. */
export function kernelOf({ kernel }: RawLab): KernelChoice {
  return typeof kernel === 'object' ? VERSIONED : (kernel ?? 'auto');
}

/** Resolves the custom builds, if any, and reports those that cannot be used. */
export function resolveBuilds(r: Resolver, find: BuildLocator = ok): CustomBuilds | undefined {
  const { kernel, builds } = r.raw;
  const at = (
    name: string | undefined,
    kind: Parameters<BuildLocator>[1],
    path: readonly string[],
  ): string | undefined => {
    if (name === undefined || (path[0] === 'builds' && PROGRAM_VERSION.test(name))) return name;
    const there = find(name, kind);
    if (there.ok) return there.value;
    r.wrong([...path], `"${name}" ${there.error}`);
    return undefined;
  };
  const version = typeof kernel === 'object' ? String(kernel.qemu) : undefined;
  if (version !== undefined && KERNEL_VERSION.test(version) && !STOCK_KERNELS.includes(version))
    r.wrong(
      ['kernel', VERSIONED],
      `no known Debian release ships kernel ${version}; expected ${STOCK_KERNELS.join(', ')}, or a folder`,
    );
  const qemu =
    version === undefined || KERNEL_VERSION.test(version) ? version : at(version, 'folder', ['kernel', VERSIONED]);
  const keepalived = at(builds?.keepalived, 'file or folder', ['builds', 'keepalived']);
  const frr = at(builds?.frr, 'folder', ['builds', 'frr']);
  if (qemu === undefined && keepalived === undefined && frr === undefined) return undefined;
  return { ...(qemu ? { qemu } : {}), ...(keepalived ? { keepalived } : {}), ...(frr ? { frr } : {}) };
}
