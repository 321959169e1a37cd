import type { Lab } from '../../core/model/lab.ts';
import {
  getNode,
  getNodeMacs,
  getRealServerName,
  getRealServerPorts,
  getRequestPorts,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import type { ForwardingPath } from '../../core/modes/mode.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import {
  findLocalConnections,
  findUnreachedServers,
  getSourceEndpoint,
  wasServerReached,
} from './connection-attribution.ts';
import { selectEvidenceFrames } from './frames.ts';
import type { Observation } from './observation.ts';
import { diagnosePacketDrops } from './packet-drops.ts';
import type { Testbed } from './testbed.ts';
import {
  describeServiceEndpoints,
  findServerArrivals,
  REQUESTS_PER_BATCH,
  type Traffic,
  type TransportPacket,
} from './traffic.ts';

export type GetTraffic = () => Promise<Traffic>;

/** Defines a check that evaluates a completed batch of traffic once, without polling. */
export function defineTrafficCheck(
  id: string,
  service: Service,
  expected: string,
  traffic: GetTraffic,
  evaluate: (testbed: Testbed, batch: Traffic) => Omit<Observation, 'final'> | Promise<Omit<Observation, 'final'>>,
): CheckSpec {
  return {
    id,
    subject: service.name,
    expected,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => evaluate(testbed, await traffic()),
  };
}

/** Counts distinct values: `rs1 ×10, rs2 ×10`. */
export function formatTally(values: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const v of values) counts.set(v, (counts.get(v) ?? 0) + 1);
  return [...counts].map(([v, n]) => `${v} ×${n}`).join(', ') || 'nothing';
}

const UNSPECIFIED_ADDRESSES: readonly string[] = ['0.0.0.0', '::'];

/** Checks that every request gets a response from one of the service's real servers. */
export function buildResponseCheck(service: Service, traffic: GetTraffic): CheckSpec {
  const names = service.realServers.map(getRealServerName);
  const { identifiesServer, oneWay } = getServiceApp(service);
  const expected = `${REQUESTS_PER_BATCH} ${service.protocol === 'udp' ? 'datagrams' : 'connections'} to ${describeServiceEndpoints(service)} (more if needed to reach every real server) ${oneWay ? 'are received by' : 'are served by'} ${names.join(' and ')}`;
  const check = defineTrafficCheck('service.responds', service, expected, traffic, (_testbed, batch) => {
    const succeeded = batch.requests.filter((r) => r.status === 200 && (!identifiesServer || names.includes(r.server)));
    const failures = batch.requests
      .filter((r) => !succeeded.includes(r))
      .map((r) => {
        if (r.status !== 0) return `status ${r.status} from ${r.server || 'an unknown server'}`;
        return oneWay ? 'lost' : 'no response';
      });
    return {
      ok: batch.batches[0].requests.length === REQUESTS_PER_BATCH && failures.length === 0,
      actual: `${succeeded.length} ${oneWay ? 'received' : 'succeeded'} (${identifiesServer ? formatTally(succeeded.map((r) => r.server)) : 'banner only'})${failures.length > 0 ? `, ${formatTally(failures)}` : ''}`,
      evidence: batch.evidence,
    };
  });
  return { ...check, diagnose: async (testbed) => diagnoseLostRequests(testbed, service, await traffic()) };
}

/** Inspects the nodes to explain why requests got no response. */
async function diagnoseLostRequests(testbed: Testbed, { vip }: Service, batch: Traffic): Promise<string | undefined> {
  if (batch.requests.every((r) => r.status !== 0)) return undefined;
  // The kernel only assigns a source address if it has a route.
  const [client] = batch.sources.filter((s) => !UNSPECIFIED_ADDRESSES.includes(s));
  const hasNoRoute = batch.sources.length > 0 && client === undefined;
  const dropped = await Promise.all(testbed.lab.nodes.map((node) => diagnosePacketDrops(testbed, node, client)));
  const reasons = [...(hasNoRoute ? [`${batch.client.name} has no route to ${vip}`] : []), ...dropped.flat()];
  return reasons.length === 0 ? undefined : reasons.join('; ');
}

/** Returns where to find a service's packets in the captures. */
export function getPcapEvidence(packets: readonly TransportPacket[], lab: Lab, service: Service): string[] {
  const observedSegments = [...new Set(packets.map((p) => p.segment))];
  const segments = observedSegments.length > 0 ? observedSegments : lab.segments.map((s) => s.name);
  return segments.map((s) => `${s}.pcap (${buildPortFilter(service)})`);
}

/** Builds a Wireshark display filter for a service's ports. */
function buildPortFilter(service: Service): string {
  const ports = getRequestPorts(service);
  return `${service.protocol}.port ${ports.length === 1 ? `== ${ports[0]}` : `in {${ports.join(', ')}}`}`;
}

/** What packets must look like when they reach a real server. */
export interface ArrivalExpectation {
  readonly expected: string;
  /** The allowed source addresses. */
  readonly sources: (batch: Traffic) => readonly string[];
  /** What to call those addresses in messages. */
  readonly sourceLabel: string;
  /** Whether its destination is the real server or still the VIP. */
  readonly target: ForwardingPath['target'];
  readonly outer: ForwardingPath['outer'];
}

/** Checks the addresses that real servers see, both in the capture and as reported in their responses. */
export function buildSourceAddressCheck(
  lab: Lab,
  service: Service,
  traffic: GetTraffic,
  rule: ArrivalExpectation,
): CheckSpec {
  return defineTrafficCheck(`${service.mode}.source`, service, rule.expected, traffic, (testbed, batch) => {
    const sources = rule.sources(batch);
    const arrived = findServerArrivals(lab, service, batch.packets);
    const ports = getRequestPorts(service);
    const hasExpectedDestination = (p: TransportPacket) =>
      rule.target === 'vip'
        ? p.dst === service.vip && ports.includes(p.dstPort)
        : service.realServers.some((r) => r.address === p.dst && getRealServerPorts(service, r).includes(p.dstPort));
    const hasExpectedEncapsulation = (p: TransportPacket) =>
      rule.outer === 'none'
        ? p.outer === undefined
        : p.outer?.kind === rule.outer &&
          (p.outer.checksum === true) === (service.tunnel?.checksum === true) &&
          service.realServers.some((r) => r.address === p.outer?.dst);
    const wrong = arrived.filter(
      (p) =>
        !sources.includes(p.src) ||
        !hasExpectedDestination(p) ||
        !hasExpectedEncapsulation(p) ||
        !isFrameFromAny(batch.directors, p),
    );
    const local = findLocalConnections(lab, service, batch);
    // Connections that a director serves locally are not translated.
    const wrongLocal = local.filter(({ firstPacket }) => !batch.sources.includes(firstPacket.src));
    const untranslated = new Set(local.map(({ firstPacket }) => getSourceEndpoint(firstPacket)));
    const descriptions = [
      ...arrived.map(
        (p) =>
          `${p.src} to ${p.dst}${p.outer ? ` inside ${p.outer.kind}${p.outer.checksum ? ' with a checksum' : ''} ${p.outer.src} to ${p.outer.dst}` : ''} from ${testbed.describeMac(p.srcMac)}`,
      ),
      ...local.map(({ firstPacket, node }) => `${firstPacket.src} to ${firstPacket.dst} served locally by ${node}`),
    ];
    const wrongReportedSources = batch.requests.filter(
      (r) =>
        r.peerEndpoint !== '' &&
        !untranslated.has(r.peerEndpoint) &&
        !sources.some((a) => r.peerEndpoint.startsWith(`${a}:`) || r.peerEndpoint.startsWith(`[${a}]:`)),
    );
    const missed = findUnreachedServers(lab, service, batch).map(getRealServerName);
    return {
      ok:
        arrived.length + local.length > 0 &&
        wrong.length + wrongLocal.length === 0 &&
        wrongReportedSources.length === 0 &&
        missed.length === 0,
      actual: `${formatTally(descriptions)}${missed.map((n) => `, no request reached ${n}`).join('')}; ${rule.sourceLabel}${rule.sourceLabel !== 'client' ? ` of ${batch.directors.map((d) => d.name).join(' and ')}` : ''}: ${sources.join(', ') || 'none'}`,
      evidence: [...getPcapEvidence(arrived, lab, service), ...batch.evidence],
      frames: selectEvidenceFrames(
        [...arrived, ...local.map((k) => k.firstPacket)],
        [...wrong, ...wrongLocal.map((k) => k.firstPacket)],
      ),
    };
  });
}

/** Returns which of these real servers received requests and sent nothing back. */
export function findSilentServers(
  lab: Lab,
  service: Service,
  batch: Traffic,
  { realServers, sent }: { readonly realServers: readonly RealServer[]; readonly sent: readonly TransportPacket[] },
): readonly string[] {
  return realServers
    .filter((r) => {
      const macs = getNodeMacs(getNode(lab, r.node));
      return wasServerReached(lab, service, batch, r) && !sent.some((p) => macs.includes(p.srcMac));
    })
    .map((r) => r.node);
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

function isOnSegment(node: LabNode, segment: string): boolean {
  return node.interfaces.some((i) => i.segment === segment);
}
