// Code shared by guest kernels. A guest kernel runs as a process in the node's container and has one NIC per link
// (vec1, vec2, ...). vec0 is the management link.

import { isBehindKni } from '../../core/model/dpvs.ts';
import { DEFAULT_MTU, getInitialMac } from '../../core/model/lookup.ts';
import type { Interface, LabNode } from '../../core/model/node.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { buildMtuCommands } from '../base/devices.ts';
import { type KernelModule, renderLines } from '../base/node-config.ts';
import type { InterfaceSetup, Kernel } from './kernel.ts';

/** Device names used internally by a guest and its container. */
const GUEST_DEVICES = /^(plug\d+|vec\d+|tap\d+|wire\d+|mgmt0)$/;

/** Returns the name that a guest kernel gives to the NIC of an interface. */
export function formatGuestNic(interfaceIndex: number): string {
  return `vec${interfaceIndex + 1}`;
}

/** Returns whether a node must notice a cut link: it has the key `carrier`, or stacks devices on its interfaces. */
export function noticesCarrier(node: LabNode): boolean {
  const stacksDevices = node.devices.some(({ kind }) => kind === 'bond' || kind === 'vlan' || kind === 'bridge');
  return node.carrier || stacksDevices;
}

/**
 * A guest's NIC reports neither speed nor carrier, which LACP needs, so such nodes use veth pairs as interfaces. A blank node
 * must look like a machine, and its kernel can set the carrier of the NIC itself.
 */
function needsVethInterfaces(node: LabNode): boolean {
  return noticesCarrier(node) && !node.isBlank;
}

/** Creates an interface as a veth pair, and redirects frames between its peer and the guest NIC. */
function buildVethInterface(iface: Interface, index: number): InterfaceSetup {
  const guestNic = `vec${index}`;
  // Setting the peer down removes the interface's carrier.
  const peer = `plug${index}`;
  const redirect = (from: string, to: string) => [
    `qdisc replace dev ${from} clsact`,
    `filter add dev ${from} ingress prio 1 protocol all matchall action mirred egress redirect dev ${to}`,
  ];
  return {
    ip: [
      `link add ${iface.name} address ${iface.mac} type veth peer name ${peer}`,
      ...[guestNic, peer].map((d) => `link set ${d} addrgenmode none promisc on arp off up`),
      ...buildMtuCommands({ ...iface, name: peer }),
    ],
    tc: [...redirect(guestNic, peer), ...redirect(peer, guestNic)],
    offload: [iface.name, peer],
  };
}

/** Returns the commands that create a guest's interfaces. */
function buildGuestInterfaces(node: LabNode): InterfaceSetup {
  if (!needsVethInterfaces(node)) {
    const ip = node.interfaces.map(({ name, mac }, i) => `link set ${formatGuestNic(i)} name ${name} address ${mac}`);
    // UML's driver cannot transmit GRO-merged packets: it forwards them with a zeroed payload.
    return { ip, tc: [], offload: node.interfaces.map(({ name }) => name) };
  }
  const setups = node.interfaces.map((iface, i) => buildVethInterface(iface, i + 1));
  return {
    ip: setups.flatMap((p) => p.ip),
    tc: setups.flatMap((p) => p.tc),
    offload: setups.flatMap((p) => p.offload),
  };
}

/** How a guest kernel is started. Its name is also that of its launch script. */
interface GuestOptions extends Pick<Kernel, 'name' | 'supportsPassthrough'> {
  /** Formats the memory argument of the launch script. */
  readonly formatMemory: (hugePagesMb: number | undefined) => string;
  readonly chooseTransport: (node: LabNode) => 'raw' | 'tap';
  readonly probeTimeoutSeconds: number;
}

/** The guest's file operations run with the container's privileges. */
const FILE_CAPABILITIES = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'FSETID'];

/** Returns enough for apt and Pacemaker, beside the pools of a data plane. It is allocated on demand. */
export function getBlankMemoryMb(node: LabNode): number {
  return isBehindKni(node) ? 2048 : 1024;
}

/** Returns the parts of a `Kernel` that all guests share. */
export function defineGuest(options: GuestOptions) {
  const { name, supportsPassthrough, formatMemory, chooseTransport, probeTimeoutSeconds } = options;
  return {
    name,
    supportsPassthrough,
    isGuest: true,
    devices: GUEST_DEVICES,
    version: (_hostVersion, probeVersion) => probeVersion(),
    capabilities: (programs) => programs.filter((c) => FILE_CAPABILITIES.includes(c)),
    buildModuleCommands: (modules) => modules.map(buildModprobeCommand),
    // boot.sh reads the launch script, the memory size, and each NIC's transport and MTU. A passthrough NIC also gets
    // its MAC address and one queue per worker.
    files(node, hugePagesMb) {
      const nics = node.interfaces.map((i) => {
        const passthrough = supportsPassthrough && hugePagesMb ? [getInitialMac(node, i), node.workers ?? 1] : [];
        return [chooseTransport(node), i.name, i.mtu ?? DEFAULT_MTU, ...passthrough].join(' ');
      });
      const memory = node.isBlank ? getBlankMemoryMb(node) : formatMemory(hugePagesMb);
      const carrier = noticesCarrier(node) || hugePagesMb !== undefined ? ' carrier' : '';
      return { '/lab/kernel': `${name} ${memory}${carrier}\n`, '/lab/guest': renderLines(nics) };
    },
    buildInterfaces: buildGuestInterfaces,
    buildProbeCommand({ modules, scripts, hugePagesMb }) {
      const args = [name, formatMemory(hugePagesMb), String(probeTimeoutSeconds), scripts.join(' ')];
      return scriptCommand('try-guest', ...args, ...modules.map(buildModprobeCommand));
    },
  } satisfies Partial<Kernel>;
}

/** Returns the line that loads a module with its dependencies and options. */
function buildModprobeCommand({ name, companions, options }: KernelModule): string {
  if (companions) return `modprobe -a ${[name, ...companions].join(' ')}`;
  return `modprobe ${name}${options === undefined ? '' : ` ${options}`}`;
}
