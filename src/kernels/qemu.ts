import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Image } from '../engine/images.ts';
import { ownNamed, type ProgramOverride } from '../engine/own-build.ts';
import type { CustomBuilds } from '../model/lab.ts';
import { KERNEL_VERSION, STOCK_KERNELS } from '../model/words.ts';
import { script } from '../shell.ts';
import { carrierOf, GUEST_DEVICES, guestCards, guestFiles, loadLine } from './guest.ts';
import type { Kernel } from './kernel.ts';

const NODE_MB = 256;
/** Guest memory with NIC passthrough, excluding huge pages. DPVS uses 75 MB of it. */
const GIVING_MB = 384;
/** Formats the memory argument of qemu.sh: `TOTAL_MB[,HUGE_PAGES_MB]`. */
function memory(hugeMb: number | undefined): string {
  return hugeMb === undefined ? String(NODE_MB) : `${GIVING_MB + hugeMb},${hugeMb}`;
}
/** Booting takes 3 to 5 s under TCG on an idle machine, and many times longer on a busy one. */
const TRIAL_S = 120;
/** A node running DPVS with NIC passthrough takes a minute to boot under TCG. */
const START_MS = 300_000;

function kernelNamed(builds: CustomBuilds | undefined): ProgramOverride | undefined {
  return ownNamed('LAB_QEMU', '--qemu', builds?.qemu);
}

/**
 * Returns the image options for the kernel set in LAB_QEMU or the lab file: a Debian kernel version, or a folder with
 * bzImage or vmlinux and lib/modules/NAME. The default is Debian's latest kernel.
 */
function ownKernel(builds?: CustomBuilds): Pick<Image, 'arguments' | 'brings'> {
  const named = kernelNamed(builds);
  if (!named || whyNoKernel(builds) !== undefined) return {};
  if (KERNEL_VERSION.test(named.value)) return { arguments: { KERNEL: named.value } };
  return { arguments: { KERNEL: 'brought' }, brings: resolve(named.value) };
}

/** Returns an error message if a custom kernel is specified but unusable. */
function whyNoKernel(builds?: CustomBuilds): string | undefined {
  const named = kernelNamed(builds);
  if (!named || STOCK_KERNELS.includes(named.value)) return undefined;
  const stock = `a version available in Debian (${STOCK_KERNELS.join(', ')})`;
  if (KERNEL_VERSION.test(named.value))
    return `${named.by} kernel ${named.value}, which is not in any known Debian release; specify ${stock}, or a folder with a custom kernel`;
  const folder = resolve(named.value);
  const has = (name: string) => existsSync(join(folder, name));
  if ((has('bzImage') || has('vmlinux')) && has('lib/modules')) return undefined;
  return `${named.by} ${folder}, which is missing bzImage or lib/modules; specify ${stock}, or a folder with both (make modules_install INSTALL_MOD_PATH=${folder})`;
}

/** A stock distribution kernel, run by QEMU inside the node's container. */
export const qemu: Kernel = {
  name: 'qemu',
  own: true,
  givesCards: true,
  image: (on, builds) => ({ name: 'qemu', on, ...ownKernel(builds) }),
  missing: whyNoKernel,
  needs: {
    // virtiofsd drops its groups and capabilities, and acts for the guest's users
    capabilities: ['NET_ADMIN', 'NET_RAW', 'SETGID', 'SETPCAP', 'SETUID'],
    devices: ['/dev/net/tun'],
    tmpfs: { '/dev/shm': 'exec,size=1g' },
    writableNetSysctls: true,
    memoryMb: 640,
  },
  takesMb: 250,
  leastStartMs: START_MS,
  process: 'qemu-system',
  programs: ['/usr/local/bin/qemu-system', '/usr/libexec/virtiofsd', '/boot/vmlinux', '/usr/local/bin/guest-init'],
  devices: GUEST_DEVICES,
  version: async (_engine, tried) => tried(),
  capabilities: (programs) => programs.filter((c) => ['CHOWN', 'DAC_OVERRIDE', 'FOWNER'].includes(c)),
  load: (modules) => modules.map(loadLine),
  files: (node, hugeMb) =>
    guestFiles(node, { script: 'qemu', memory: memory(hugeMb), attached: 'tap', given: hugeMb !== undefined }),
  cards: guestCards,
  carrier: carrierOf,
  probe: ({ modules, scripts, hugeMb }) =>
    script('try-guest', 'qemu', memory(hugeMb), String(TRIAL_S), scripts.join(' '), ...modules.map(loadLine)),
};
