import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { CheckId, CheckName } from '../../core/model/checks.ts';
import type { Mode } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getDirectors,
  getNode,
  getPrimaryClient,
  getRealServerName,
  getServiceLips,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { formatWalk } from '../../core/model/route-walk.ts';
import { findSourceAddress } from '../../core/model/routing.ts';
import { walkDomain } from '../../core/model/routing-graph.ts';
import type { BlackBoxService, RealServer, Service, VirtualService } from '../../core/model/service.ts';
import { getForwardingPath } from '../../core/modes/index.ts';
import type { ForwardingPath } from '../../core/modes/mode.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getVipDevice } from '../../nodes/base/realserver.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { type RoutingState, type TracedPath, tracePacket } from './route.ts';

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
export function buildWalkthroughsByMode(lab: Lab, service: VirtualService, expectations: readonly CheckExpectation[]) {
  return splitServiceByMode(service).map((part) =>
    part.realServers.map((realServer) => buildWalkthrough(lab, part, realServer, expectations)),
  );
}

/** Returns the path between a client and the VIP. What the director's programs do with a request is unknown. */
export function traceBlackBoxPath(
  lab: Lab,
  service: BlackBoxService,
  expectations: readonly CheckExpectation[],
): PacketWalkthrough {
  const { director, vip, request, answer } = traceClientSide(lab, service);
  const selectChecks = (...ids: readonly CheckId[]) => expectations.filter(({ id }) => ids.includes(id));
  const action = `${director.name} responds from ${vip}; the lab file does not say how it handles the request`;
  const legs: PathLeg[] = [
    { ...request, checks: selectChecks('vip.arp', 'vip.assigned', 'service.responds') },
    { ...answer, action, checks: selectChecks('service.servers', 'service.integrity') },
  ];
  return { title: `${service.name}: ${service.protocol} ${vip}, black box`, legs, similarNodes: [] };
}

/**
 * Traces a request from the first client to the active director, and the director's answer. The active director is the
 * preferred member of the service's VRRP instance, the first next hop of its routing domain, or the only director.
 */
function traceClientSide(lab: Lab, service: Service) {
  const vrrp = findVrrpInstanceByAddress(lab, service.vip);
  const domain = findRoutingDomain(lab, service.name);
  const client = getPrimaryClient(lab, service);
  const walk = domain && walkDomain(lab, domain, { from: client.name, vip: service.vip });
  const [nearest] = walk?.shares.keys() ?? [];
  const activeName = vrrp?.members[0]?.node ?? nearest;
  const active = activeName === undefined ? getDirectors(lab)[0] : getNode(lab, activeName);
  const routing: RoutingState = { active, vip: service.vip };
  const director = active ?? client;
  const clientAddress = findSourceAddress(client, service.vip) ?? '';
  const vip = formatEndpoint(service.vip, service.port);
  const holders = domain ? `${domain.members.join(', ')} hold` : `${director.name} holds`;
  const owner = vrrp ? `${director.name} holds as the master of ${vrrp.name}` : holders;
  const action = `${client.name} sends a request to ${vip}, which ${owner}${walk ? `: ${formatWalk(walk)}` : ''}`;
  const requestPath = tracePacket(lab, routing, client, service.vip, { src: clientAddress, dst: vip });
  const answerPath = tracePacket(lab, routing, director, clientAddress, { src: vip, dst: clientAddress });
  const request = { ...requestPath, name: 'request', direction: 'request', action } as const;
  const answer = { ...answerPath, name: 'answer', direction: 'reply' } as const;
  return { routing, client, clientAddress, director, vip, request, answer };
}

const ROUTING_CHECKS = (['ospf', 'bgp', 'static'] as const).flatMap(
  (name) => [`${name}.nexthops`, `${name}.spread`] as const,
);

function buildWalkthrough(lab: Lab, service: VirtualService, realServer: RealServer, all: readonly CheckExpectation[]) {
  const { routing, client, clientAddress, director, vip, request, answer } = traceClientSide(lab, service);
  const { source, target, outer, replyTo, replySender } = getForwardingPath(service);
  const server = getNode(lab, realServer.node);
  const lip = getServiceLips(director, service)[0]?.address ?? '';
  const sources = { client: clientAddress, lip, director: findSourceAddress(director, realServer.address) ?? '' };
  const destination = target === 'vip' ? vip : formatEndpoint(realServer.address, realServer.port);
  const selectChecks = (...ids: readonly CheckId[]) => all.filter(({ id }) => ids.includes(id));
  const selectModeChecks = (...names: readonly CheckName<Mode>[]) =>
    all.filter(({ id }) => names.some((name) => id === `${service.mode}.${name}`));
  const legs: PathLeg[] = [
    { ...request, checks: selectChecks('vip.arp', 'vip.assigned', ...ROUTING_CHECKS, 'service.responds') },
  ];
  const addForwarded = (path: TracedPath, action: string) => {
    const checks = selectModeChecks('source', 'ttl', 'toa', 'uoa', 'localnode');
    legs.push({ ...path, name: 'forwarded', direction: 'request', action, checks });
  };
  const addAnswer = (action: string) => legs.push({ ...answer, action, checks: selectModeChecks('reply') });
  const title = `${service.name}: ${service.protocol} ${vip}, ${service.mode}, to ${getRealServerName(realServer)}`;
  const walkthrough = { title, legs, realServer };
  const { oneWay } = getServiceApp(service);

  if (server.name === director.name) {
    addForwarded({ hops: [] }, `${director.name} is also the real server and handles the request locally`);
    if (!oneWay) addAnswer(`${director.name} responds from ${vip}`);
    return walkthrough;
  }

  const tunnel = outer !== 'none' && { outer: { kind: outer, src: sources.director, dst: realServer.address } };
  const packet = { src: sources[source], dst: destination, ...tunnel };
  const forwardPath = tracePacket(lab, { ...routing, vip: undefined }, director, realServer.address, packet);
  addForwarded(forwardPath, describeForwarding(service, director, sources));
  if (oneWay) return walkthrough;

  const recipient = sources[replyTo];
  const fullPath = tracePacket(lab, routing, server, recipient, { src: destination, dst: recipient });
  // If replies pass through the director, this leg ends there, whatever its destination address.
  const isTranslated = replySender === 'director';
  const replyPath = isTranslated ? truncateAtNode(fullPath, director.name) : fullPath;
  // A custom setup script or manual configuration may add other routes.
  const isCertain = replyPath.open === undefined && server.setup === undefined && !server.manual;
  const bypassesDirector = isTranslated && isCertain && replyPath.hops.at(-1)?.to.node !== director.name;
  const action = bypassesDirector
    ? `${server.name} replies to ${recipient}, bypassing ${director.name}, so the source is not rewritten to ${vip}: ${client.name} has no connection to ${destination} and rejects the packet`
    : describeReply(service, realServer, recipient);
  const checks = selectModeChecks('return', 'bypass', 'lip', ...(isTranslated ? [] : (['reply'] as const)));
  legs.push({ ...replyPath, name: 'reply', direction: 'reply', action, checks });
  if (isTranslated && !bypassesDirector) {
    const destinationNote = replyTo === 'client' ? '' : " and the client's address as the destination";
    addAnswer(`${director.name} looks up the connection and restores ${vip} as the source${destinationNote}`);
  }
  return walkthrough;
}

/** Cuts a path where it first reaches `node`, where the next leg starts. */
export function truncateAtNode(path: TracedPath, node: string): TracedPath {
  const end = path.hops.findIndex((h) => h.to.node === node);
  return end < 0 ? path : { hops: path.hops.slice(0, end + 1) };
}

/** The address of the client, the LIP and the director, any of which can be the source that a real server sees. */
type SourceAddresses = Readonly<Record<ForwardingPath['source'], string>>;

/** Describes how the director rewrites a packet in this forwarding mode. */
function describeForwarding(service: VirtualService, director: LabNode, sources: SourceAddresses): string {
  const { source, target, outer } = getForwardingPath(service);
  const prefix = `${director.name} (${getDriver(director).name}, ${service.scheduler}) chooses a real server and `;
  if (outer !== 'none') return `${prefix}encapsulates the unchanged packet in a tunnel to it`;
  if (target === 'vip') return `${prefix}changes only the MAC addresses of the frame`;
  const dnat = "rewrites the destination from the VIP to that server's address";
  if (source === 'client') return `${prefix}${dnat}; the source address is unchanged`;
  const newSource = source === 'lip' ? `its LIP ${sources.lip}` : `its own address ${sources.director} (MASQUERADE)`;
  return `${prefix}${dnat}, and the source to ${newSource}`;
}

/** Describes why a real server accepts the packet and where it replies. */
function describeReply(service: VirtualService, { node, address, port }: RealServer, to: string): string {
  const { target, replyTo, replySender } = getForwardingPath(service);
  const reception =
    target === 'vip'
      ? `${node} has ${service.vip} on ${getVipDevice(service)} without announcing it, so it accepts the packet`
      : `${node} listens on ${formatEndpoint(address, port)}`;
  const action = `${reception} and replies to the ${replyTo === 'lip' ? 'LIP' : replyTo}, ${to}`;
  if (replySender === 'real-server') return `${action}, directly from the VIP`;
  if (replyTo === 'client') return `${action}; the reply must be routed through the director`;
  return `${action}, which belongs to the director`;
}
