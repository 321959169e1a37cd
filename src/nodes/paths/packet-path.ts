import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findEgressLink,
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getNode,
  getNodeAddresses,
  getPrimaryClient,
  getRealServerName,
  getServiceLips,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getClientSourceAddress } from '../../core/model/routing.ts';
import { listNextHops } from '../../core/model/routing-protocols.ts';
import type { BlackBoxService, RealServer, Service, VirtualService } from '../../core/model/service.ts';
import { getForwardingPath } from '../../core/modes/index.ts';
import type { ForwardingPath } from '../../core/modes/mode.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { getServiceApp } from '../apps/index.ts';
import { getVipDevice } from '../base/realserver.ts';
import { getDriver } from '../drivers/index.ts';
import { type Hop, type RoutingState, type TracedPath, tracePacket } from './route.ts';

/** A part of a packet's path over which its addresses do not change. */
export interface PathLeg extends TracedPath {
  readonly name: string;
  readonly direction: 'request' | 'reply';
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
export function buildWalkthroughsByMode(
  lab: Lab,
  service: VirtualService,
  expectations: readonly CheckExpectation[],
): readonly (readonly (Omit<PacketWalkthrough, 'similarNodes'> & { readonly realServer: RealServer })[])[] {
  const routing = { active: findActiveDirector(lab, service), vip: service.vip };
  return splitServiceByMode(service).map((part) =>
    part.realServers.map((realServer) => buildWalkthrough(lab, part, realServer, { routing, expectations })),
  );
}

/** Returns the path between a client and the VIP. What the director's programs do with a request is unknown. */
export function traceBlackBoxPath(
  lab: Lab,
  service: BlackBoxService,
  expectations: readonly CheckExpectation[],
): PacketWalkthrough {
  const routing = { active: findActiveDirector(lab, service), vip: service.vip };
  const client = getPrimaryClient(lab, service);
  const director = routing.active ?? client;
  const src = getClientSourceAddress(client, service) ?? '';
  const vip = formatEndpoint(service.vip, service.port);
  const selectChecks = (...ids: readonly string[]) => expectations.filter(({ id }) => ids.includes(id));
  const legs: PathLeg[] = [
    { ...traceRequestLeg(lab, service, routing), checks: selectChecks('vip.arp', 'service.responds') },
    {
      ...pickPathFields(tracePacket(lab, routing, director, src, { src: vip, dst: src })),
      name: 'answer',
      direction: 'reply',
      action: `${director.name} responds from ${vip}; the lab file does not say how it handles the request`,
      checks: selectChecks('service.servers', 'service.integrity'),
    },
  ];
  return { title: `${service.name}: ${service.protocol} ${vip}, black box`, legs, similarNodes: [] };
}

/**
 * Returns the preferred member of the service's VRRP instance, the first next hop of its routing domain, or the only
 * director.
 */
function findActiveDirector(lab: Lab, service: Service): LabNode | undefined {
  const domain = findRoutingDomain(lab, service.name);
  const name = findVrrpInstanceByAddress(lab, service.vip)?.members[0]?.node ?? (domain && listNextHops(domain)[0]);
  return name === undefined ? lab.nodes.find((n) => n.kind === 'director') : getNode(lab, name);
}

interface WalkthroughContext {
  readonly routing: RoutingState;
  readonly expectations: readonly CheckExpectation[];
}

function buildWalkthrough(
  lab: Lab,
  service: VirtualService,
  realServer: RealServer,
  { routing, expectations }: WalkthroughContext,
) {
  const forwarding = getForwardingPath(service);
  const client = getPrimaryClient(lab, service);
  const director = routing.active ?? client;
  const server = getNode(lab, realServer.node);
  const clientAddress = getClientSourceAddress(client, service) ?? '';
  const directorAddress = findSourceAddress(director, realServer.address);
  const sources: Readonly<Record<ForwardingPath['source'], string>> = {
    client: clientAddress,
    lip: getServiceLips(director, service)[0]?.address ?? '',
    director: directorAddress,
  };
  const vip = formatEndpoint(service.vip, service.port);
  const forwardedDestination = forwarding.target === 'vip' ? vip : formatEndpoint(realServer.address, realServer.port);
  const outer =
    forwarding.outer === 'none'
      ? {}
      : { outer: { kind: forwarding.outer, src: directorAddress, dst: realServer.address } };
  const selectChecks = (...ids: readonly string[]) =>
    expectations.filter((p) => ids.map((id) => (id.startsWith('.') ? `${service.mode}${id}` : id)).includes(p.id));
  const isLocal = server.name === director.name;

  const routingChecks = ['ospf', 'bgp', 'static'].flatMap((name) => [`${name}.nexthops`, `${name}.spread`]);
  const forwardPath = isLocal
    ? { hops: [] }
    : tracePacket(lab, { ...routing, vip: undefined }, director, realServer.address, {
        src: sources[forwarding.source],
        dst: forwardedDestination,
        ...outer,
      });
  // If replies pass through the director, this leg ends there, whatever its destination address.
  const replyDestination = sources[forwarding.replyTo];
  const fullReplyPath: TracedPath = isLocal
    ? { hops: [] }
    : tracePacket(lab, routing, server, replyDestination, { src: forwardedDestination, dst: replyDestination });
  const replyPath =
    forwarding.replySender === 'director' ? truncateAtNode(fullReplyPath, director.name) : fullReplyPath;
  const responsePath = tracePacket(lab, routing, director, clientAddress, { src: vip, dst: clientAddress });
  // A custom setup script or manual configuration may add other routes.
  const bypassesDirector =
    forwarding.replySender === 'director' &&
    !isLocal &&
    replyPath.open === undefined &&
    server.setup === undefined &&
    !server.manual &&
    replyPath.hops.at(-1)?.to.node !== director.name;
  const legs: PathLeg[] = [
    {
      ...traceRequestLeg(lab, service, routing),
      checks: selectChecks('vip.arp', ...routingChecks, 'service.responds'),
    },
    {
      ...pickPathFields(forwardPath),
      name: 'forwarded',
      direction: 'request',
      action: isLocal
        ? `${director.name} is also the real server and handles the request locally`
        : describeForwarding(service, director, sources, forwarding),
      checks: selectChecks('.source', '.ttl', '.toa', '.uoa', '.localnode'),
    },
  ];
  const isOneWay = getServiceApp(service).oneWay;
  if (!isLocal && !isOneWay)
    legs.push({
      ...pickPathFields(replyPath),
      name: 'reply',
      direction: 'reply',
      action: bypassesDirector
        ? `${server.name} replies to ${replyDestination}, bypassing ${director.name}, so the source is not rewritten to ${vip}: ${client.name} has no connection to ${forwardedDestination} and rejects the packet`
        : describeReply(service, server, realServer, forwarding, replyDestination),
      checks: selectChecks(
        '.return',
        '.bypass',
        '.lip',
        ...(forwarding.replySender === 'real-server' ? ['.reply'] : []),
      ),
    });
  if (!isOneWay && !bypassesDirector && (isLocal || forwarding.replySender === 'director'))
    legs.push({
      ...pickPathFields(responsePath),
      name: 'answer',
      direction: 'reply',
      action: isLocal ? `${director.name} responds from ${vip}` : describeReverseNat(director, vip, forwarding),
      checks: selectChecks('.reply'),
    });
  return { title: formatTitle(service, realServer), legs, realServer };
}

/** Traces a request from the first client to the active director. */
function traceRequestLeg(lab: Lab, service: Service, routing: RoutingState): Omit<PathLeg, 'checks'> {
  const client = getPrimaryClient(lab, service);
  const packet = { src: getClientSourceAddress(client, service) ?? '', dst: formatEndpoint(service.vip, service.port) };
  return {
    ...pickPathFields(tracePacket(lab, routing, client, service.vip, packet)),
    name: 'request',
    direction: 'request',
    action: `${client.name} sends a request to ${packet.dst}${describeVipOwner(lab, service, routing.active ?? client)}`,
  };
}

function formatTitle(service: VirtualService, realServer: RealServer): string {
  return `${service.name}: ${service.protocol} ${formatEndpoint(service.vip, service.port)}, ${service.mode}, to ${getRealServerName(realServer)}`;
}

export function pickPathFields({ hops, open, unrouted }: TracedPath): TracedPath {
  return { hops, ...(open === undefined ? {} : { open }), ...(unrouted ? { unrouted } : {}) };
}

/** Cuts a path where it first reaches `node`, where the next leg starts. */
export function truncateAtNode(path: TracedPath, node: string): TracedPath {
  const end = path.hops.findIndex((h: Hop) => h.to.node === node);
  return end < 0 ? path : { hops: path.hops.slice(0, end + 1) };
}

/** Returns the source address that a node uses to reach `to`. */
function findSourceAddress(node: LabNode, to: string): string {
  const linkAddresses = (findEgressLink(node, to)?.addresses ?? []).map((a) => a.address);
  return [...linkAddresses, ...getNodeAddresses(node)].find((a) => getAddressFamily(a) === getAddressFamily(to)) ?? '';
}

function describeVipOwner(lab: Lab, service: Service, director: LabNode): string {
  const vrrp = findVrrpInstanceByAddress(lab, service.vip);
  const domain = findRoutingDomain(lab, service.name);
  if (vrrp) return `, which ${director.name} holds as the master of ${vrrp.name}`;
  if (domain) return `, which ${domain.members.join(', ')} hold`;
  return `, which ${director.name} holds`;
}

/** Describes how the director rewrites a packet in this forwarding mode. */
function describeForwarding(
  service: VirtualService,
  director: LabNode,
  sources: Readonly<Record<ForwardingPath['source'], string>>,
  { source, target, outer }: ForwardingPath,
): string {
  const prefix = `${director.name} (${getDriver(director).name}, ${service.scheduler}) chooses a real server and `;
  if (outer !== 'none') return `${prefix}encapsulates the unchanged packet in a tunnel to it`;
  if (target === 'vip') return `${prefix}changes only the MAC addresses of the frame`;
  const dnat = "rewrites the destination from the VIP to that server's address";
  if (source === 'client') return `${prefix}${dnat}; the source address is unchanged`;
  const newSource = source === 'lip' ? `its LIP ${sources.lip}` : `its own address ${sources.director} (MASQUERADE)`;
  return `${prefix}${dnat}, and the source to ${newSource}`;
}

/** Describes why a real server accepts the packet and where it replies. */
function describeReply(
  service: VirtualService,
  server: LabNode,
  realServer: RealServer,
  { target, replyTo, replySender }: ForwardingPath,
  to: string,
): string {
  const device = getVipDevice(service);
  const reception =
    target === 'vip'
      ? `${server.name} has ${service.vip} on ${device} without announcing it, so it accepts the packet`
      : `${server.name} listens on ${formatEndpoint(realServer.address, realServer.port)}`;
  const recipient = { client: `to the client, ${to}`, lip: `to the LIP, ${to}`, director: `to the director, ${to}` }[
    replyTo
  ];
  const action = `${reception} and replies ${recipient}`;
  if (replySender === 'real-server') return `${action}, directly from the VIP`;
  if (replyTo === 'client') return `${action}; the reply must be routed through the director`;
  return `${action}, which belongs to the director`;
}

function describeReverseNat(director: LabNode, vip: string, { replyTo }: ForwardingPath): string {
  const destinationNote = replyTo === 'client' ? '' : " and the client's address as the destination";
  return `${director.name} looks up the connection and restores ${vip} as the source${destinationNote}`;
}
