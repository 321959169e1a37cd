import { formatKniName, parseKniName } from '../../../core/model/kni.ts';
import type { Link } from '../../../core/model/lookup.ts';
import { getLinks, requireDefined } from '../../../core/model/lookup.ts';
import type { Device, LabNode } from '../../../core/model/node.ts';

/** Returns the DPVS name of an interface, such as dpdk0 for eth0. DPDK numbers ports in device order. */
export function formatDpdkPortName(index: number): string {
  return `dpdk${index}`;
}

/** Returns the DPVS name of a link. Bonds, VLANs and tunnels keep their lab-file names. */
export function getDpvsPort(node: LabNode, { name }: Pick<Link, 'name'>): string {
  const index = node.interfaces.findIndex((iface) => iface.name === name);
  return index < 0 ? name : (node.interfaces[index]?.port ?? parseKniName(name) ?? formatDpdkPortName(index));
}

/** Returns whether DPVS owns the director's NICs, rather than using packet sockets on kernel interfaces. */
export function isVirtio({ ports }: Pick<LabNode, 'ports'>): boolean {
  return ports === 'virtio';
}

/**
 * Returns the name of a link's KNI device. With virtio an interface has no other kernel device, so the two have the same
 * name.
 */
export function getKniDevice(node: LabNode, link: string): string {
  const isInterface = node.interfaces.some((iface) => iface.name === link);
  return isVirtio(node) && isInterface ? link : formatKniName(getDpvsPortByLinkName(node, link));
}

/** A bond of a node. */
export type Bond = Extract<Device, { kind: 'bond' }>;

/** Returns the bonds of a node. */
export function getBonds(node: LabNode): readonly Bond[] {
  return node.devices.filter((d): d is Bond => d.kind === 'bond');
}

/** Returns the ports that carry traffic: all bonds and all interfaces that are not in a bond. */
export function getActiveDpvsPorts(node: LabNode): readonly string[] {
  const slaves = getBonds(node).flatMap((bond) => bond.over);
  const interfaces = node.interfaces
    .filter((iface) => !slaves.includes(iface.name))
    .map((iface) => getDpvsPort(node, iface));
  return [...interfaces, ...getBonds(node).map((bond) => bond.name)];
}

/** Maps a DPVS port back to a link name. Returns the port name if no link matches. */
export function getLinkNameForPort(node: LabNode, port: string): string {
  return getLinks(node).find((link) => getDpvsPort(node, link) === port)?.name ?? port;
}

/** Returns the DPVS port for the named link, which must exist. */
export function getDpvsPortByLinkName(node: LabNode, name: string): string {
  return getDpvsPort(
    node,
    requireDefined(
      getLinks(node).find((l) => l.name === name),
      `link ${name} of ${node.name}`,
    ),
  );
}
