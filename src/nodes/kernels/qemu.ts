import { join, resolve } from 'node:path';
import { KERNEL_VERSION_PATTERN, STOCK_KERNELS } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { pathExists } from '../../core/util/safe-read.ts';
import { resolveProgramOverride } from '../images/custom-build.ts';
import type { Image } from '../images/images.ts';
import { defineGuest } from './guest.ts';
import type { Kernel } from './kernel.ts';

const GUEST_MEMORY_MB = 256;
/** Guest memory with NIC passthrough, excluding huge pages. DPVS uses 75 MB of it. */
const PASSTHROUGH_MEMORY_MB = 384;
/** Formats the memory argument of qemu.sh: `TOTAL_MB[,HUGE_PAGES_MB]`. */
function formatMemoryArg(hugePagesMb: number | undefined): string {
  return hugePagesMb === undefined ? String(GUEST_MEMORY_MB) : `${PASSTHROUGH_MEMORY_MB + hugePagesMb},${hugePagesMb}`;
}
/** A node running DPVS with NIC passthrough takes half a minute to boot under TCG. */
const BOOT_TIMEOUT_MS = 300_000;

/**
 * Returns the image options for the kernel set in LAB_QEMU or the lab file: a Debian kernel version, or a folder with
 * bzImage or vmlinux and lib/modules/NAME. The default is Debian's latest kernel.
 */
function getCustomKernelOptions(builds?: CustomBuilds): Pick<Image, 'arguments' | 'customFiles'> {
  const override = resolveProgramOverride('qemu', builds);
  if (!override || validateCustomKernel(builds) !== undefined) return {};
  if (KERNEL_VERSION_PATTERN.test(override.value)) return { arguments: { KERNEL: override.value } };
  return { arguments: { KERNEL: 'custom' }, customFiles: resolve(override.value) };
}

/** Returns an error message if a custom kernel is specified but unusable. */
function validateCustomKernel(builds?: CustomBuilds): string | undefined {
  const override = resolveProgramOverride('qemu', builds);
  if (!override || STOCK_KERNELS.includes(override.value)) return undefined;
  const stock = `a version available in Debian (${STOCK_KERNELS.join(', ')})`;
  if (KERNEL_VERSION_PATTERN.test(override.value))
    return `${override.origin} kernel ${override.value}, which is not in any known Debian release; specify ${stock}, or a folder with a custom kernel`;
  const folder = resolve(override.value);
  const has = (name: string) => pathExists(join(folder, name));
  if ((has('bzImage') || has('vmlinux')) && has('lib/modules')) return undefined;
  return `${override.origin} ${folder}, which is missing bzImage or lib/modules; specify ${stock}, or a folder with both (make modules_install INSTALL_MOD_PATH=${folder})`;
}

/** A stock distribution kernel, run by QEMU inside the node's container. */
export const qemuKernel: Kernel = {
  ...defineGuest({
    name: 'qemu',
    supportsPassthrough: true,
    formatMemory: formatMemoryArg,
    chooseTransport: () => 'tap',
    // Booting takes 3 to 5 s under TCG on an idle machine, and many times longer on a busy one.
    probeTimeoutSeconds: 120,
  }),
  isEmulated: true,
  getLayer: (_features, builds) => ({ name: 'qemu', ...getCustomKernelOptions(builds) }),
  validateCustomBuild: validateCustomKernel,
  needs: {
    // virtiofsd drops its groups and capabilities, and acts for the guest's users
    capabilities: ['NET_ADMIN', 'NET_RAW', 'SETGID', 'SETPCAP', 'SETUID'],
    devices: ['/dev/net/tun'],
    tmpfs: { '/dev/shm': 'exec,size=1g' },
    writableNetSysctls: true,
    memoryMb: 768,
  },
  estimatedMemoryMb: 250,
  minBootTimeoutMs: BOOT_TIMEOUT_MS,
  processName: 'qemu-system',
  programs: ['/usr/local/bin/qemu-system', '/usr/libexec/virtiofsd', '/boot/vmlinux', '/usr/local/bin/guest-init'],
};
