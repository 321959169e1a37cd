import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNode, getRequestPorts } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { findReturnPathDirectors } from '../../../core/model/routing.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath } from '../../../core/modes/index.ts';
import { formatList } from '../../../core/text/format.ts';
import type { Hop } from '../../analysis/hops.ts';
import { formatTally } from '../../analysis/requests.ts';
import {
  describeServiceEndpoints,
  findClientReplies,
  getSourceEndpoint,
  isDirector,
  type ServiceHop,
  type Traffic,
  wasServerReached,
} from '../../analysis/traffic.ts';
import type { Check, Evaluation } from '../check.ts';
import {
  defineTrafficCheck,
  evaluateHops,
  type GetTraffic,
  getPeerAddresses,
  isFromAny,
  isToAny,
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
  const hasLocalServer = service.realServers.some(({ node }) => isDirector(lab, node));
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

function isFromVip(service: VirtualService, { frame }: Hop): boolean {
  return frame.src === service.vip && getRequestPorts(service).includes(frame.srcPort);
}

/** Returns whether a reply has the addresses with which it must reach the client. */
function isFromVipToClient(service: VirtualService, traffic: Traffic, hop: Hop): boolean {
  return isFromVip(service, hop) && traffic.sources.includes(hop.frame.dst);
}

interface ReplyRule {
  readonly senders: readonly RealServer[];
  readonly isCorrect: (reply: Hop) => boolean;
  /** Replies that went wrong after the first hop. */
  readonly misrouted?: readonly Hop[];
}

/** Requires each sender that got requests to reply, and every reply to be correct. */
function evaluateServerReplies(lab: Lab, service: VirtualService, traffic: Traffic, rule: ReplyRule): Evaluation {
  const { senders, isCorrect, misrouted = [] } = rule;
  const sentBy = ({ node }: RealServer) => traffic.departures.filter(({ from }) => from === node);
  const sent = senders.flatMap(sentBy);
  const observed = [...new Map([...sent, ...misrouted].map((hop) => [hop.frame, hop])).values()];
  const wrong = [...sent.filter((hop) => !isCorrect(hop)), ...misrouted];
  const silent = senders.filter((r) => sentBy(r).length === 0 && wasServerReached(traffic, r));
  const isComplete = (senders.length > 0 ? observed : traffic.departures).length > 0 && silent.length === 0;
  const summary = formatTally(
    observed.map(({ frame, to }) => `${frame.src === service.vip ? `${frame.src} ` : ''}to ${frame.dst} via ${to}`),
    isComplete ? 'all requests went to the real server on the active director' : 'no replies',
  );
  return {
    ...evaluateHops(lab, traffic, { observed, wrong, isComplete }),
    actual: [summary, ...silent.map((r) => `${r.node} received requests but did not reply`)].join(', '),
  };
}

function evaluateReturn(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  const destinations = getPeerAddresses(service, traffic, getForwardingPath(service).replyTo);
  return evaluateServerReplies(lab, service, traffic, {
    // An active director that is also a real server replies directly to the client.
    senders: service.realServers.filter((r) => !traffic.directors.some((d) => d.name === r.node)),
    isCorrect: (hop) => destinations.includes(hop.frame.dst) && isToAny(traffic.directors, hop),
  });
}

function evaluateBypass(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  const { viaDirector, direct } = partitionByGateway(lab, service);
  return evaluateServerReplies(lab, service, traffic, {
    senders: direct,
    isCorrect: (hop) => isFromVipToClient(service, traffic, hop),
    misrouted: traffic.hops.filter(
      (hop) => isFromVip(service, hop) && isDirector(lab, hop.to) && !viaDirector.some((r) => r.node === hop.server),
    ),
  });
}

function evaluateGatewayReturn(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  return evaluateServerReplies(lab, service, traffic, {
    senders: partitionByGateway(lab, service).viaDirector,
    isCorrect: (hop) =>
      isFromVipToClient(service, traffic, hop) && isToAny(getReturnDirectors(lab, service, traffic, hop.from), hop),
  });
}

/**
 * Requires all replies to reach the client from the VIP. Depending on the mode, they come from the active director, or
 * bypass every director that is not the real server or its gateway.
 */
function evaluateClientReplies(lab: Lab, service: VirtualService, traffic: Traffic): Evaluation {
  const isTranslated = getForwardingPath(service).replySender === 'director';
  const gatewaysByServer = new Map(
    service.realServers.map((r) => [r.node, getReturnDirectors(lab, service, traffic, r.node)]),
  );
  const hasExpectedSender = (hop: ServiceHop) => {
    if (isTranslated) return isFromAny(traffic.directors, hop);
    const gateways = gatewaysByServer.get(hop.server ?? '') ?? [];
    return gateways.length > 0 ? isFromAny(gateways, hop) : hop.from === hop.server || !isDirector(lab, hop.from);
  };
  const observed = findClientReplies(service, traffic.client, traffic.hops);
  const wrong = observed.filter((hop) => !isFromVipToClient(service, traffic, hop) || !hasExpectedSender(hop));
  // A gateway that received a real server's replies must have forwarded some of them.
  const dropped = (isTranslated ? [] : [...gatewaysByServer]).flatMap(([server, gateways]) =>
    gateways.flatMap(({ name }) => {
      const received = traffic.departures.filter(({ from, to }) => from === server && to === name);
      const isDelivered = received.some(({ origin }) => observed.some((hop) => hop.origin === origin));
      return received.length > 0 && !isDelivered ? `${name} does not forward replies from ${server}` : [];
    }),
  );
  const descriptions = observed.map(
    ({ frame, from }) =>
      `${getSourceEndpoint(frame)}${traffic.sources.includes(frame.dst) ? '' : ` to ${frame.dst}`} from ${from}`,
  );
  return {
    ...evaluateHops(lab, traffic, { observed, wrong, isComplete: observed.length > 0 && dropped.length === 0 }),
    actual: [formatTally(descriptions, 'no replies'), ...dropped].join('; '),
  };
}
