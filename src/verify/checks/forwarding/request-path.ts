import type { Lab } from '../../../core/model/lab.ts';
import {
  getDirectors,
  getNodeAddresses,
  getRealServerName,
  getRealServerPorts,
  getRequestPorts,
  getServiceLips,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath } from '../../../core/modes/index.ts';
import type { ForwardingPath } from '../../../core/modes/mode.ts';
import { formatList } from '../../../core/text/format.ts';
import type { Hop, TransportPacket } from '../../analysis/hops.ts';
import { explainFailedRequests, formatTally } from '../../analysis/requests.ts';
import {
  citeHops,
  createHealthCheckMatcher,
  findUnreachedServers,
  getRequestEndpoint,
  getSourceEndpoint,
  isDirector,
  isOnSegment,
  isServiceRequest,
  type Traffic,
} from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf } from '../check.ts';

export type GetTraffic = (recording: Recording) => Traffic;

/** Defines a check of completed batches of requests. */
export function defineTrafficCheck(
  id: string,
  service: VirtualService,
  expected: string,
  traffic: GetTraffic,
  evaluate: (traffic: Traffic) => Evaluation,
): Check {
  const evaluateServed = (sent: Traffic): Evaluation =>
    sent.servers.some((server) => service.realServers.some((r) => r.node === server.node))
      ? evaluate(sent)
      : { verdict: 'measured', actual: 'none of the real servers is in service' };
  return { id, subject: service.name, expected, evaluate: (recording) => evaluateServed(traffic(recording)) };
}

/** Passes if no hop is wrong and none is missing. Only missing hops can be the result of a timeout. */
export function evaluateHops(
  lab: Lab,
  { batches }: Traffic,
  { observed, wrong, isComplete }: { observed: readonly Hop[]; wrong: readonly Hop[]; isComplete: boolean },
): Omit<Evaluation, 'actual'> {
  return {
    verdict: passIf(isComplete && wrong.length === 0),
    timing: wrong.length === 0 ? explainFailedRequests(lab, batches).timing : undefined,
    ...citeHops(observed, wrong),
  };
}

/** Returns the addresses that real servers should see as their peer. */
export function getPeerAddresses(
  service: VirtualService,
  traffic: Traffic,
  peer: ForwardingPath['source'],
): readonly string[] {
  if (peer === 'client') return traffic.sources;
  return traffic.directors.flatMap((d) =>
    peer === 'lip' ? getServiceLips(d, service).map((l) => l.address) : getNodeAddresses(d),
  );
}

/** Checks the addresses that real servers see, both in the capture and as reported in their responses. */
export function buildSourceAddressCheck(lab: Lab, service: VirtualService, traffic: GetTraffic): Check {
  const path = getForwardingPath(service);
  const expected = `real servers see ${describeArrival(service, path)}`;
  const hasExpectedDestination = (p: TransportPacket) =>
    path.target === 'vip'
      ? p.dst === service.vip && getRequestPorts(service).includes(p.dstPort)
      : service.realServers.some((r) => r.address === p.dst && getRealServerPorts(service, r).includes(p.dstPort));
  const hasExpectedEncapsulation = (p: TransportPacket) =>
    path.outer === 'none'
      ? p.outer === undefined
      : p.outer?.kind === path.outer &&
        (p.outer.checksum === true) === (service.tunnel?.checksum === true) &&
        service.realServers.some((r) => r.address === p.outer?.dst);
  const describe = ({ frame: { src, dst, outer }, from }: Hop) =>
    `${src} to ${dst}${outer ? ` inside ${outer.kind}${outer.checksum ? ' with a checksum' : ''} ${outer.src} to ${outer.dst}` : ''} from ${from}`;
  return defineTrafficCheck(`${service.mode}.source`, service, expected, traffic, (batch) => {
    const { arrivals, local } = batch;
    const sources = getPeerAddresses(service, batch, path.source);
    const isForwardedCorrectly = (hop: Hop) =>
      sources.includes(hop.frame.src) &&
      hasExpectedDestination(hop.frame) &&
      hasExpectedEncapsulation(hop.frame) &&
      isFromAny(batch.directors, hop);
    const observed = [...arrivals, ...local];
    // Connections that a director serves locally are not translated.
    const wrong = [
      ...arrivals.filter((hop) => !isForwardedCorrectly(hop)),
      ...local.filter(({ frame }) => !batch.sources.includes(frame.src)),
    ];
    const wrongPeers = batch.requests
      .filter((r) => r.peerEndpoint !== '' && !local.some(({ frame }) => getSourceEndpoint(frame) === r.peerEndpoint))
      .map((r) => r.peerEndpoint.replace(/^\[|\]?:\d+$/g, ''))
      .filter((address) => !sources.includes(address));
    const problems = [
      ...findUnreachedServers(service, batch).map((r) => `no request reached ${getRealServerName(r)}`),
      ...(wrongPeers.length > 0 ? [`real servers reported the source ${formatTally(wrongPeers)}`] : []),
    ];
    const descriptions = [
      ...arrivals.map(describe),
      ...local.map(({ frame, to }) => `${frame.src} to ${frame.dst} served locally by ${to}`),
    ];
    const directors = formatList(batch.directors.map((d) => d.name));
    const label = { client: 'client', lip: `LIP of ${directors}`, director: `addresses of ${directors}` }[path.source];
    return {
      ...evaluateHops(lab, batch, { observed, wrong, isComplete: observed.length > 0 && problems.length === 0 }),
      actual: `${[formatTally(descriptions, 'no forwarded packets'), ...problems].join(', ')}; ${label}: ${sources.join(', ') || 'none'}`,
    };
  });
}

/** Describes what arrives at real servers. */
function describeArrival({ vip, lips, tunnel }: VirtualService, { source, target, outer }: ForwardingPath): string {
  if (source === 'director') return `connections to ${vip} masqueraded behind an address of the active director`;
  const lip = lips === undefined ? 'a LIP' : `one of the service's LIPs (${lips.join(' or ')})`;
  const origin =
    source === 'lip'
      ? `connections to ${vip} coming from ${lip} on the active director`
      : "the client's source address";
  if (target === 'vip')
    return `${origin} and destination ${vip}${outer === 'none' ? ': only the MAC addresses change' : `, encapsulated by the director in ${outer.toUpperCase()}${tunnel?.checksum ? ' with a checksum' : ''}`}`;
  return source === 'lip'
    ? origin
    : `${origin} and their own address as the destination, in unencapsulated packets from the director`;
}

/**
 * Returns whether one of these nodes sent a frame. Also true if none of them (other than the receiver) is on the
 * segment, since the frame then came through a router.
 */
export function isFromAny(nodes: readonly LabNode[], { frame, from, to }: Hop): boolean {
  const attached = nodes.filter((node) => isOnSegment(node, frame.segment) && node.name !== to);
  return attached.length === 0 || attached.some(({ name }) => name === from);
}

/** Returns whether a frame is addressed to one of these nodes. Also true if none of them is on the segment. */
export function isToAny(nodes: readonly LabNode[], { frame, to }: Hop): boolean {
  const attached = nodes.filter((node) => isOnSegment(node, frame.segment));
  return attached.length === 0 || attached.some(({ name }) => name === to);
}

/**
 * Checks that each connection is balanced only once when directors are also real servers. A director that receives a
 * forwarded connection must serve it. Balancing it again could send it back and create a loop.
 */
export function buildLocalNodeChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  const servingDirectors = getDirectors(lab).filter((d) => service.realServers.some((r) => r.node === d.name));
  if (servingDirectors.length === 0) return [];
  const names = formatList(servingDirectors.map((d) => d.name));
  const expected = `each connection is balanced once: the active director forwards it or serves it locally, and ${names} ${servingDirectors.length > 1 ? 'do' : 'does'} not forward it again`;
  const isHealthCheck = createHealthCheckMatcher(lab, service);
  const evaluate = ({ hops, local, directors, requests }: Traffic): Evaluation => {
    const forwarded = hops.filter(
      (hop) => isServiceRequest(service, hop.frame) && isDirector(lab, hop.from) && !isHealthCheck(hop, hop.frame.src),
    );
    const paths = [...new Set(forwarded.map(({ origin }) => origin))].map((origin) => ({
      client: getSourceEndpoint(origin),
      path: forwarded.filter((hop) => hop.origin === origin),
    }));
    const active = directors.map(({ name }) => name);
    const rebalanced = paths.filter(({ path }) =>
      path.some(({ from, to }) => !active.includes(from) || from !== path[0]?.from || to !== path[0].to),
    );
    // The response came from the director even though it forwarded the request.
    const bounced = requests
      .filter((r) => r.ok && active.length === 1 && active.includes(r.server))
      .filter((r) => paths.some(({ client }) => client === getRequestEndpoint(r)));
    const [first] = rebalanced;
    const problems = [
      first &&
        `${rebalanced.length} forwarded again: ${first.client} ${describePath(first.path)}, because IPVS is also balancing on a backup director`,
      bounced[0] && `${bounced.length} served by the director that had forwarded them`,
    ].filter(Boolean);
    return {
      verdict: passIf(problems.length === 0 && paths.length + local.length > 0),
      actual: [
        `${paths.length - rebalanced.length} forwarded once`,
        `${local.length} served locally by ${[...new Set(local.map(({ to }) => to))].join(' and ') || 'a director'}`,
        ...problems,
      ].join('; '),
      evidence: citeHops([...forwarded, ...local]).evidence,
    };
  };
  return [defineTrafficCheck(`${service.mode}.localnode`, service, expected, traffic, evaluate)];
}

const MAX_HOPS_SHOWN = 3;

function describePath(hops: readonly Hop[]): string {
  const shown = hops.slice(0, MAX_HOPS_SHOWN).map(({ from, to }) => `${from} to ${to}`);
  const more = hops.length - shown.length;
  return `${shown.join(', then ')}${more > 0 ? `, and ${more} more hops` : ''}`;
}
