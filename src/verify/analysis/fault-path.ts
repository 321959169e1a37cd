// A connection shows whether the cluster survives a fault only if it went through the part that failed.

import { findBonds, getNode, getNodeAddresses, getRequestPorts, parseRealServerKey } from '../../core/model/lookup.ts';
import type { Fault } from '../../core/model/step.ts';
import type { ProbeSample } from '../recording/entries.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import { type Hop, opensFlow, type TransportPacket, toHops, traceConnections } from './hops.ts';
import type { ProbeSeries } from './samples.ts';

/** Returns whether the connection or the UDP flow that has these samples went through the target of a fault. */
export type FaultPathTest = (connection: readonly ProbeSample[]) => boolean;

/** Creates the test for a series' connections, from their responses and from their frames in a period. */
export function createFaultPathTest(
  recording: Recording,
  series: ProbeSeries,
  fault: Fault,
  period: Partial<TimeRange> = {},
): FaultPathTest {
  // A bond sends each connection over one of its links.
  const isBondMember = findBonds(getNode(recording.lab, fault.node), fault.segments).length > 0;
  const isAtTarget = ({ from, to, frame }: Hop) =>
    [from, to].includes(fault.node) && (!isBondMember || fault.segments.includes(frame.segment));
  const hops = listHopsByClientPort(recording, series, period);
  const allPorts = new Set(hops.map(({ port }) => port));
  const targetPorts = new Set(hops.flatMap(({ port, hop }) => (isAtTarget(hop) ? port : [])));
  return (connection) => {
    if (connection.some(({ server }) => server && parseRealServerKey(server).node === fault.node)) return true;
    const port = connection[0]?.port;
    // A program other than the probe does not report its port.
    return port === undefined ? allPorts.size > 0 && targetPorts.size === allPorts.size : targetPorts.has(port);
  };
}

/** Returns the hops to and from the VIP, and those that follow them for the frame that opens a connection. */
function listHopsByClientPort(recording: Recording, { service, client }: ProbeSeries, period: Partial<TimeRange>) {
  const lastGapUs = Math.max(0, ...recording.entries('gap').map(({ timeUs }) => timeUs));
  const frames = recording
    .packets({ ...period, startUs: Math.max(period.startUs ?? 0, lastGapUs) })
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
