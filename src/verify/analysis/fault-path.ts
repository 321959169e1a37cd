// A connection shows whether the cluster survives a fault only if it went through the part that failed.

import { getProxyServerPort } from '../../cluster/faults/fault.ts';
import { findBonds, getNode, getNodeAddresses, getRequestPorts, parseRealServerKey } from '../../core/model/lookup.ts';
import { isVirtualService, type Service } from '../../core/model/service.ts';
import type { Fault } from '../../core/model/step.ts';
import { groupBy } from '../../core/util/lists.ts';
import type { ProbeSample } from '../recording/entries.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import { type Hop, opensFlow, type TransportPacket, toHops, traceConnections } from './hops.ts';
import { isHeld, type ProbeSeries } from './samples.ts';

/** Returns whether the connection or the UDP flow that has these samples went through the target of a fault. */
export type FaultPathTest = (connection: readonly ProbeSample[]) => boolean;

/** The frames of a request and its response lie within this time. */
const MAX_EXCHANGE_US = 100_000;

/** Returns the one port of a proxy's server that a fault strikes, unless a service reaches that node without a proxy. */
export function findStruckPort(service: Service, fault: Fault): number | undefined {
  const isRealServer = isVirtualService(service) && service.realServers.some(({ node }) => node === fault.node);
  return isRealServer ? undefined : getProxyServerPort(fault);
}

/** Creates the test for a series' connections, from their responses and from their frames in a period. */
export function createFaultPathTest(
  recording: Recording,
  series: ProbeSeries,
  fault: Fault,
  period: Partial<TimeRange> = {},
): FaultPathTest {
  const serverPort = findStruckPort(series.service, fault);
  if (serverPort !== undefined) return createServerPortTest(recording, fault.node, serverPort, period.endUs);
  // A bond sends each connection over one of its links.
  const isBondMember = findBonds(getNode(recording.lab, fault.node), fault.segments).length > 0;
  const isAtTarget = ({ from, to, frame }: Hop) =>
    [from, to].includes(fault.node) && (!isBondMember || fault.segments.includes(frame.segment));
  const hops = listHopsByClientPort(recording, series, period);
  const findTargetPorts = (some: typeof hops) =>
    new Set(some.flatMap(({ port, hop }) => (isAtTarget(hop) ? port : [])));
  const targetPorts = findTargetPorts(hops);
  const { startUs = 0, endUs = Infinity } = period;
  return (connection) => {
    if (connection.some(({ server }) => server && parseRealServerKey(server).node === fault.node)) return true;
    const port = connection[0]?.port;
    if (port !== undefined) return targetPorts.has(port);
    // A program other than the probe does not report its port. It is one of those that were in use at its latest response.
    const responseUs = connection.findLast(({ end }) => end >= startUs && end <= endUs)?.end ?? endUs;
    const earlier = hops.filter(({ hop }) => hop.frame.timeUs <= responseUs);
    const lastUs = earlier.reduce((maxUs, { hop }) => Math.max(maxUs, hop.frame.timeUs), 0);
    const recent = earlier.filter(({ hop }) => hop.frame.timeUs >= lastUs - MAX_EXCHANGE_US);
    const recentPorts = new Set(recent.map((hop) => hop.port));
    return recentPorts.size > 0 && findTargetPorts(recent).size === recentPorts.size;
  };
}

/**
 * Responses name their node but not its port, and a proxy hides which of its connections belongs to which client. So a held
 * connection reaches a port if, while no other has a request, that port gets data on a connection that then stays open.
 */
function createServerPortTest(recording: Recording, node: string, port: number, endUs = Infinity): FaultPathTest {
  // Only the first request of a connection has a time of its own, so the whole step counts.
  const startUs = Math.max(recording.stepStartUs, getLastGapUs(recording));
  const addresses = getNodeAddresses(getNode(recording.lab, node));
  const frames = recording
    .packets({ startUs, endUs })
    .filter((p) => p.kind === 'tcp')
    .filter(({ dst, dstPort }) => dstPort === port && addresses.includes(dst));
  const requestTimesUs = [...groupBy(frames, ({ src, srcPort }) => `${src} ${srcPort}`).values()].flatMap((own) => {
    const closedUs = own.findLast(({ fin, rst }) => fin || rst)?.timeUs ?? Infinity;
    const requests = own.filter(({ payload, timeUs }) => payload.length > 0 && timeUs + MAX_EXCHANGE_US < closedUs);
    return requests.map(({ timeUs }) => timeUs);
  });
  const heldRequests = recording.samples(startUs).flatMap(({ sample }) => (isHeld(sample) ? sample : []));
  const startTimesUs = new Set(listSoleRequests(heldRequests, requestTimesUs).map(({ at }) => at));
  return (connection) =>
    connection.some(({ server, at }) => startTimesUs.has(at) && (!server || parseRealServerKey(server).node === node));
}

/** Lists the requests that are the only one in progress at one of the times. */
function listSoleRequests(requests: readonly ProbeSample[], timesUs: readonly number[]): readonly ProbeSample[] {
  const byStart = requests.toSorted((a, b) => a.at - b.at).values();
  let next = byStart.next().value;
  let inProgress: ProbeSample[] = [];
  return timesUs
    .toSorted((a, b) => a - b)
    .flatMap((timeUs) => {
      for (; next && next.at <= timeUs; next = byStart.next().value) inProgress.push(next);
      inProgress = inProgress.filter(({ end }) => end >= timeUs);
      return inProgress.length === 1 ? inProgress : [];
    });
}

/** Returns when the capture has last lost frames, or 0. */
function getLastGapUs(recording: Recording): number {
  return Math.max(0, ...recording.entries('gap').map(({ timeUs }) => timeUs));
}

/** Returns the hops to and from the VIP, and those that follow them for the frame that opens a connection. */
function listHopsByClientPort(recording: Recording, { service, client }: ProbeSeries, period: Partial<TimeRange>) {
  const frames = recording
    .packets({ ...period, startUs: Math.max(period.startUs ?? 0, getLastGapUs(recording)) })
    .filter((p): p is TransportPacket => p.kind === service.protocol);
  const ports = getRequestPorts(service);
  const otherClients = recording.lab.nodes.filter(({ kind, name }) => kind === 'client' && name !== client);
  const otherAddresses = otherClients.flatMap(getNodeAddresses);
  const isRequest = (p: TransportPacket) =>
    p.dst === service.vip && ports.includes(p.dstPort) && !otherAddresses.includes(p.src);
  const isResponse = (p: TransportPacket) =>
    p.src === service.vip && ports.includes(p.srcPort) && !otherAddresses.includes(p.dst);
  const traced = traceConnections(recording, frames.filter(opensFlow), ports).filter(({ origin }) => isRequest(origin));
  return [
    ...toHops(recording, frames.filter(isRequest)).map((hop) => ({ hop, port: hop.frame.srcPort })),
    ...toHops(recording, frames.filter(isResponse)).map((hop) => ({ hop, port: hop.frame.dstPort })),
    ...traced.map((hop) => ({ hop, port: hop.origin.srcPort })),
  ];
}
