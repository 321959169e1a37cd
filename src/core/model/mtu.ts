import type { Lab } from './lab.ts';
import type { Interface, LabNode } from './node.ts';

/** The default Ethernet MTU in bytes (RFC 894). */
export const DEFAULT_MTU = 1500;
/** The smallest MTU of a link that carries IPv6 (RFC 8200 §5). */
export const MIN_IPV6_MTU = 1280;

export function getSegmentMtu(lab: Pick<Lab, 'segments'>, name: string): number {
  return lab.segments.find((s) => s.name === name)?.mtu ?? DEFAULT_MTU;
}

/** Returns the MTU of an interface, which its bond may lower. */
export function getInterfaceMtu(node: Pick<LabNode, 'devices'>, iface: Interface): number {
  const bond = node.devices.find((d) => d.kind === 'bond' && d.over.includes(iface.name));
  return bond?.mtu ?? iface.mtu ?? DEFAULT_MTU;
}

/**
 * Returns whether any segment, interface or device has a custom MTU, in which case the path MTU of services matters.
 */
export function hasCustomMtu(lab: Pick<Lab, 'segments' | 'nodes'>): boolean {
  return (
    lab.segments.some((s) => s.mtu !== undefined) ||
    lab.nodes.some((n) => [...n.interfaces, ...n.devices].some((l) => l.mtu !== undefined))
  );
}
