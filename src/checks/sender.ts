import type { Lab } from '../model/lab.ts';
import { familyOf, linksOf, macsOf, nodeOf, virtualMacs } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { linkLocalOf } from '../net/cidr.ts';
import type { Packet, VrrpPacket } from '../net/packet.ts';

/**
 * Returns whether a packet is an advert for an instance, including priority 0. Compares the family because IPv4 and
 * IPv6 instances can share an ID.
 */
export function isAdvertOf(vrrp: VrrpInstance, p: Packet): p is VrrpPacket {
  if (p.kind !== 'vrrp' || p.id !== vrrp.id || p.segment !== vrrp.segment) return false;
  return familyOf(p.src) === familyOf(vrrp.addresses[0]?.address ?? '');
}

/**
 * Returns whether a director sent an advert. All masters share the virtual MAC, so in that case the source IP address
 * (link-local for IPv6) identifies the sender.
 */
export function sends(vrrp: VrrpInstance, node: LabNode, p: VrrpPacket): boolean {
  if (macsOf(node).includes(p.srcMac)) return true;
  if (!virtualMacs(vrrp).includes(p.srcMac)) return false;
  return linksOf(node).some(
    (l) => l.addresses.some(({ address }) => address === p.src) || linkLocalOf(l.mac) === p.src,
  );
}

/**
 * Returns whether a director sent a frame. A frame from the virtual MAC is attributed to the sender of the previous
 * advert, or of the next one if there is none.
 */
export function isFrom(vrrp: VrrpInstance, node: LabNode, p: Packet, packets: readonly Packet[]): boolean {
  if (macsOf(node).includes(p.srcMac)) return true;
  if (!virtualMacs(vrrp).includes(p.srcMac)) return false;
  const adverts = packets.filter((a): a is VrrpPacket => isAdvertOf(vrrp, a) && a.priority > 0);
  const nearest = adverts.findLast((a) => a.at <= p.at) ?? adverts.find((a) => a.at > p.at);
  return nearest !== undefined && sends(vrrp, node, nearest);
}

/** A director that sends adverts on an instance's segment. */
export interface AdvertSender {
  readonly node: LabNode;
  readonly newest: VrrpPacket;
}

/** Returns the members that sent adverts for an instance, most recent first. Ignores priority 0 (resignation). */
export function senders(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly AdvertSender[] {
  const newest = newestAdverts(vrrp, packets);
  return vrrp.members
    .flatMap((m): AdvertSender[] => {
      const node = nodeOf(lab, m.node);
      const [advert] = newest.filter((p) => sends(vrrp, node, p)).sort((a, b) => b.at - a.at);
      return advert ? [{ node, newest: advert }] : [];
    })
    .sort((a, b) => b.newest.at - a.newest.at);
}

/**
 * Returns the latest advert from each sender. The key includes the IP address because masters can share a virtual MAC.
 */
export function newestAdverts(vrrp: VrrpInstance, packets: readonly Packet[]): readonly VrrpPacket[] {
  const newest = new Map<string, VrrpPacket>();
  for (const p of packets) if (isAdvertOf(vrrp, p) && p.priority > 0) newest.set(`${p.srcMac} ${p.src}`, p);
  return [...newest.values()];
}
