import type { Link } from '../../model/lookup.ts';
import { found, linksOf } from '../../model/lookup.ts';
import type { Device, LabNode } from '../../model/node.ts';

/** Returns the DPVS name of an interface, such as dpdk0 for eth0. DPDK numbers ports in device order. */
export function portName(index: number): string {
  return `dpdk${index}`;
}

/** Returns the DPVS name of a link. Bonds, VLANs and tunnels keep their lab-file names. */
export function portOf(node: LabNode, { name }: Pick<Link, 'name'>): string {
  const index = node.interfaces.findIndex((card) => card.name === name);
  return index < 0 ? name : portName(index);
}

/** Returns the default kernel name of a port's KNI device. */
export function kniName(port: string): string {
  return `${port}.kni`;
}

/** Returns whether DPVS owns the director's NICs, rather than using packet sockets on kernel interfaces. */
export function isVirtio({ ports }: Pick<LabNode, 'ports'>): boolean {
  return ports === 'virtio';
}

/**
 * Returns the name of an interface's KNI device. With virtio it is the only kernel device, so it has the interface's
 * name.
 */
export function kniOf(node: LabNode, card: string): string {
  return isVirtio(node) ? card : kniName(portNamed(node, card));
}

/** A bond of a node. */
export type Bond = Extract<Device, { kind: 'bond' }>;

/** Returns the bonds of a node. */
export function bondsOf(node: LabNode): readonly Bond[] {
  return node.devices.filter((d): d is Bond => d.kind === 'bond');
}

/** Returns the ports that carry traffic: all bonds and all interfaces that are not in a bond. */
export function openPorts(node: LabNode): readonly string[] {
  const slaves = bondsOf(node).flatMap((bond) => bond.over);
  const cards = node.interfaces.filter((card) => !slaves.includes(card.name)).map((card) => portOf(node, card));
  return [...cards, ...bondsOf(node).map((bond) => bond.name)];
}

/** Maps a DPVS port back to a link name. Returns the port name if no link matches. */
export function linkOfPort(node: LabNode, port: string): string {
  return linksOf(node).find((link) => portOf(node, link) === port)?.name ?? port;
}

/** Returns the DPVS port for the named link, which must exist. */
export function portNamed(node: LabNode, name: string): string {
  return portOf(
    node,
    found(
      linksOf(node).find((l) => l.name === name),
      `link ${name} of ${node.name}`,
    ),
  );
}
