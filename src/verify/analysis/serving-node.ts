// A real server that is a proxy passes on the responses of its backends, which name those. Only the packets show where
// the director sent a connection.

import type { Lab } from '../../core/model/lab.ts';
import { getRequestPorts, isDirector, parseRealServerKey } from '../../core/model/lookup.ts';
import { isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import type { Packet } from '../../core/net/packet.ts';
import { groupBy } from '../../core/util/lists.ts';
import type { ProbeSample } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import { type Capture, type ConnectionHop, opensFlow, type TransportPacket, traceConnections } from './hops.ts';
import { getServerNameByPort } from './requests.ts';
import { isBuiltInServer, type ResponseSummary } from './responses.ts';

/** Returns the hop with which each connection to a service reached the node that served it, by the client's port. */
export function findServingHops(
  capture: Capture,
  service: VirtualService,
  packets: readonly Packet[],
): ReadonlyMap<number, readonly ConnectionHop[]> {
  const ports = getRequestPorts(service);
  const servers = [...service.realServers, service.sorry].flatMap((server) => server?.node ?? []);
  const frames = packets.filter((p): p is TransportPacket => p.kind === service.protocol).filter(opensFlow);
  const serving = new Map<TransportPacket, ConnectionHop>();
  for (const hop of traceConnections(capture, frames, ports)) {
    const { origin, isReply } = hop;
    const reached = serving.get(origin)?.to ?? '';
    // The datagrams of a proxy look like forwarded ones.
    const hasArrived = servers.includes(reached) && !isDirector(capture.lab, reached);
    if (!isReply && !hasArrived && origin.dst === service.vip && ports.includes(origin.dstPort))
      serving.set(origin, hop);
  }
  return groupBy([...serving.values()], ({ origin }) => origin.srcPort);
}

/**
 * Returns a response as that of the server which its connection reached, or of no known server without `hop`. If that
 * one has passed on the page of a built-in server, the content is not compared.
 */
export function attributeResponse<R extends ResponseSummary>(
  lab: Lab,
  service: VirtualService,
  response: R,
  hop: ConnectionHop | undefined,
): R {
  const { digest, ...rest } = response;
  const server = hop ? getServerNameByPort(service, hop.to, hop.frame.dstPort) : '';
  return { ...(isBuiltInServer(lab, response.server ?? '') ? rest : response), server } as R;
}

const tracedServices = new WeakMap<Recording, Map<string, ReturnType<typeof findServingHops>>>();

/** Replaces the server that a probe's response names, if a real server of the user's may have passed it on. */
export function attributeSample(recording: Recording, service: Service, sample: ProbeSample): ProbeSample {
  const { lab } = recording;
  const { server, port = 0, end } = sample;
  if (!server || !isVirtualService(service) || !service.hasCustomServers) return sample;
  const { node } = parseRealServerKey(server);
  if (isBuiltInServer(lab, server) && service.realServers.some((r) => r.node === node)) return sample;
  const traced = tracedServices.get(recording) ?? new Map<string, ReturnType<typeof findServingHops>>();
  const hops = traced.get(service.name) ?? traceRecording(recording, service);
  tracedServices.set(recording, traced.set(service.name, hops));
  const hop = hops.get(port)?.findLast(({ origin }) => origin.timeUs <= end);
  return attributeResponse(lab, service, sample, hop);
}

/** Leaves out the time up to the last gap in the capture, in which a connection may seem to end at the director. */
function traceRecording(recording: Recording, service: VirtualService) {
  const startUs = Math.max(0, ...recording.entries('gap').map(({ timeUs }) => timeUs));
  return findServingHops(recording, service, recording.packets({ startUs }));
}
