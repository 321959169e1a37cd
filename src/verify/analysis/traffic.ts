import { ObservationError } from '../../core/errors/observation-error.ts';
import type { FrameRef } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  getAddressFamily,
  getDirectors,
  getForwardingMode,
  getNode,
  getNodeAddresses,
  getRealServerName,
  getRealServerPorts,
  getRequestPorts,
  isDirector,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  type BlackBoxService,
  getRealServers,
  isVirtualService,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { IcmpPacket, Packet, SctpPacket, TcpPacket } from '../../core/net/packet.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { formatFrameCitation } from '../recording/frame-citations.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import {
  type Capture,
  type ConnectionHop,
  getFlowKey,
  type Hop,
  opensFlow,
  type TransportPacket,
  traceConnections,
} from './hops.ts';
import { getServerNameByPort, type RequestBatch, type RequestResult } from './requests.ts';
import { attributeResponse, findServingHops } from './serving-node.ts';
import { listServersInService } from './tables.ts';

/** A hop of a connection to a virtual service. */
export interface ServiceHop extends ConnectionHop {
  /** The node of the real server that the connection reached, if any. */
  readonly server: string | undefined;
}

/** The connections to a virtual service in a capture. */
interface ServiceTrace {
  /** Every frame of the service's protocol, including those of health checks. */
  readonly hops: readonly ServiceHop[];
  /** The hops in which a director's forwarding opened a connection to a real server. */
  readonly arrivals: readonly ServiceHop[];
  /** The hops that opened a connection to an active director which served it itself, as one of the real servers. */
  readonly local: readonly ServiceHop[];
  /** The replies as they left the real servers. */
  readonly departures: readonly ServiceHop[];
}

/** One or more request batches and the packets captured during them. */
export interface Traffic extends ServiceTrace {
  /** The requests of all batches. The first batch uses the client's own address and unmodified tables. */
  readonly requests: readonly RequestResult[];
  readonly batches: readonly [RequestBatch, ...RequestBatch[]];
  readonly packets: readonly Packet[];
  readonly directors: readonly LabNode[];
  /** The real servers that these directors could schedule when the first batch began. */
  readonly servers: readonly RealServer[];
  readonly client: LabNode;
  /** The addresses from which the client sent requests. */
  readonly sources: readonly string[];
}

/** An even number, large enough to tell round-robin from chance. */
export const REQUESTS_PER_BATCH = 20;
/** Per-request timeout. A batch stops after three failures. */
export const REQUEST_TIMEOUT_MS = 2000;

/** No request or response of a batch is longer than this. */
const MAX_TRANSFER_BYTES = 65_536;

/**
 * Returns batches with the packets captured during them.
 * @throws ObservationError if no director was active.
 */
export function readTraffic(recording: Recording, service: VirtualService, batches: readonly RequestBatch[]): Traffic {
  const [first, ...others] = batches;
  if (!first?.directors.length) throw new ObservationError(`no director was active for ${service.name}`);
  const requests = batches.flatMap((batch) => batch.requests);
  const packets = batches.flatMap((batch) => readBatchPackets(recording, batch));
  return {
    ...traceService(recording, service, packets, first.directors),
    requests,
    batches: [first, ...others],
    packets,
    directors: first.directors.map((name) => getNode(recording.lab, name)),
    servers: listServersInService(recording, service, first.directors, first.startUs),
    client: getNode(recording.lab, first.client),
    sources: [...new Set(requests.map((r) => r.source))].filter((s) => s !== ''),
  };
}

/**
 * Returns the packets captured during a batch, except those of earlier connections, which may still be closing. A
 * connection is earlier if it was captured before the batch, or continues none of the batch's handshakes. That is decided
 * by sequence number, so that a packet with a wrongly translated address or port is retained.
 */
export function readBatchPackets(recording: Recording, batch: TimeRange): readonly Packet[] {
  const packets = recording.packets(batch);
  const segments = packets.filter(isConnectionPacket);
  const opening = segments.filter(opensFlow);
  const opened = new Set(opening.map(getConnectionKey));
  const unmatched = segments.filter((p) => !opened.has(getConnectionKey(p)));
  if (unmatched.length === 0) return packets;
  const ports = new Set(opening.map((p) => p.srcPort));
  const usesOpenedPort = (p: TransportPacket) => ports.has(p.srcPort) || ports.has(p.dstPort);
  const initialSeqs = segments.flatMap((p) => (p.kind === 'tcp' && p.syn && usesOpenedPort(p) ? [p.seq] : []));
  const continuesHandshake = (p: TransportPacket) =>
    p.kind === 'tcp' && p.seq !== 0 // a refusal has sequence number 0
      ? initialSeqs.some((seq) => (p.seq - seq) >>> 0 < MAX_TRANSFER_BYTES)
      : usesOpenedPort(p);
  const history = unmatched.some(continuesHandshake) ? recording.packets({ endUs: batch.startUs - 1 }) : [];
  const earlier = new Set(history.filter(isConnectionPacket).map(getConnectionKey));
  const dropped = new Set<Packet>(unmatched.filter((p) => earlier.has(getConnectionKey(p)) || !continuesHandshake(p)));
  return packets.filter((p) => !dropped.has(p));
}

export function getSourceEndpoint(p: TransportPacket): string {
  return formatEndpoint(p.src, p.srcPort);
}

export function getDestinationEndpoint(p: Pick<TransportPacket, 'dst' | 'dstPort'>): string {
  return formatEndpoint(p.dst, p.dstPort);
}

/** For example, `10.0.0.1:40000 to 10.0.0.100:80`. */
export function describeEndpoints(p: TransportPacket): string {
  return `${getSourceEndpoint(p)} to ${getDestinationEndpoint(p)}`;
}

/** Returns the client address and port from which a request was sent. */
export function getRequestEndpoint(request: RequestResult): string {
  return formatEndpoint(request.source, request.port);
}

export function isEchoRequest(p: Packet): boolean {
  return p.kind === 'icmp' && p.type === (p.family === 4 ? 8 : 128);
}

export function isEchoReply(p: Packet): boolean {
  return p.kind === 'icmp' && p.type === (p.family === 4 ? 0 : 129);
}

export function isConnectionPacket(p: Packet): p is TcpPacket | SctpPacket {
  return p.kind === 'tcp' || p.kind === 'sctp';
}

/** Returns a key for a packet's connection, the same in both directions. */
export function getConnectionKey(p: TransportPacket): string {
  const [source, destination] = [`${p.src} ${p.srcPort}`, `${p.dst} ${p.dstPort}`];
  return source < destination ? `${source} ${destination}` : `${destination} ${source}`;
}

const getServicePorts = memoize((service: Service): readonly number[] => {
  const serverPorts = isVirtualService(service)
    ? service.realServers.flatMap((r) => getRealServerPorts(service, r))
    : [];
  return [...new Set([...getRequestPorts(service), ...serverPorts])];
});

export function getRealServerNodes(lab: Lab, service: VirtualService): readonly LabNode[] {
  return service.realServers.map((r) => getNode(lab, r.node));
}

/** Returns the addresses from which directors send health checks. */
export function getDirectorAddresses(lab: Lab): ReadonlySet<string> {
  return new Set([...getDirectors(lab).flatMap(getNodeAddresses), ...getVirtualSourceAddresses(lab)]);
}

/**
 * Returns the VRRP addresses from which a master may send working health checks. IPv6 has no primary address (RFC 6724
 * §5), and keepalived deprecates only /128 addresses (keepalived.conf(5), preferred_lft).
 */
export function getVirtualSourceAddresses(lab: Lab): readonly string[] {
  const lips = getDirectors(lab).flatMap((director) => director.lips.map(({ address }) => address));
  // A real server that has the VIP responds to itself.
  const sharedVips = lab.services
    .filter((s) => s.realServers.some((r) => modes[getForwardingMode(s, r)].forwardingPath.target === 'vip'))
    .map(({ vip }) => vip);
  const excluded = [...lips, ...sharedVips];
  return lab.vrrp
    .flatMap(({ addresses }) => addresses)
    .filter(({ address, prefix }) => getAddressFamily(address) === 6 && prefix < 128 && !excluded.includes(address))
    .map(({ address }) => address);
}

/** Returns whether a packet opens a connection to a service, or is a datagram to it. */
export function isServiceRequest(service: Service, p: Packet): p is TransportPacket {
  return p.kind === service.protocol && opensFlow(p) && isServiceEndpoint(service, p.dst, p.dstPort);
}

function isServiceReply(service: Service, p: Packet): boolean {
  return p.kind === service.protocol && isServiceEndpoint(service, p.src, p.srcPort);
}

/** Returns whether an endpoint is on a service's VIP or one of its real servers, and on one of its ports. */
function isServiceEndpoint(service: Service, address: string, port: number): boolean {
  if (!getServicePorts(service).includes(port)) return false;
  return address === service.vip || getRealServers(service).some((r) => r.address === address);
}

/**
 * Follows the connections to a service, and finds where they reached and left its real servers.
 * @param directors The names of the active directors.
 */
export function traceService(
  capture: Capture,
  service: VirtualService,
  packets: readonly Packet[],
  directors: readonly string[] = [],
): ServiceTrace {
  const { lab } = capture;
  const frames = packets.filter((p): p is TransportPacket => p.kind === service.protocol);
  const hops = traceConnections(capture, frames, getServicePorts(service));
  const isHealthCheck = createHealthCheckMatcher(lab, service);
  const nodes = getRealServerNodes(lab, service);
  const findServer = (name: string, { frame }: Hop) =>
    nodes.find((node) => node.name === name && isOnSegment(node, frame.segment));
  // A real server that is also a director receives packets for the VIP straight from clients too.
  const isUnbalanced = ({ frame, from, to }: Hop) =>
    isDirector(lab, to) && !frame.outer && frame.dst === service.vip && (from === to || !isDirector(lab, from));

  const requests = hops.filter(({ frame }) => isServiceRequest(service, frame));
  const arrivals = requests.filter(
    (hop) => findServer(hop.to, hop) && !isUnbalanced(hop) && (hop.frame.outer || !isHealthCheck(hop, hop.frame.src)),
  );
  // The only sign of a local connection is that it arrived and was not forwarded.
  const local = requests
    .filter((hop) => isUnbalanced(hop) && getRequestPorts(service).includes(hop.frame.dstPort))
    .filter(({ to }) => directors.includes(to) && nodes.some(({ name }) => name === to))
    .filter(
      ({ origin, to }) => !hops.some((h) => h.origin === origin && h.from === to && opensFlow(h.frame) && !h.isReply),
    );
  const servers = new Map([...local, ...arrivals].map(({ origin, to }) => [origin, to]));
  const departures = hops
    .filter(({ frame }) => isServiceReply(service, frame))
    .filter((hop) => findServer(hop.from, hop) && !isHealthCheck(hop, hop.frame.dst))
    // A director that is also a real server forwards the replies of the others.
    .filter(({ from, origin }) => !isDirector(lab, from) || servers.get(origin) === from);
  const addServers = (list: readonly ConnectionHop[]) =>
    list.map(({ frame, from, to, origin, isReply }) => ({
      frame,
      from,
      to,
      origin,
      isReply,
      server: servers.get(origin),
    }));
  return {
    hops: addServers(hops),
    arrivals: addServers(arrivals),
    local: addServers(local),
    departures: addServers(departures),
  };
}

/**
 * Matches the hops of the directors' own connections, by the address at the client's end. A masqueraded connection has a
 * director's address too, but a client opened it.
 */
export function createHealthCheckMatcher(lab: Lab, service: VirtualService) {
  const addresses = getDirectorAddresses(lab);
  const isMasqueraded = ({ origin, frame }: ConnectionHop) =>
    service.masquerades &&
    frame.dst !== service.vip &&
    origin.dst === service.vip &&
    isServiceRequest(service, origin) &&
    !addresses.has(origin.src);
  return (hop: ConnectionHop, clientAddress: string) => addresses.has(clientAddress) && !isMasqueraded(hop);
}

/** Returns the opening packets that reached a service's real servers, excluding health checks. */
export function findServerArrivals(capture: Capture, service: VirtualService, packets: readonly Packet[]) {
  return traceService(capture, service, packets).arrivals.map(({ frame }) => frame);
}

/** Returns the hops in which a service's packets arrive at a client. */
export function findClientReplies<H extends Hop<Packet>>(service: Service, client: LabNode, hops: readonly H[]): H[] {
  return hops.filter(
    ({ frame, to }) => to === client.name && isOnSegment(client, frame.segment) && isServiceReply(service, frame),
  );
}

/** Returns whether a real server got any connection, either forwarded or served locally on a director. */
export function wasServerReached(
  { arrivals, local }: Pick<ServiceTrace, 'arrivals' | 'local'>,
  { node, name, port }: RealServer,
): boolean {
  return (
    arrivals.some(({ to, frame }) => to === node && (name === undefined || frame.dstPort === port)) ||
    local.some(({ to }) => to === node)
  );
}

/** Returns, for each active director, where the connections that entered the cluster there reached their real servers. */
export function splitTraceByDirector({ hops, arrivals, local, directors }: Traffic) {
  const names = directors.map(({ name }) => name);
  const entries = uniqueBy(
    hops.filter(({ to, isReply }) => !isReply && names.includes(to)),
    ({ origin }) => origin,
  );
  const directorsByOrigin = new Map(entries.map(({ origin, to }) => [origin, to]));
  return new Map(
    names.map((name) => {
      const isOwn = ({ origin }: ServiceHop) => directorsByOrigin.get(origin) === name;
      return [name, { arrivals: arrivals.filter(isOwn), local: local.filter(isOwn) }];
    }),
  );
}

/** Returns the real servers in service that got no connection. `service` may be the part that uses one mode. */
export function findUnreachedServers(service: VirtualService, traffic: Traffic): readonly RealServer[] {
  const inService = traffic.servers.map(getRealServerName);
  return service.realServers.filter((r) => inService.includes(getRealServerName(r)) && !wasServerReached(traffic, r));
}

/** Keeps only the requests and hops of the connections that reached the real servers on these nodes. */
export function filterTrafficByServers(traffic: Traffic, nodes: readonly string[]): Traffic {
  const keep = (list: readonly ServiceHop[]) => list.filter(({ server = '' }) => nodes.includes(server));
  const hops = keep(traffic.hops);
  const clients = new Set(hops.map(({ origin }) => getSourceEndpoint(origin)));
  return {
    ...traffic,
    requests: traffic.requests.filter((request) => clients.has(getRequestEndpoint(request))),
    hops,
    arrivals: keep(traffic.arrivals),
    local: keep(traffic.local),
    departures: keep(traffic.departures),
  };
}

/** For example, `10.0.0.100:80 and 10.0.0.100:8080`. */
export function describeServiceEndpoints(service: Service): string {
  return getRequestPorts(service)
    .map((port) => formatEndpoint(service.vip, port))
    .join(' and ');
}

/** A proxy sends a datagram on from a port of its own, so only its text, which is unique, shows where it has arrived. */
function findRelayedDatagrams<Result extends RequestResult>(
  recording: Recording,
  { servers = [] }: BlackBoxService,
  batch: Pick<RequestBatch<Result>, 'startUs' | 'requests'>,
): readonly Result[] {
  const arrivals = recording.packets(batch).flatMap((packet) => {
    const server = packet.kind === 'udp' && findNodeByAddress(recording.lab, packet.dst)?.name;
    return server && servers.includes(server) ? { server, text: packet.payload.toString() } : [];
  });
  return batch.requests.map((request) => {
    const arrival = arrivals.find(({ text }) => request.message && text.startsWith(request.message));
    return arrival ? { ...request, server: arrival.server } : { ...request, ok: false, status: 0 };
  });
}

/**
 * Completes the client's results from the capture: the source address of a failed connection, and the real server if
 * responses do not name it. A one-way datagram succeeds only if a real server received it.
 */
export function readRequests<Result extends RequestResult>(
  recording: Recording,
  service: Service,
  batch: Pick<RequestBatch<Result>, 'client' | 'startUs' | 'requests'>,
): readonly Result[] {
  const { oneWay, identifiesServer } = getServiceApp(service);
  if (!isVirtualService(service)) return oneWay ? findRelayedDatagrams(recording, service, batch) : batch.requests;
  if (!oneWay && identifiesServer && batch.requests.every(({ source }) => source)) return batch.requests;
  const packets = recording.packets(batch);
  const { hops, arrivals } = traceService(recording, service, packets);
  const arrivalsByKey = groupBy(oneWay || !identifiesServer ? arrivals : [], ({ frame }) => getFlowKey(frame));
  // Datagrams can have the same payload, as the queries for one name do.
  const findArrival = (packet: TransportPacket) => {
    const alike = arrivalsByKey.get(getFlowKey(packet));
    return alike?.findLast(({ origin }) => origin === packet) ?? alike?.at(-1);
  };
  // Built-in servers confirm each one-way datagram. For custom containers, its arrival at the interface counts.
  const receipts = new Set(packets.filter((p) => p.kind === 'receipt').map(getFlowKey));
  const sent = hops.flatMap(({ from, frame }) =>
    from === batch.client && isServiceRequest(service, frame) ? frame : [],
  );
  const serving = service.hasCustomServers ? findServingHops(recording, service, packets) : undefined;
  return batch.requests.map((reported) => {
    const hop = serving?.get(reported.port)?.at(-1);
    const request = hop && reported.server ? attributeResponse(recording.lab, service, reported, hop) : reported;
    const i = sent.findIndex((p) => p.srcPort === request.port);
    const [packet] = i < 0 ? [] : sent.splice(i, 1);
    const source = request.source || (packet?.src ?? '');
    const arrival = packet && findArrival(packet);
    const isReceived = arrival && (service.hasCustomServers || receipts.has(getFlowKey(arrival.frame)));
    if (oneWay && !isReceived) return { ...request, ok: false, status: 0 };
    // A proxy on the director has passed on the endpoints that its backend saw.
    if (!arrival) return { ...request, source, ...(request.server !== reported.server && { peerEndpoint: '' }) };
    return {
      ...request,
      source,
      server: getServerNameByPort(service, arrival.to, arrival.frame.dstPort),
      peerEndpoint: getSourceEndpoint(arrival.frame),
      serverEndpoint: getDestinationEndpoint(arrival.frame),
    };
  });
}

export function isOnSegment(node: LabNode, segment: string): boolean {
  return node.interfaces.some((i) => i.segment === segment);
}

/** Matches ICMP "fragmentation needed" (RFC 1191) and ICMPv6 "packet too big" (RFC 8201). */
export function isTooBig(p: Packet): p is IcmpPacket & { readonly mtu: number } {
  return p.kind === 'icmp' && p.mtu !== undefined;
}

/** Where a packet is in a report's captures. */
type FrameLocation = Pick<Packet, 'segment' | 'timeUs'>;

/** Enough frames to show a pattern while staying readable. */
const MAX_FRAMES = 16;

/** Selects up to `MAX_FRAMES` frames as evidence, preferring the wrong ones, and sorts them by time. */
export function selectEvidenceFrames(
  observed: readonly FrameLocation[],
  wrong: readonly FrameLocation[] = [],
): readonly FrameRef[] {
  const wrongFrames = new Set(wrong);
  const selected = [...wrongFrames, ...observed.filter((p) => !wrongFrames.has(p))].slice(0, MAX_FRAMES);
  return selected
    .sort((a, b) => a.timeUs - b.timeUs)
    .map((p) => ({ segment: p.segment, timeUs: p.timeUs, ...(wrongFrames.has(p) && { unexpected: true as const }) }));
}

/** Returns `SEGMENT.pcap (FILTER)` for each segment, with a tshark display filter for exactly these packets. */
export function describeFrames(packets: readonly Pick<Packet, 'segment' | 'frameNumber'>[]): string[] {
  return [...new Set(packets.map((p) => p.segment))].map((segment) => {
    const frameNumbers = packets.flatMap((p) => (p.segment === segment ? (p.frameNumber ?? []) : []));
    return formatFrameCitation({ segment, frameNumbers });
  });
}

/** Returns the evidence fields of an evaluation that evaluated these packets. */
export function citeFrames(evaluated: readonly Packet[], wrong: readonly Packet[] = []) {
  return { evidence: describeFrames(evaluated), frames: selectEvidenceFrames([...new Set(evaluated)], wrong) };
}

/** Like `citeFrames`, for the frames of hops. */
export function citeHops(evaluated: readonly Hop<Packet>[], wrong: readonly Hop<Packet>[] = []) {
  const getFrame = ({ frame }: Hop<Packet>) => frame;
  return citeFrames(evaluated.map(getFrame), wrong.map(getFrame));
}
