import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getAdvertFamily,
  getLinks,
  getNode,
  getNodeMacs,
  getVirtualMacs,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { macToLinkLocal } from '../../core/net/cidr.ts';
import type { Packet, VrrpPacket } from '../../core/net/packet.ts';
import type { Recording } from '../recording/recording.ts';

/**
 * Returns whether a packet is an advert for an instance, including priority 0. Compares the family because IPv4 and
 * IPv6 instances can share an ID.
 */
export function isAdvertForInstance(vrrp: VrrpInstance, packet: Packet): packet is VrrpPacket {
  if (packet.kind !== 'vrrp' || packet.id !== vrrp.id || packet.segment !== vrrp.segment) return false;
  return getAddressFamily(packet.src) === getAdvertFamily(vrrp);
}

/**
 * Returns whether a director sent an advert. All masters share the virtual MAC, so in that case the source IP address
 * (link-local for IPv6) identifies the sender.
 */
export function isAdvertSentBy(node: LabNode, packet: VrrpPacket): boolean {
  if (getNodeMacs(node).includes(packet.srcMac)) return true;
  if (!getVirtualMacs(packet).includes(packet.srcMac)) return false;
  return getLinks(node).some(
    (l) => l.addresses.some(({ address }) => address === packet.src) || macToLinkLocal(l.mac) === packet.src,
  );
}

/**
 * Returns whether a director sent a frame. A frame from the virtual MAC is attributed to the sender of the previous
 * advert, or of the next one if there is none.
 */
export function isFrameFromMember(
  vrrp: VrrpInstance,
  node: LabNode,
  packet: Packet,
  packets: readonly Packet[],
): boolean {
  if (getNodeMacs(node).includes(packet.srcMac)) return true;
  if (!getVirtualMacs(vrrp).includes(packet.srcMac)) return false;
  const adverts = packets.filter((a): a is VrrpPacket => isAdvertForInstance(vrrp, a) && a.priority > 0);
  const nearest = adverts.findLast((a) => a.timeUs <= packet.timeUs) ?? adverts.find((a) => a.timeUs > packet.timeUs);
  return nearest !== undefined && isAdvertSentBy(node, nearest);
}

/** A director that sends adverts on an instance's segment. */
export interface AdvertSender {
  readonly node: LabNode;
  readonly newest: VrrpPacket;
}

/** Returns the members that sent adverts for an instance, most recent first. Ignores priority 0 (resignation). */
export function findAdvertSenders(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly AdvertSender[] {
  const newest = findLatestAdverts(vrrp, packets);
  return vrrp.members
    .flatMap((m): AdvertSender[] => {
      const node = getNode(lab, m.node);
      const [advert] = newest.filter((p) => isAdvertSentBy(node, p)).sort((a, b) => b.timeUs - a.timeUs);
      return advert ? [{ node, newest: advert }] : [];
    })
    .sort((a, b) => b.newest.timeUs - a.newest.timeUs);
}

/**
 * Returns the latest advert from each sender. The key includes the IP address because masters can share a virtual MAC.
 */
export function findLatestAdverts(vrrp: VrrpInstance, packets: readonly Packet[]): readonly VrrpPacket[] {
  const newest = new Map<string, VrrpPacket>();
  for (const p of packets) if (isAdvertForInstance(vrrp, p) && p.priority > 0) newest.set(`${p.srcMac} ${p.src}`, p);
  return [...newest.values()];
}

/** Returns an instance's adverts since `startUs`, including resignations. */
export function readAdverts(recording: Recording, vrrp: VrrpInstance, startUs: number): readonly VrrpPacket[] {
  return recording.packets({ startUs }, 'control').filter((p) => isAdvertForInstance(vrrp, p));
}
