import type { LabNode } from '../model/node.ts';
import { script } from '../shell.ts';
import { carrierOf, GUEST_DEVICES, guestCards, guestFiles, isWhole, loadLine } from './guest.ts';
import type { Kernel, NetemHop } from './kernel.ts';

const NODE_MB = 192;
/** A netem hop only forwards frames. */
const HOP_MB = 64;
const TRIAL_S = 10;

const NEEDS: Kernel['needs'] = {
  capabilities: ['NET_ADMIN', 'NET_RAW'],
  devices: ['/dev/net/tun'],
  tmpfs: { '/dev/shm': 'exec,size=1g' },
  writableNetSysctls: true,
  memoryMb: 512,
};

const hop: NetemHop = {
  needs: NEEDS,
  init: script('hop-init')[0],
  command: (init, taps, mtu) => script('uml', String(HOP_MB), init, ...taps.map((tap) => `tap,${tap},${mtu}`)),
};

/** With hostfs, the guest's file operations run with the container's privileges. */
const FILE_CAPABILITIES: readonly string[] = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER'];

/**
 * Chooses how guest NICs attach to their links. A packet socket is fastest, but it receives its own frames, which would
 * loop through a bridge, and the host kernel strips VLAN tags before it sees them. Nodes that stack devices therefore
 * use a bridged tap, configured to pass LACP too.
 */
function attached(node: LabNode): 'raw' | 'tap' {
  return isWhole(node) ? 'tap' : 'raw';
}

/** User-Mode Linux: a guest kernel that runs as a process in the node's container. x86-64 only. */
export const uml: Kernel = {
  name: 'uml',
  own: true,
  givesCards: false,
  needs: NEEDS,
  takesMb: 100,
  process: 'linux.uml',
  programs: ['/usr/bin/linux.uml', '/usr/local/bin/guest-init'],
  devices: GUEST_DEVICES,
  version: async (_engine, tried) => tried(),
  capabilities: (programs) => programs.filter((c) => FILE_CAPABILITIES.includes(c)),
  load: (modules) => modules.map(loadLine),
  files: (node) => guestFiles(node, { script: 'uml', memory: String(NODE_MB), attached: attached(node) }),
  cards: guestCards,
  carrier: carrierOf,
  hop,
  probe: ({ modules, scripts }) =>
    script('try-guest', 'uml', String(NODE_MB), String(TRIAL_S), scripts.join(' '), ...modules.map(loadLine)),
};
