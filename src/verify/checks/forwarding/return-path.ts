import type { Lab } from '../../../core/model/lab.ts';
import { describeMacOwner, getDirectors, getNode, getNodeMacs, getRequestPorts } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { findReturnPathDirectors } from '../../../core/model/routing.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath } from '../../../core/modes/index.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { formatList } from '../../../core/text/format.ts';
import { findServerReplies, mapConnectionsToServers, wasServerReached } from '../../analysis/connection-attribution.ts';
import { formatTally } from '../../analysis/requests.ts';
import type { Traffic, TransportPacket } from '../../analysis/traffic.ts';
import {
  describeServiceEndpoints,
  findClientReplies,
  getDestinationEndpoint,
  getRealServerNodes,
  getSourceEndpoint,
} from '../../analysis/traffic.ts';
import type { Check, Evaluation } from '../check.ts';
import {
  defineTrafficCheck,
  evaluatePackets,
  type GetTraffic,
  getPeerAddresses,
  isFrameFromAny,
  isFrameToAny,
} from './request-path.ts';

const REPLY_DESTINATIONS = { client: 'the client', lip: 'the LIP', director: 'the masquerading address' };

/**
 * Builds the checks of replies as they leave the real servers and as they reach the client. Replies that real servers
 * send from the VIP must bypass the directors, unless a director is the real server's gateway.
 */
export function buildReturnPathChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  const { replySender, replyTo } = getForwardingPath(service);
  const define = (name: string, expected: string, evaluate: typeof evaluateReturn) =>
    defineTrafficCheck(`${service.mode}.${name}`, service, expected, traffic, (t) => evaluate(lab, service, t));
  const reply = `the client gets every reply from ${describeServiceEndpoints(service)}`;
  if (replySender === 'director')
    return [
      define(
        'return',
        `real servers reply to ${REPLY_DESTINATIONS[replyTo]} through the active director`,
        evaluateReturn,
      ),
      define('reply', `${reply}, sent by the active director`, evaluateClientReplies),
    ];
  const { viaDirector, direct } = partitionByGateway(lab, service);
  const senders = `${formatList(direct.map((r) => r.node))} ${direct.length === 1 ? 'replies' : 'reply'}`;
  const directors = getDirectors(lab).map((d) => d.name);
  const bypass = `${viaDirector.length > 0 ? senders : 'real servers reply'} from ${service.vip} directly to the client; no reply passes through ${directors.join(' or ')}`;
  const paths = viaDirector.map(
    (r) => `${r.node} through ${findReturnPathDirectors(lab, service, r.node).join(' or ')}`,
  );
  const gateway = `real servers reply from ${service.vip} to the client through their gateway director: ${paths.join(', ')}`;
  return [
    ...(direct.length > 0 ? [define('bypass', bypass, evaluateBypass)] : []),
    ...(viaDirector.length > 0 ? [define('return', gateway, evaluateGatewayReturn)] : []),
    define('reply', `${reply}, ${describeExpectedSender(lab, service)}`, evaluateClientReplies),
  ];
}

function describeExpectedSender(lab: Lab, service: VirtualService): string {
  const { viaDirector, direct } = partitionByGateway(lab, service);
  const hasLocalServer = getRealServerNodes(lab, service).some((n) => n.kind === 'director');
  if (direct.length === 0) return "sent by the real server's gateway director";
  const exceptions = [
    ...(hasLocalServer ? ['as a real server itself'] : []),
    ...(viaDirector.length > 0 ? [`as the gateway of ${viaDirector.map((r) => r.node).join(' and ')}`] : []),
  ];
  return `and none is sent by a director${exceptions.length > 0 ? `, except ${exceptions.join(' or ')}` : ''}`;
}

/** Returns a real server's active gateway directors, or all of its gateway directors if none is active. */
function getReturnDirectors(lab: Lab, service: VirtualService, batch: Traffic, realServer: string): readonly LabNode[] {
  const names = findReturnPathDirectors(lab, service, realServer);
  const active = batch.directors.filter((d) => names.includes(d.name));
  return active.length > 0 ? active : names.map((n) => getNode(lab, n));
}

/** Splits the real servers by whether their gateway towards the client is a director. */
function partitionByGateway(
  lab: Lab,
  service: VirtualService,
): Record<'viaDirector' | 'direct', readonly RealServer[]> {
  const viaDirector = service.realServers.filter((r) => findReturnPathDirectors(lab, service, r.node).length > 0);
  return { viaDirector, direct: service.realServers.filter((r) => !viaDirector.includes(r)) };
}

function filterBySender(lab: Lab, { node }: RealServer, sent: readonly TransportPacket[]): TransportPacket[] {
  const macs = getNodeMacs(getNode(lab, node));
  return sent.filter((p) => macs.includes(p.srcMac));
}

function isFromVip(service: VirtualService, p: Packet): p is TransportPacket {
  return p.kind === service.protocol && p.src === service.vip && getRequestPorts(service).includes(p.srcPort);
}

interface ReplyRule {
  readonly senders: readonly RealServer[];
  readonly isCorrect: (reply: TransportPacket, sender: string) => boolean;
  /** Replies that went wrong after the first hop. */
  readonly misrouted?: readonly TransportPacket[];
}

/** Requires each sender that got requests to reply, and every reply to be correct. */
function evaluateServerReplies(lab: Lab, service: VirtualService, traffic: Traffic, rule: ReplyRule): Evaluation {
  const { senders, isCorrect, misrouted = [] } = rule;
  const replies = findServerReplies(lab, service, traffic);
  const sentBy = (sender: RealServer) => filterBySender(lab, sender, replies);
  const observed = [...new Set([...senders.flatMap(sentBy), ...misrouted])];
  const wrong = [...senders.flatMap((r) => sentBy(r).filter((p) => !isCorrect(p, r.node))), ...misrouted];
  const silent = senders.filter((r) => sentBy(r).length === 0 && wasServerReached(lab, service, traffic, r));
  const isComplete = (senders.length > 0 ? observed : replies).length > 0 && silent.length === 0;
  const hops = observed.map(
    (p) => `${p.src === service.vip ? `${p.src} ` : ''}to ${p.dst} via ${describeMacOwner(lab, p.dstMac)}`,
  );
  const summary = formatTally(
    hops,
    isComplete ? 'all requests went to the real server on the active director' : 'no replies',
  );
  return {
    ...evaluatePackets(lab, traffic, { observed, wrong, isComplete }),
    actual: [summary, ...silent.map((r) => `${r.node} received requests but did not reply`)].join(', '),
  };
}

function evaluateReturn(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  const destinations = getPeerAddresses(service, traffic, getForwardingPath(service).replyTo);
  return evaluateServerReplies(lab, service, traffic, {
    // An active director that is also a real server replies directly to the client.
    senders: service.realServers.filter((r) => !traffic.directors.some((d) => d.name === r.node)),
    isCorrect: (p) => destinations.includes(p.dst) && isFrameToAny(lab, traffic.directors, p),
  });
}

function evaluateBypass(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  const { viaDirector, direct } = partitionByGateway(lab, service);
  const directorMacs = getDirectors(lab).flatMap((d) => getNodeMacs(d, lab));
  const servers = mapConnectionsToServers(lab, service, traffic);
  const usesGateway = (p: TransportPacket) =>
    viaDirector.some((r) => r.node === servers.get(getDestinationEndpoint(p)));
  const replies = traffic.packets.filter((p) => isFromVip(service, p));
  return evaluateServerReplies(lab, service, traffic, {
    senders: direct,
    isCorrect: (p) => isFromVip(service, p) && traffic.sources.includes(p.dst),
    misrouted: replies.filter((p) => directorMacs.includes(p.dstMac) && !usesGateway(p)),
  });
}

function evaluateGatewayReturn(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  return evaluateServerReplies(lab, service, traffic, {
    senders: partitionByGateway(lab, service).viaDirector,
    isCorrect: (p, sender) =>
      isFromVip(service, p) &&
      traffic.sources.includes(p.dst) &&
      isFrameToAny(lab, getReturnDirectors(lab, service, traffic, sender), p),
  });
}

/**
 * Requires all replies to reach the client from the VIP. Depending on the mode, they come from the active director, or
 * bypass every director that is not the real server or its gateway.
 */
function evaluateClientReplies(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  const isTranslated = getForwardingPath(service).replySender === 'director';
  const servers = mapConnectionsToServers(lab, service, traffic);
  const gatewaysByServer = new Map(
    service.realServers.map((r) => [r.node, getReturnDirectors(lab, service, traffic, r.node)]),
  );
  const hasExpectedSender = (p: TransportPacket) => {
    if (isTranslated) return isFrameFromAny(traffic.directors, p);
    const server = servers.get(getDestinationEndpoint(p));
    const gateways = gatewaysByServer.get(server ?? '') ?? [];
    if (gateways.length > 0) return isFrameFromAny(gateways, p);
    return !getDirectors(lab).some((d) => d.name !== server && getNodeMacs(d).includes(p.srcMac));
  };
  const observed = findClientReplies(service, traffic.client, traffic.packets);
  const wrong = observed.filter(
    (p) => !isFromVip(service, p) || !traffic.sources.includes(p.dst) || !hasExpectedSender(p),
  );
  const dropped = isTranslated ? [] : describeDroppedReplies(lab, service, traffic);
  const hops = observed.map(
    (p) =>
      `${getSourceEndpoint(p)}${traffic.sources.includes(p.dst) ? '' : ` to ${p.dst}`} from ${describeMacOwner(lab, p.srcMac)}`,
  );
  return {
    ...evaluatePackets(lab, traffic, { observed, wrong, isComplete: observed.length > 0 && dropped.length === 0 }),
    actual: [formatTally(hops, 'no replies'), ...dropped].join('; '),
  };
}

/** Describes gateway directors that received a real server's replies but forwarded none to the client. */
function describeDroppedReplies(lab: Lab, service: VirtualService, traffic: Traffic): readonly string[] {
  const delivered = new Set(findClientReplies(service, traffic.client, traffic.packets).map(getDestinationEndpoint));
  const replies = findServerReplies(lab, service, traffic);
  return service.realServers.flatMap((server) =>
    getReturnDirectors(lab, service, traffic, server.node).flatMap((director) => {
      const received = filterBySender(lab, server, replies).filter((p) =>
        getNodeMacs(director, lab).includes(p.dstMac),
      );
      const dropsAll = received.length > 0 && !received.some((p) => delivered.has(getDestinationEndpoint(p)));
      return dropsAll ? [`${director.name} does not forward replies from ${server.node}`] : [];
    }),
  );
}
