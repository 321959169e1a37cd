// Which of DPVS, the kernel and keepalived configures what on a director.
import {
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getLinks,
  getNodeAddresses,
  getNodeVrrpInstances,
  type Link,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import type { DriverLabView } from '../driver.ts';
import { getHashFlags } from '../methods.ts';
import { getBonds, isVirtio } from './ports.ts';

/** Returns whether the kernel has the node's addresses. VRRP, health checks and routing daemons need them there. */
export function kernelHasAddresses(lab: DriverLabView, node: LabNode): boolean {
  const needsKernel = (service: VirtualService) =>
    node.keepalived !== undefined ||
    isManagedByKeepalived(lab, service) ||
    findRoutingDomain(lab, service.name) !== undefined;
  return getNodeVrrpInstances(lab, node).length > 0 || lab.services.some(needsKernel);
}

/**
 * Returns whether DPVS has the node's addresses, possibly in addition to the kernel. Both use the same MAC addresses.
 * Only Full-NAT works without them. In other modes, DPVS would send ARP requests from the VIP, which real servers have too,
 * or could not be their gateway. With virtio, DPVS passes IPv6 neighbour discovery on only for its own addresses.
 */
export function dpvsHasAddresses(lab: DriverLabView, node: LabNode): boolean {
  return (
    !kernelHasAddresses(lab, node) ||
    lab.snat.length > 0 ||
    lab.services.some((s) => !modes[s.mode].needsLips) ||
    (isVirtio(node) && getNodeAddresses(node).some((address) => getAddressFamily(address) === 6))
  );
}

/** Returns the links that the kernel has. With virtio these are KNI devices, which the members of a bond lack. */
export function getKernelLinks(lab: DriverLabView, node: LabNode): readonly Link[] {
  if (!isVirtio(node)) return node.interfaces;
  const members = getBonds(node).flatMap((bond) => bond.over);
  return kernelHasAddresses(lab, node) ? getLinks(node).filter(({ name }) => !members.includes(name)) : [];
}

/**
 * keepalived configures a service if it has a floating VIP, a health check, a quorum, a sorry server, or a flag of mh,
 * which DPVS's ipvsadm cannot set.
 */
export function isManagedByKeepalived(lab: DriverLabView, service: VirtualService): boolean {
  const { vip, health, quorum, sorry } = service;
  return Boolean(findVrrpInstanceByAddress(lab, vip) ?? health ?? quorum ?? sorry ?? getHashFlags(service)[0]);
}

/** Returns the services that keepalived sets up. */
export function getKeepalivedServices(lab: DriverLabView): readonly VirtualService[] {
  return lab.services.filter((s) => isManagedByKeepalived(lab, s));
}
