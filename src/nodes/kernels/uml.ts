import type { OptionalKernelFeature } from '../../core/model/keywords.ts';
import type { LabNode } from '../../core/model/node.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { type Image, NODE_IMAGE } from '../images/images.ts';
import { defineGuest, noticesCarrier } from './guest.ts';
import type { Kernel, NetemHop } from './kernel.ts';

/** What Debian's build has only with the modules of images/uml-modules. */
export const MODULE_FEATURES: readonly OptionalKernelFeature[] = ['netfilter', 'twos'];
/** What it cannot have, because that would change the kernel itself. */
export const MISSING_FEATURES: readonly OptionalKernelFeature[] = ['processes', 'arptables', 'socket-kill'];

const MODULES_LAYER = {
  ...NODE_IMAGE,
  name: 'uml-modules',
  description: 'iptables and nftables for User-Mode Linux, which takes a minute or two',
};
/** The node image with those modules. */
export const UML_MODULES_IMAGE: Image = { ...MODULES_LAYER, parent: NODE_IMAGE };

const GUEST_MEMORY_MB = 192;
/** A netem hop is a guest that is inserted into a link to delay or shape its traffic. It only forwards frames. */
const HOP_MEMORY_MB = 64;

const CONTAINER_REQUIREMENTS: Kernel['needs'] = {
  capabilities: ['NET_ADMIN', 'NET_RAW'],
  devices: ['/dev/net/tun'],
  tmpfs: { '/dev/shm': 'exec,size=1g' },
  writableNetSysctls: true,
  memoryMb: 512,
};

const hop: NetemHop = {
  needs: CONTAINER_REQUIREMENTS,
  init: scriptCommand('hop-init')[0],
  command: (init, taps, mtu) =>
    scriptCommand('uml', String(HOP_MEMORY_MB), init, ...taps.map((tap) => `tap,${tap},${mtu}`)),
};

/**
 * Chooses how guest NICs attach to their links. A packet socket is fastest, but it receives its own frames, which would
 * loop through a bridge, and the host kernel strips VLAN tags before it sees them. It passes no carrier either. Nodes that
 * stack devices or notice a cut link therefore use a bridged tap, configured to pass LACP too.
 */
function chooseTransport(node: LabNode): 'raw' | 'tap' {
  return node.isBlank || noticesCarrier(node) ? 'tap' : 'raw';
}

/** User-Mode Linux: a guest kernel that runs as a process in the node's container. x86-64 only. */
export const umlKernel: Kernel = {
  ...defineGuest({
    name: 'uml',
    supportsPassthrough: false,
    formatMemory: () => String(GUEST_MEMORY_MB),
    chooseTransport,
    probeTimeoutSeconds: 10,
  }),
  getLayer: (features) => (features.some((feature) => MODULE_FEATURES.includes(feature)) ? MODULES_LAYER : undefined),
  missingFeatures: MISSING_FEATURES,
  needs: CONTAINER_REQUIREMENTS,
  estimatedMemoryMb: 100,
  processName: 'linux.uml',
  programs: ['/usr/bin/linux.uml', '/usr/local/bin/guest-init', '/usr/local/bin/guest-watch'],
  hop,
};
