import { ObservationError } from '../../core/errors/observation-error.ts';
import type { FrameRef } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getDirectors,
  getForwardingMode,
  getNode,
  getNodeAddresses,
  getNodeMacs,
  getRealServerPorts,
  getRequestPorts,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  getRealServers,
  isVirtualService,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { IcmpPacket, Packet, SctpPacket, TcpPacket, UdpPacket } from '../../core/net/packet.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import { getServerNameByPort, type RequestBatch, type RequestResult } from './requests.ts';
import { listServersInService } from './tables.ts';

/** One or more request batches and the packets captured during them. */
export interface Traffic {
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

export type TransportPacket = TcpPacket | UdpPacket | SctpPacket;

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
  return {
    requests,
    batches: [first, ...others],
    packets: batches.flatMap((batch) => readBatchPackets(recording, batch)),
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
  const opening = segments.filter(opensConnection);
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

function getServicePorts(service: Service): readonly number[] {
  const serverPorts = isVirtualService(service)
    ? service.realServers.flatMap((r) => getRealServerPorts(service, r))
    : [];
  return [...getRequestPorts(service), ...serverPorts];
}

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

/**
 * Matches a connection across NAT by its initial TCP sequence number, or else by its payload. Does not work across a
 * proxy.
 */
export function getCorrelationKey(p: TransportPacket): string {
  return p.kind === 'tcp' ? String(p.seq) : getPayloadKey(p.payload);
}

/** A receipt has only the start of a full-size datagram. */
function getPayloadKey(payload: Buffer): string {
  return payload.toString('base64', 0, 256);
}

/**
 * Returns the director endpoints that masquerade a service's clients. Unlike health checks, their packets correlate
 * with one that a client sent to the VIP.
 */
export function findMasqueradedEndpoints(
  lab: Lab,
  service: VirtualService,
  packets: readonly Packet[],
): ReadonlySet<string> {
  if (!service.masquerades) return new Set();
  const directorAddresses = getDirectorAddresses(lab);
  const opening = packets.filter((p) => startsFlow(service, p));
  const clientKeys = new Set(
    opening
      .filter((p) => p.dst === service.vip && p.dstPort === service.port && !directorAddresses.has(p.src))
      .map(getCorrelationKey),
  );
  return new Set(
    opening
      .filter((p) => directorAddresses.has(p.src) && p.dst !== service.vip && clientKeys.has(getCorrelationKey(p)))
      .map(getSourceEndpoint),
  );
}

/** Returns the real server with this MAC address on the packet's segment. */
function findServerByMac(lab: Lab, service: VirtualService, p: Packet, mac: string): LabNode | undefined {
  return getRealServerNodes(lab, service).find((n) => getNodeMacs(n).includes(mac) && isOnSegment(n, p.segment));
}

/** Returns whether a packet uses the service's protocol and either opens a connection or is a datagram. */
export function startsFlow(service: Service, p: Packet): p is TransportPacket {
  return p.kind === service.protocol && (p.kind === 'udp' || opensConnection(p));
}

/** Returns whether a packet opens a connection to a service, or is a datagram to it. */
export function isServiceRequest(service: Service, p: Packet): p is TransportPacket {
  return (
    startsFlow(service, p) &&
    getServicePorts(service).includes(p.dstPort) &&
    [service.vip, ...getRealServers(service).map((r) => r.address)].includes(p.dst)
  );
}

export function opensConnection(p: Packet): boolean {
  return (p.kind === 'tcp' && p.syn && !p.ack) || (p.kind === 'sctp' && p.chunk === 'init');
}

/** Returns whether a director other than `except` sent a packet. */
export function isSentByDirector(lab: Lab, p: TransportPacket, except?: LabNode): boolean {
  return getDirectors(lab).some((d) => d.name !== except?.name && getNodeMacs(d).includes(p.srcMac));
}

/**
 * Returns whether a packet at a real server has already been balanced. A real server that is also a director receives
 * packets for the VIP straight from clients too.
 */
function wasForwarded(lab: Lab, service: VirtualService, p: TransportPacket, receiver: LabNode): boolean {
  return (
    receiver.kind !== 'director' || p.outer !== undefined || p.dst !== service.vip || isSentByDirector(lab, p, receiver)
  );
}

/** Returns the opening packets that reached a service's real servers, excluding health checks. */
export function findServerArrivals(
  lab: Lab,
  service: VirtualService,
  packets: readonly Packet[],
): readonly TransportPacket[] {
  const directorAddresses = getDirectorAddresses(lab);
  const masqueraded = findMasqueradedEndpoints(lab, service, packets);
  return packets.filter((p): p is TransportPacket => {
    if (!isServiceRequest(service, p)) return false;
    if (p.outer === undefined && directorAddresses.has(p.src) && !masqueraded.has(getSourceEndpoint(p))) return false;
    const realServer = findServerByMac(lab, service, p, p.dstMac);
    return realServer !== undefined && wasForwarded(lab, service, p, realServer);
  });
}

/** Returns the packets that come from a service's VIP or real servers, on one of its ports. */
function filterServiceReplies(service: VirtualService, packets: readonly Packet[]): readonly TransportPacket[] {
  const sources = [service.vip, ...service.realServers.map((r) => r.address)];
  const ports = getServicePorts(service);
  return packets.filter(
    (p): p is TransportPacket => p.kind === service.protocol && ports.includes(p.srcPort) && sources.includes(p.src),
  );
}

/** Returns the packets that a service's real servers sent, excluding health check responses. */
export function findServerDepartures(
  lab: Lab,
  service: VirtualService,
  packets: readonly Packet[],
): readonly TransportPacket[] {
  const directorAddresses = getDirectorAddresses(lab);
  const masqueraded = findMasqueradedEndpoints(lab, service, packets);
  return filterServiceReplies(service, packets).filter(
    (p) =>
      findServerByMac(lab, service, p, p.srcMac) !== undefined &&
      (!directorAddresses.has(p.dst) || masqueraded.has(getDestinationEndpoint(p))),
  );
}

/** Returns the packets of a service that arrive at its client. */
export function findClientReplies(
  service: VirtualService,
  client: LabNode,
  packets: readonly Packet[],
): readonly TransportPacket[] {
  const macs = getNodeMacs(client);
  return filterServiceReplies(service, packets).filter(
    (p) => macs.includes(p.dstMac) && isOnSegment(client, p.segment),
  );
}

/** For example, `10.0.0.100:80 and 10.0.0.100:8080`. */
export function describeServiceEndpoints(service: Service): string {
  return getRequestPorts(service)
    .map((port) => formatEndpoint(service.vip, port))
    .join(' and ');
}

export function getServiceUrl(service: VirtualService): string {
  return `${getServiceApp(service).scheme ?? 'http'}://${formatEndpoint(service.vip, service.port)}`;
}

/**
 * Returns the one-way datagrams that real servers received, keyed by payload. Built-in servers confirm each with a
 * receipt frame. For custom containers, arrival at the interface counts.
 */
function findReceivedDatagrams(
  lab: Lab,
  service: VirtualService,
  packets: readonly Packet[],
): ReadonlyMap<string, Packet> {
  if (service.hasCustomServers)
    return new Map(findServerArrivals(lab, service, packets).map((p) => [getCorrelationKey(p), p]));
  return new Map(packets.flatMap((p) => (p.kind === 'receipt' ? [[getPayloadKey(p.payload), p] as const] : [])));
}

/**
 * Completes the client's results from the capture: the source address of a failed connection, and the real server if
 * responses do not name it. A one-way datagram succeeds only if a real server received it.
 */
export function readRequests(
  recording: Recording,
  service: Service,
  batch: Pick<RequestBatch, 'client' | 'startUs' | 'requests'>,
): readonly RequestResult[] {
  if (!isVirtualService(service)) return batch.requests;
  const { lab } = recording;
  const { oneWay, identifiesServer } = getServiceApp(service);
  const packets = recording.packets(batch);
  const arrivals = oneWay || !identifiesServer ? findServerArrivals(lab, service, packets) : [];
  const arrivalsByKey = new Map(arrivals.map((p) => [getCorrelationKey(p), p]));
  const received = findReceivedDatagrams(lab, service, packets);
  const clientMacs = getNodeMacs(getNode(lab, batch.client));
  const sent = packets.filter((p) => isServiceRequest(service, p)).filter((p) => clientMacs.includes(p.srcMac));
  return batch.requests.map((request) => {
    const i = sent.findIndex((p) => p.srcPort === request.port);
    const [packet] = i < 0 ? [] : sent.splice(i, 1);
    const source = request.source || (packet?.src ?? '');
    const arrival = packet && arrivalsByKey.get(getCorrelationKey(packet));
    if (oneWay && !(arrival && received.has(getCorrelationKey(arrival)))) return { ...request, ok: false, status: 0 };
    if (!arrival) return { ...request, source };
    const node = findServerByMac(lab, service, arrival, arrival.dstMac)?.name ?? '';
    return {
      ...request,
      source,
      server: getServerNameByPort(service, node, arrival.dstPort),
      peerEndpoint: getSourceEndpoint(arrival),
      serverEndpoint: getDestinationEndpoint(arrival),
    };
  });
}

export function isOnSegment(node: LabNode, segment: string): boolean {
  return node.interfaces.some((i) => i.segment === segment);
}

/** ICMP "fragmentation needed" (RFC 1191) or ICMPv6 "packet too big" (RFC 8201). */
export type TooBigPacket = IcmpPacket & { readonly mtu: number };

export function isTooBig(p: Packet): p is TooBigPacket {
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
    .map((p) => ({
      segment: p.segment,
      timeUs: p.timeUs,
      ...(wrongFrames.has(p) ? { unexpected: true as const } : {}),
    }))
    .sort((a, b) => a.timeUs - b.timeUs);
}

/** Returns `SEGMENT.pcap (FILTER)` for each segment, with a tshark display filter for exactly these packets. */
export function describeFrames(packets: readonly Pick<Packet, 'segment' | 'frameNumber'>[]): string[] {
  return [...new Set(packets.map((p) => p.segment))].map((segment) => {
    const numbers = new Set(packets.flatMap((p) => (p.segment === segment ? (p.frameNumber ?? []) : [])));
    const sorted = [...numbers].sort((a, b) => a - b);
    const ends = sorted.filter((n) => !numbers.has(n + 1));
    const ranges = sorted.filter((n) => !numbers.has(n - 1)).map((n, i) => (n === ends[i] ? n : `${n}..${ends[i]}`));
    return `${segment}.pcap (frame.number in {${ranges.join(',')}})`;
  });
}

/** Returns the evidence fields of an evaluation that evaluated these packets. */
export function citeFrames(evaluated: readonly Packet[], wrong: readonly Packet[] = []) {
  return { evidence: describeFrames(evaluated), frames: selectEvidenceFrames([...new Set(evaluated)], wrong) };
}
