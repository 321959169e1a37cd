import { firstMacOf } from '../model/lookup.ts';
import { WIRE_MTU } from '../model/mtu.ts';
import type { Interface, LabNode } from '../model/node.ts';
import { mtuLine } from '../nodes/devices.ts';
import type { KernelModule } from '../nodes/modules.ts';
import type { InterfaceSetup } from './kernel.ts';

/**
 * Code shared by guest kernels. A guest kernel runs as a process in the node's container and has one NIC per link
 * (vec1, vec2, ...). vec0 is the management link.
 */

/** Device names used internally by a guest and its container. */
export const GUEST_DEVICES = /^(plug\d+|vec\d+|tap\d+|wire\d+|mgmt0)$/;

/**
 * Returns whether a node stacks devices on its interfaces or monitors their carrier. The guest NIC driver reports
 * neither speed nor carrier, which LACP needs, so such nodes use veth pairs as interfaces.
 */
export function isWhole(node: LabNode): boolean {
  return node.carrier || node.devices.some((d) => d.kind === 'bond' || d.kind === 'vlan' || d.kind === 'bridge');
}

/** Returns the name of an interface's veth peer. Setting the peer down removes the interface's carrier. */
function plug(index: number): string {
  return `plug${index}`;
}

/** Returns the device that controls an interface's carrier, if there is one. */
export function carrierOf(node: LabNode, card: Interface): string | undefined {
  return isWhole(node) ? plug(node.interfaces.findIndex((i) => i.name === card.name) + 1) : undefined;
}

/** Creates an interface as a veth pair, and redirects frames between its peer and the guest NIC. */
function wholeCard(card: Interface, index: number): InterfaceSetup {
  const [driver, far] = [`vec${index}`, plug(index)];
  const hand = (from: string, to: string) => [
    `qdisc replace dev ${from} clsact`,
    `filter add dev ${from} ingress prio 1 protocol all matchall action mirred egress redirect dev ${to}`,
  ];
  return {
    ip: [
      `link add ${card.name} address ${card.mac} type veth peer name ${far}`,
      ...[driver, far].map((d) => `link set ${d} addrgenmode none promisc on arp off up`),
      ...mtuLine({ ...card, name: far }),
    ],
    tc: [...hand(driver, far), ...hand(far, driver)],
    offload: [card.name, far],
  };
}

/** Returns the commands that create a guest's interfaces. */
export function guestCards(node: LabNode): InterfaceSetup {
  const parts = node.interfaces.map((card, i) =>
    isWhole(node)
      ? wholeCard(card, i + 1)
      : {
          ip: [`link set vec${i + 1} name ${card.name} address ${card.mac}`],
          tc: [],
          // UML's driver cannot transmit GRO-merged packets: it forwards them with a zeroed payload.
          offload: [card.name],
        },
  );
  return {
    ip: parts.flatMap((p) => p.ip),
    tc: parts.flatMap((p) => p.tc),
    offload: parts.flatMap((p) => p.offload),
  };
}

/**
 * Builds the files that boot.sh reads to start a guest: the launch script, the memory size, and each NIC's transport
 * and MTU. A passthrough NIC also gets its MAC address and one queue per worker.
 */
export function guestFiles(
  node: LabNode,
  {
    script,
    memory,
    attached,
    given = false,
  }: { script: string; memory: string; attached: 'raw' | 'tap'; given?: boolean },
): Readonly<Record<string, string>> {
  return {
    '/lab/kernel': `${script} ${memory}\n`,
    '/lab/guest': node.interfaces
      .map(
        (i) =>
          `${[attached, i.name, i.mtu ?? WIRE_MTU, ...(given ? [firstMacOf(node, i), node.workers ?? 1] : [])].join(' ')}\n`,
      )
      .join(''),
  };
}

/** Returns the line that loads a module with its dependencies and options. */
export function loadLine({ name, also, options }: KernelModule): string {
  return also
    ? `modprobe -a ${[name, ...also].join(' ')}`
    : `modprobe ${name}${options === undefined ? '' : ` ${options}`}`;
}
