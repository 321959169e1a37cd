import { appOf } from '../apps/index.ts';
import { driverOf } from '../drivers/index.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import {
  addressesOf,
  byMode,
  clientOf,
  domainOf,
  familyOf,
  linkTowards,
  lipsOf,
  moverOf,
  nodeOf,
  realName,
} from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { RealServer, Service } from '../model/service.ts';
import { askingAddress } from '../model/way.ts';
import { wireOf } from '../modes/index.ts';
import type { ForwardingPath } from '../modes/mode.ts';
import { endpoint } from '../net/cidr.ts';
import { vipDevice } from '../nodes/realserver.ts';
import { follow, type Hop, type RoutingState, type TracedPath } from './route.ts';

/** A part of a packet's path over which its addresses do not change. */
export interface PathLeg extends TracedPath {
  readonly name: string;
  readonly direction: 'there' | 'back';
  /** What the first node does with the packet, and why. */
  readonly action: string;
  /** The contract checks that verify this leg. */
  readonly checks: readonly CheckExpectation[];
}

/** A packet's round trip to one real server, or through an SNAT rule. */
export interface PacketWalkthrough {
  readonly title: string;
  readonly legs: readonly PathLeg[];
  /** Other real servers with an equivalent path. */
  readonly similarNodes: readonly string[];
}

/**
 * Returns a walkthrough for each real server of a service, grouped by forwarding mode. Each leg lists the
 * `expectations` that verify it.
 */
export function walksByMode(
  lab: Lab,
  service: Service,
  promised: readonly CheckExpectation[],
): readonly (readonly (Omit<PacketWalkthrough, 'similarNodes'> & { readonly real: RealServer })[])[] {
  const standing = { active: activeOf(lab, service), vip: service.vip };
  return byMode(service).map((part) => part.reals.map((real) => walk(lab, part, real, { standing, promised })));
}

/**
 * Returns the preferred member of the service's VRRP instance, the first member of its routing domain, or the only
 * director.
 */
function activeOf(lab: Lab, service: Service): LabNode | undefined {
  const name = moverOf(lab, service.vip)?.members[0]?.node ?? domainOf(lab, service.name)?.members[0];
  return name === undefined ? lab.nodes.find((n) => n.kind === 'director') : nodeOf(lab, name);
}

interface WalkthroughContext {
  readonly standing: RoutingState;
  readonly promised: readonly CheckExpectation[];
}

function walk(lab: Lab, service: Service, real: RealServer, { standing, promised }: WalkthroughContext) {
  const wire = wireOf(service);
  const client = clientOf(lab, service);
  const director = standing.active ?? client;
  const server = nodeOf(lab, real.node);
  const asking = askingAddress(client, service) ?? '';
  const own = addressTowards(director, real.address);
  const sources: Readonly<Record<ForwardingPath['source'], string>> = {
    client: asking,
    lip: lipsOf(director, service)[0]?.address ?? '',
    director: own,
  };
  const vip = endpoint(service.vip, service.port);
  const seen = wire.target === 'vip' ? vip : endpoint(real.address, real.port);
  const outer = wire.outer === 'none' ? {} : { outer: { kind: wire.outer, src: own, dst: real.address } };
  const of = (...ids: readonly string[]) =>
    promised.filter((p) => ids.map((id) => (id.startsWith('.') ? `${service.mode}${id}` : id)).includes(p.id));
  const local = server.name === director.name;

  const asked = follow(lab, standing, client, service.vip, { src: asking, dst: vip });
  const given = local
    ? { hops: [] }
    : follow(lab, { ...standing, vip: undefined }, director, real.address, {
        src: sources[wire.source],
        dst: seen,
        ...outer,
      });
  // If replies pass through the director, this leg ends there, whatever its destination address.
  const back = sources[wire.back];
  const replied: TracedPath = local ? { hops: [] } : follow(lab, standing, server, back, { src: seen, dst: back });
  const cut = wire.reply === 'director' ? upTo(replied, director.name) : replied;
  const answered = follow(lab, standing, director, asking, { src: vip, dst: asking });
  // A custom setup script or manual configuration may add other routes.
  const past =
    wire.reply === 'director' &&
    !local &&
    cut.open === undefined &&
    server.setup === undefined &&
    !server.manual &&
    cut.hops.at(-1)?.to.node !== director.name;
  const legs: PathLeg[] = [
    {
      ...strip(asked),
      name: 'request',
      direction: 'there',
      action: `${client.name} sends a request to ${vip}${holdWords(lab, service, director)}`,
      checks: of('vip.arp', 'ospf.nexthops', 'bgp.nexthops', 'ospf.spread', 'bgp.spread', 'service.responds'),
    },
    {
      ...strip(given),
      name: 'forwarded',
      direction: 'there',
      action: local
        ? `${director.name} is also the real server and handles the request locally`
        : forwardWords(service, director, sources, wire),
      checks: of('.source', '.ttl', '.toa', '.uoa', '.localnode'),
    },
  ];
  const silent = appOf(service).oneWay;
  if (!local && !silent)
    legs.push({
      ...strip(cut),
      name: 'reply',
      direction: 'back',
      action: past
        ? `${server.name} replies to ${back}, bypassing ${director.name}, so the source is not rewritten to ${vip}: ${client.name} has no connection to ${seen} and rejects the packet`
        : replyWords(service, server, real, wire, back),
      checks: of('.return', '.bypass', '.lip', ...(wire.reply === 'others' ? ['.reply'] : [])),
    });
  if (!silent && !past && (local || wire.reply === 'director'))
    legs.push({
      ...strip(answered),
      name: 'answer',
      direction: 'back',
      action: local ? `${director.name} responds from ${vip}` : restoreWords(director, vip, wire),
      checks: of('.reply'),
    });
  return { title: headOf(service, real), legs, real };
}

function headOf(service: Service, real: RealServer): string {
  return `${service.name}: ${service.protocol} ${endpoint(service.vip, service.port)}, ${service.mode}, to ${realName(real)}`;
}

export function strip({ hops, open, unrouted }: TracedPath): TracedPath {
  return { hops, ...(open === undefined ? {} : { open }), ...(unrouted ? { unrouted } : {}) };
}

/** Cuts a path where it first reaches `node`, where the next leg starts. */
export function upTo(way: TracedPath, node: string): TracedPath {
  const end = way.hops.findIndex((h: Hop) => h.to.node === node);
  return end < 0 ? way : { hops: way.hops.slice(0, end + 1) };
}

/** Returns the source address that a node uses to reach `to`. */
function addressTowards(node: LabNode, to: string): string {
  const own = (linkTowards(node, to)?.addresses ?? []).map((a) => a.address);
  return [...own, ...addressesOf(node)].find((a) => familyOf(a) === familyOf(to)) ?? '';
}

function holdWords(lab: Lab, service: Service, director: LabNode): string {
  const vrrp = moverOf(lab, service.vip);
  const domain = domainOf(lab, service.name);
  if (vrrp) return `, which ${director.name} holds as the master of ${vrrp.name}`;
  if (domain) return `, which ${domain.members.join(', ')} hold`;
  return `, which ${director.name} holds`;
}

/** Describes how the director rewrites a packet in this forwarding mode. */
function forwardWords(
  service: Service,
  director: LabNode,
  sources: Readonly<Record<ForwardingPath['source'], string>>,
  { source, target, outer }: ForwardingPath,
): string {
  const by = `${director.name} (${driverOf(director).name}, ${service.scheduler}) chooses a real server and `;
  if (outer !== 'none') return `${by}encapsulates the unchanged packet in a tunnel to it`;
  if (target === 'vip') return `${by}changes only the MAC addresses of the frame`;
  const to = "rewrites the destination from the VIP to that server's address";
  if (source === 'client') return `${by}${to}; the source address is unchanged`;
  const whose = source === 'lip' ? `its LIP ${sources.lip}` : `its own address ${sources.director} (MASQUERADE)`;
  return `${by}${to}, and the source to ${whose}`;
}

/** Describes why a real server accepts the packet and where it replies. */
function replyWords(
  service: Service,
  server: LabNode,
  real: RealServer,
  { target, back, reply }: ForwardingPath,
  to: string,
): string {
  const device = vipDevice(service);
  const takes =
    target === 'vip'
      ? `${server.name} has ${service.vip} on ${device} without announcing it, so it accepts the packet`
      : `${server.name} listens on ${endpoint(real.address, real.port)}`;
  const whom = { client: `to the client, ${to}`, lip: `to the LIP, ${to}`, director: `to the director, ${to}` }[back];
  const action = `${takes} and replies ${whom}`;
  if (reply === 'others') return `${action}, directly from the VIP`;
  if (back === 'client') return `${action}; the reply must be routed through the director`;
  return `${action}, which belongs to the director`;
}

function restoreWords(director: LabNode, vip: string, { back }: ForwardingPath): string {
  const both = back === 'client' ? '' : " and the client's address as the destination";
  return `${director.name} looks up the connection and restores ${vip} as the source${both}`;
}
