import type { Lab } from '../model/lab.ts';
import {
  domainsIn,
  familyOf,
  hasAddress,
  type Link,
  linksOf,
  linkTo,
  linkTowards,
  nodeAt,
  routeTo,
  segmentOf,
  virtualMacs,
} from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { holdersOf } from '../model/way.ts';

const MOST_HOPS = 16;

/** A packet's addresses (with ports where relevant) and its tunnel header, if any. */
export interface PacketAddresses {
  readonly src: string;
  readonly dst: string;
  readonly outer?: { readonly kind: string; readonly src: string; readonly dst: string };
}

/** One end of a hop: a node, its link there, and the MAC address of that link. */
export interface HopEndpoint {
  readonly node: string;
  readonly link: string;
  readonly mac: string;
}

/** A frame on one segment. */
export interface Hop {
  readonly from: HopEndpoint;
  readonly to: HopEndpoint;
  /** The segment on which the frame is sent. */
  readonly segment: string;
  /** Nodes that bridge the frame to the receiver's segment. */
  readonly bridged: readonly string[];
  readonly packet: PacketAddresses;
  /** Why this next hop is chosen. */
  readonly why: string;
}

/** The path of a packet through a lab, as far as the lab file determines it. */
export interface TracedPath {
  readonly hops: readonly Hop[];
  /** Why the trace is incomplete, if it is. */
  readonly open?: string;
  /** Set if the trace stops at a node with no route to the destination. */
  readonly unrouted?: { readonly node: string; readonly to: string };
}

/** Run-time state that affects routing, in addition to the static routes. */
export interface RoutingState {
  /** The active director, which owns the floating addresses. */
  readonly active: LabNode | undefined;
  /** The VIP, which routers may only learn through a routing protocol. */
  readonly vip: string | undefined;
}

/** Traces a packet from a node to the owner of the address `to`. */
export function follow(
  lab: Lab,
  standing: RoutingState,
  from: LabNode,
  to: string,
  packet: PacketAddresses,
): TracedPath & { readonly end: LabNode } {
  const hops: Hop[] = [];
  let at = from;
  while (hops.length < MOST_HOPS) {
    if (holderOf(lab, standing, to, at)?.name === at.name) return { hops, end: at };
    const next = nextOf(lab, standing, at, to);
    if (!next)
      return {
        hops,
        end: at,
        open: `the lab file does not define how ${at.name} reaches ${to}; a setup script may add the route`,
        ...(linkTowards(at, to) ? {} : { unrouted: { node: at.name, to } }),
      };
    const { link, node, address, why } = next;
    if ('remote' in link) {
      const outer = { kind: link.kind, src: link.local, dst: link.remote };
      const inside = follow(lab, { active: undefined, vip: undefined }, at, link.remote, { ...packet, outer });
      hops.push(
        ...inside.hops.map((hop, i) => (i === 0 ? { ...hop, why: `${why}, through ${link.name}; ${hop.why}` } : hop)),
      );
      if (inside.open !== undefined || inside.hops.length === 0) return { ...inside, hops, open: inside.open ?? '' };
      at = inside.end;
      continue;
    }
    const segment = segmentOf(at, link);
    const arriving = arrivingAt(node, segment, address);
    const mac = virtualMac(lab, address) ?? arriving?.mac ?? '';
    hops.push({
      from: { node: at.name, link: link.name, mac: link.mac },
      to: { node: node.name, link: arriving?.name ?? '', mac },
      segment,
      bridged: arriving && segmentOf(node, arriving) !== segment ? bridgesOn(lab, segment) : [],
      packet,
      why,
    });
    at = node;
  }
  return { hops, end: at, open: `routing loop at ${at.name} on the path to ${to}` };
}

/** Returns the node that has an address. Among several candidates, prefers the active director, then the first. */
export function holderOf(lab: Lab, { active, vip }: RoutingState, address: string, near: LabNode): LabNode | undefined {
  if (address === vip && active) return active;
  // A local address wins, even if another subnet reuses it.
  if (hasAddress(near, address)) return near;
  const own = nodeAt(lab, address) ?? lab.nodes.find((n) => n.lips.some((l) => l.address === address));
  if (own) return own;
  const held = holdersOf(lab, address);
  const moved = held.length > 1 && active && held.some((n) => n.name === active.name) ? active : held[0];
  const outside = lab.snat.find((s) => s.to === address);
  return moved ?? lab.nodes.find((n) => n.name === outside?.director);
}

interface NextHop {
  readonly node: LabNode;
  readonly link: Link;
  /** The address that is resolved to the destination MAC. */
  readonly address: string;
  readonly why: string;
}

function nextOf(lab: Lab, standing: RoutingState, at: LabNode, to: string): NextHop | undefined {
  const near = linkTo(at, to);
  const announced = near ? undefined : byProtocol(lab, standing, at, to);
  if (announced) return announced;
  const route = near ? undefined : routeTo(at, to);
  const link = near ?? linkTowards(at, to);
  if (!link) return undefined;
  const address = route?.via ?? to;
  const node = holderOf(lab, standing, address, at);
  if (!node || node.name === at.name) return undefined;
  const asks = familyOf(address) === 4 ? 'ARP' : 'neighbour discovery';
  const holds =
    'remote' in link ? `${node.name} is the remote end of the tunnel` : `${node.name} answers ${asks} for ${address}`;
  if (near) return { node, link, address, why: `${to} is directly connected; ${holds}` };
  const why =
    route?.via === undefined
      ? `the route to ${route?.to} uses ${link.name}; ${holds}`
      : `the route to ${route.to} is via ${address}; ${holds}`;
  return { node, link, address, why };
}

/** Returns the next hop to a VIP on a router that learns it through OSPF or BGP. */
function byProtocol(lab: Lab, { active, vip }: RoutingState, at: LabNode, to: string): NextHop | undefined {
  if (to !== vip || !active) return undefined;
  const domain = domainsIn(lab).find((d) => d.routers.includes(at.name) && d.members.includes(active.name));
  if (!domain) return undefined;
  const shared = at.interfaces.find(
    (i) => domain.segments.includes(i.segment) && active.interfaces.some((o) => o.segment === i.segment),
  );
  const link = shared && linksOf(at).find((l) => l.addresses.length > 0 && segmentOf(at, l) === shared.segment);
  if (!link || !shared) return undefined;
  const family = familyOf(to);
  const theirs = arrivingAt(active, shared.segment, undefined);
  const address = theirs?.addresses.find((a) => familyOf(a.address) === family)?.address ?? '';
  let protocol = 'BGP';
  if (!('as' in domain)) protocol = domain.family === 4 ? 'OSPF' : 'OSPFv3';
  const others = domain.members.filter((m) => m !== active.name);
  const one = others.length === 0 ? '' : `; the router picks one of ${domain.members.join(', ')} by hash`;
  return { node: active, link, address, why: `${active.name} announces ${to} via ${protocol}${one}` };
}

/**
 * Returns the link on which a node receives a frame for `address`, preferring one on the segment with a matching
 * subnet. For a node that is only reachable through bridges, matches by subnet alone.
 */
function arrivingAt(node: LabNode, segment: string, address: string | undefined): Link | undefined {
  const there = linksOf(node).filter((l) => segmentOf(node, l) === segment);
  const near = address === undefined ? undefined : linkTo({ ...node, ...split(node, there) }, address);
  const any = there.find((l) => l.addresses.length > 0) ?? there.at(-1);
  return near ?? any ?? (address === undefined ? undefined : linkTo(node, address));
}

/** Returns the nodes that bridge a segment to others. */
function bridgesOn(lab: Lab, segment: string): readonly string[] {
  return lab.nodes
    .filter((node) =>
      node.devices.some(
        (d) =>
          d.kind === 'bridge' && linksOf(node).some((l) => d.over.includes(l.name) && segmentOf(node, l) === segment),
      ),
    )
    .map((node) => node.name);
}

function split(node: LabNode, links: readonly Link[]): Pick<LabNode, 'interfaces' | 'devices'> {
  return {
    interfaces: node.interfaces.filter((i) => links.includes(i)),
    devices: node.devices.filter((d) => links.includes(d)),
  };
}

/** Returns the virtual MAC for a VRRP address, if its instance uses one. */
function virtualMac(lab: Lab, address: string): string | undefined {
  const instance = lab.vrrp.find((v) => v.vmac !== undefined && v.addresses.some((a) => a.address === address));
  return instance && virtualMacs(instance)[familyOf(address) === 4 ? 0 : 1];
}
