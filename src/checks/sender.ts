import type { Lab } from '../model/lab.ts';
import { familyOf, linksOf, macsOf, nodeOf, virtualMacs } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { linkLocalOf } from '../net/cidr.ts';
import type { Packet, VrrpPacket } from '../net/packet.ts';

/**
 * Returns whether a packet is an advert of an instance, or its resignation: an IPv4 and an IPv6 instance may have the same id.
 */
export function isAdvertOf(vrrp: VrrpInstance, p: Packet): p is VrrpPacket {
  if (p.kind !== 'vrrp' || p.id !== vrrp.id || p.segment !== vrrp.segment) return false;
  return familyOf(p.src) === familyOf(vrrp.addresses[0]?.address ?? '');
}

/**
 * Returns whether a director sent an advert. Behind a virtual MAC address, which every master of the instance has, the
 * source address of the advert tells: it is one of the director's own, in IPv6 the link-local one of its card.
 */
export function sends(vrrp: VrrpInstance, node: LabNode, p: VrrpPacket): boolean {
  if (macsOf(node).includes(p.srcMac)) return true;
  if (!virtualMacs(vrrp).includes(p.srcMac)) return false;
  return linksOf(node).some(
    (l) => l.addresses.some(({ address }) => address === p.src) || linkLocalOf(l.mac) === p.src,
  );
}

/**
 * Returns whether a frame is from a director, under its own MAC address, or under the virtual one of an instance while it
 * is the instance's master: then the advert before it is the director's, or, if there is none, the first one after it.
 */
export function isFrom(vrrp: VrrpInstance, node: LabNode, p: Packet, packets: readonly Packet[]): boolean {
  if (macsOf(node).includes(p.srcMac)) return true;
  if (!virtualMacs(vrrp).includes(p.srcMac)) return false;
  const adverts = packets.filter((a): a is VrrpPacket => isAdvertOf(vrrp, a) && a.priority > 0);
  const nearest = adverts.findLast((a) => a.at <= p.at) ?? adverts.find((a) => a.at > p.at);
  return nearest !== undefined && sends(vrrp, node, nearest);
}

/** A director that sends adverts on an instance's segment. */
export interface Sender {
  readonly node: LabNode;
  readonly newest: VrrpPacket;
}

/**
 * Returns the members that sent adverts (not resignations) of an instance among these packets, the newest sender first.
 */
export function senders(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly Sender[] {
  const newest = newestAdverts(vrrp, packets);
  return vrrp.members
    .flatMap((m): Sender[] => {
      const node = nodeOf(lab, m.node);
      const [advert] = newest.filter((p) => sends(vrrp, node, p)).sort((a, b) => b.at - a.at);
      return advert ? [{ node, newest: advert }] : [];
    })
    .sort((a, b) => b.newest.at - a.newest.at);
}

/** Returns the newest advert of each sender: masters with a virtual MAC address differ only in its source address. */
export function newestAdverts(vrrp: VrrpInstance, packets: readonly Packet[]): readonly VrrpPacket[] {
  const newest = new Map<string, VrrpPacket>();
  for (const p of packets) if (isAdvertOf(vrrp, p) && p.priority > 0) newest.set(`${p.srcMac} ${p.src}`, p);
  return [...newest.values()];
}
