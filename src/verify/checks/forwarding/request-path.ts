import type { Lab } from '../../../core/model/lab.ts';
import {
  describeMacOwner,
  getDirectors,
  getNodeAddresses,
  getNodeMacs,
  getRealServerName,
  getRealServerPorts,
  getRequestPorts,
  getServiceLips,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath } from '../../../core/modes/index.ts';
import type { ForwardingPath } from '../../../core/modes/mode.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { formatList } from '../../../core/text/format.ts';
import { findLocalConnections, findUnreachedServers } from '../../analysis/connection-attribution.ts';
import { explainFailedRequests, formatTally } from '../../analysis/requests.ts';
import {
  citeFrames,
  describeFrames,
  findMasqueradedEndpoints,
  findServerArrivals,
  getDirectorAddresses,
  getRequestEndpoint,
  getSourceEndpoint,
  isOnSegment,
  isSentByDirector,
  isServiceRequest,
  type Traffic,
  type TransportPacket,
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

/** Passes if no packet is wrong and none is missing. Only missing packets can be the result of a timeout. */
export function evaluatePackets(
  lab: Lab,
  { batches }: Traffic,
  { observed, wrong, isComplete }: { observed: readonly Packet[]; wrong: readonly Packet[]; isComplete: boolean },
): Omit<Evaluation, 'actual'> {
  return {
    verdict: passIf(isComplete && wrong.length === 0),
    timing: wrong.length === 0 ? explainFailedRequests(lab, batches).timing : undefined,
    ...citeFrames(observed, wrong),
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
  const isForwardedCorrectly = (p: TransportPacket) => hasExpectedDestination(p) && hasExpectedEncapsulation(p);
  return defineTrafficCheck(`${service.mode}.source`, service, expected, traffic, (batch) => {
    const sources = getPeerAddresses(service, batch, path.source);
    const arrived = findServerArrivals(lab, service, batch.packets);
    // Connections that a director serves locally are not translated.
    const local = findLocalConnections(lab, service, batch);
    const untranslated = local.map(({ firstPacket }) => firstPacket);
    const observed = [...arrived, ...untranslated];
    const wrong = [
      ...arrived.filter(
        (p) => !sources.includes(p.src) || !isForwardedCorrectly(p) || !isFrameFromAny(batch.directors, p),
      ),
      ...untranslated.filter((p) => !batch.sources.includes(p.src)),
    ];
    const wrongPeers = batch.requests
      .filter((r) => r.peerEndpoint !== '' && !untranslated.some((p) => getSourceEndpoint(p) === r.peerEndpoint))
      .map((r) => r.peerEndpoint.replace(/^\[|\]?:\d+$/g, ''))
      .filter((address) => !sources.includes(address));
    const problems = [
      ...findUnreachedServers(lab, service, batch).map((r) => `no request reached ${getRealServerName(r)}`),
      ...(wrongPeers.length > 0 ? [`real servers reported the source ${formatTally(wrongPeers)}`] : []),
    ];
    const descriptions = [
      ...arrived.map(
        (p) =>
          `${p.src} to ${p.dst}${p.outer ? ` inside ${p.outer.kind}${p.outer.checksum ? ' with a checksum' : ''} ${p.outer.src} to ${p.outer.dst}` : ''} from ${describeMacOwner(lab, p.srcMac)}`,
      ),
      ...local.map(({ firstPacket, node }) => `${firstPacket.src} to ${firstPacket.dst} served locally by ${node}`),
    ];
    const directors = formatList(batch.directors.map((d) => d.name));
    const label = { client: 'client', lip: `LIP of ${directors}`, director: `addresses of ${directors}` }[path.source];
    return {
      ...evaluatePackets(lab, batch, { observed, wrong, isComplete: observed.length > 0 && problems.length === 0 }),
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
export function isFrameFromAny(nodes: readonly LabNode[], p: TransportPacket): boolean {
  const attached = nodes.filter((n) => isOnSegment(n, p.segment) && !getNodeMacs(n).includes(p.dstMac));
  return attached.length === 0 || attached.some((n) => getNodeMacs(n).includes(p.srcMac));
}

/**
 * Returns whether a frame is addressed to the physical or VRRP virtual MAC of one of these nodes. Also true if none of
 * them is on the segment.
 */
export function isFrameToAny(lab: Lab, nodes: readonly LabNode[], p: TransportPacket): boolean {
  const attached = nodes.filter((n) => isOnSegment(n, p.segment));
  return attached.length === 0 || attached.some((n) => getNodeMacs(n, lab).includes(p.dstMac));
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
  const check = defineTrafficCheck(`${service.mode}.localnode`, service, expected, traffic, (batch) => {
    // A director's own connections are its health checks.
    const directorAddresses = getDirectorAddresses(lab);
    const masqueraded = findMasqueradedEndpoints(lab, service, batch.packets);
    const forwarded = batch.packets.filter(
      (p): p is TransportPacket =>
        isServiceRequest(service, p) &&
        isSentByDirector(lab, p) &&
        (!directorAddresses.has(p.src) || masqueraded.has(getSourceEndpoint(p))),
    );
    const hopsByClient = new Map<string, string[]>();
    for (const p of forwarded) {
      const hop = `${describeMacOwner(lab, p.srcMac)} to ${describeMacOwner(lab, p.dstMac)}`;
      hopsByClient.set(getSourceEndpoint(p), [...(hopsByClient.get(getSourceEndpoint(p)) ?? []), hop]);
    }
    const active = batch.directors.map((d) => d.name);
    const rebalanced = [...hopsByClient].filter(([, hops]) =>
      hops.some((hop) => !active.includes(hop.split(' ')[0] ?? '') || hop !== hops[0]),
    );
    const servedLocally = findLocalConnections(lab, service, batch);
    // The response came from the director even though it forwarded the request.
    const bounced = batch.requests.filter(
      (r) => r.ok && active.includes(r.server) && hopsByClient.has(getRequestEndpoint(r)) && active.length === 1,
    );
    const first = rebalanced[0];
    return {
      verdict: passIf(rebalanced.length + bounced.length === 0 && hopsByClient.size + servedLocally.length > 0),
      actual: [
        `${hopsByClient.size - rebalanced.length} forwarded once`,
        `${servedLocally.length} served locally by ${[...new Set(servedLocally.map((k) => k.node))].join(' and ') || 'a director'}`,
        ...(first
          ? [
              `${rebalanced.length} forwarded again: ${first[0]} ${describeHops(first[1])}, because IPVS is also balancing on a backup director`,
            ]
          : []),
        ...(bounced.length > 0 ? [`${bounced.length} served by the director that had forwarded them`] : []),
      ].join('; '),
      evidence: describeFrames([...forwarded, ...servedLocally.map((c) => c.firstPacket)]),
    };
  });
  return [check];
}

const MAX_HOPS_SHOWN = 3;

function describeHops(hops: readonly string[]): string {
  const more = hops.length - MAX_HOPS_SHOWN;
  return `${hops.slice(0, MAX_HOPS_SHOWN).join(', then ')}${more > 0 ? `, and ${more} more hops` : ''}`;
}
