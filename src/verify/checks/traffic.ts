import type { Lab } from '../../core/model/lab.ts';
import {
  getDirectors,
  getNode,
  getNodeAddresses,
  getNodeMacs,
  getPrimaryClient,
  getRealServerPorts,
  getRequestPorts,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { Packet, SctpPacket, TcpPacket, UdpPacket } from '../../core/net/packet.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getServerNameByPort, parseServiceRequests, type RequestResult } from './requests.ts';
import type { Testbed } from './testbed.ts';

/** Requests sent sequentially under the same conditions. */
export interface RequestBatch {
  /** Describes the conditions. */
  readonly description: string;
  readonly requests: readonly RequestResult[];
}

/** One or more request batches and the packets captured during them. */
export interface Traffic {
  /** The requests of all batches. The first batch uses the client's own address and unmodified tables. */
  readonly requests: readonly RequestResult[];
  readonly batches: readonly [RequestBatch, ...RequestBatch[]];
  readonly packets: readonly Packet[];
  /** The active directors at the time: one, unless all announce the VIP. */
  readonly directors: readonly LabNode[];
  readonly client: LabNode;
  /** The addresses from which the client sent requests. */
  readonly sources: readonly string[];
  readonly evidence: readonly string[];
}

export type TransportPacket = TcpPacket | UdpPacket | SctpPacket;

/** An even number, large enough to tell round-robin from chance. */
export const REQUESTS_PER_BATCH = 20;
/** Per-request timeout. A batch stops after three failures. */
export const REQUEST_TIMEOUT_MS = 2000;

/** Overrides for the defaults of a request batch. */
export interface RequestOptions {
  readonly count?: number;
  /** Source addresses to rotate through. */
  readonly sources?: readonly string[];
  /** Destination port. Defaults to the service's port. */
  readonly port?: number;
  /** Path of an HTTP request. */
  readonly path?: string;
  readonly postBytes?: number;
  /** Keep every connection open until stdin ends. */
  readonly hold?: boolean;
  /** Send all datagrams from one source port instead of a new port each time. */
  readonly onePort?: boolean;
  /** Per-request timeout. */
  readonly timeoutMs?: number;
}

/** Builds the command line for the test client (images/node/src/request/request.c). */
export function buildRequestCommand(service: Service, options: RequestOptions): readonly string[] {
  return [
    'request',
    ...getServiceApp(service).client.requestArgs,
    ...(options.hold ? ['-k'] : []),
    ...(options.onePort ? ['-o'] : []),
    '-n',
    String(options.count ?? REQUESTS_PER_BATCH),
    '-t',
    String(options.timeoutMs ?? REQUEST_TIMEOUT_MS),
    ...(options.sources ?? []).flatMap((s) => ['-s', s]),
    ...(options.path === undefined ? [] : ['-g', options.path]),
    ...(options.postBytes === undefined ? [] : ['-b', String(options.postBytes)]),
    service.vip,
    String(options.port ?? service.port),
  ];
}

/**
 * Sends requests from the client and returns the results. If responses do not name their real server, it is identified
 * from the capture.
 */
export async function sendRequests(
  testbed: Testbed,
  service: Service,
  options: RequestOptions,
): Promise<readonly RequestResult[]> {
  const { oneWay, identifiesServer } = getServiceApp(service);
  if (!oneWay && identifiesServer)
    return parseServiceRequests(
      service,
      await testbed.run(getPrimaryClient(testbed.lab, service).name, buildRequestCommand(service, options)),
    );
  const { output, packets } = await sendAndCapture(testbed, service, options);
  const requests = resolveRequests(testbed.lab, service, output, packets);
  return oneWay ? requests : identifyServersFromCapture(testbed.lab, service, requests, packets);
}

/** Sends requests and returns the client's output and the captured packets. Waits for one-way datagrams to arrive. */
async function sendAndCapture(
  testbed: Testbed,
  service: Service,
  options: RequestOptions,
): Promise<{ readonly startUs: number; readonly output: string; readonly packets: readonly Packet[] }> {
  const startUs = (await testbed.flushCapture()) + 1;
  const output = await testbed.run(getPrimaryClient(testbed.lab, service).name, buildRequestCommand(service, options));
  let packets = await testbed.packetsSince(startUs);
  const pollArrivals = async () => {
    if (resolveRequests(testbed.lab, service, output, packets).every((r) => r.status === 200)) return true;
    packets = await testbed.packetsSince(startUs);
    return undefined;
  };
  if (getServiceApp(service).oneWay)
    await pollUntil(pollArrivals, { timeoutMs: REQUEST_TIMEOUT_MS, intervalMs: 50, signal: testbed.signal });
  return { startUs, output, packets };
}

/** Sends a batch of sequential requests, captures its packets and saves the results as evidence. */
export async function sendBatch(
  testbed: Testbed,
  service: Service,
  name: string,
  options: RequestOptions = {},
  description = 'directly',
): Promise<Traffic> {
  const { startUs, output, packets } = await sendAndCapture(testbed, service, options);
  const file = testbed.evidence.write(`requests-${name}.txt`, output);
  const metadata = {
    words: description,
    from: startUs,
    to: testbed.capture.latestTimeUs,
    directors: testbed.getActiveDirectors(service).map((d) => d.name),
  };
  const metadataFile = testbed.evidence.write(`traffic-${name}.json`, `${JSON.stringify(metadata)}\n`);
  return { ...buildTraffic(testbed.lab, service, metadata, { output, packets }), evidence: [file, metadataFile] };
}

/**
 * Saved as `traffic-NAME.json`: a batch's description, time range (microseconds) and active directors. Together with
 * the captures, this is enough to re-evaluate the batch offline.
 */
export interface BatchMetadata {
  /** How the batch was sent, such as "directly". */
  readonly words: string;
  readonly from: number;
  readonly to: number;
  readonly directors: readonly string[];
}

/**
 * Drops packets of connections opened before the batch, which a fault may have left open. The port alone does not
 * identify a TCP connection: DPVS directors allocate the same ports on their LIPs. A reply to a wrongly translated
 * address is retained, because the handshake reply goes there too.
 */
export function dropEarlierConnections(packets: readonly Packet[]): readonly Packet[] {
  const openedPorts = new Set(
    packets.flatMap((p) => ('srcPort' in p && opensConnection(p) ? [`${p.kind} ${p.srcPort}`] : [])),
  );
  const handshakeEndpoints = new Set(
    packets.flatMap((p) =>
      p.kind === 'tcp' && p.syn ? [formatEndpoint(p.src, p.srcPort), formatEndpoint(p.dst, p.dstPort)] : [],
    ),
  );
  const wasOpened = (kind: string, address: string, port: number) =>
    openedPorts.has(`${kind} ${port}`) && (kind !== 'tcp' || handshakeEndpoints.has(formatEndpoint(address, port)));
  const belongsToBatch = (p: TransportPacket) =>
    wasOpened(p.kind, p.src, p.srcPort) || wasOpened(p.kind, p.dst, p.dstPort);
  return packets.filter((p) => (p.kind !== 'tcp' && p.kind !== 'sctp') || belongsToBatch(p));
}

/** Builds `Traffic` from the client's output and the captured packets. */
export function buildTraffic(
  lab: Lab,
  service: Service,
  { words: description, directors }: BatchMetadata,
  { output, packets }: { readonly output: string; readonly packets: readonly Packet[] },
): Omit<Traffic, 'evidence'> {
  const requests = resolveRequests(lab, service, output, packets);
  return {
    requests,
    batches: [{ description, requests }],
    packets: dropEarlierConnections(packets),
    directors: directors.map((name) => getNode(lab, name)),
    client: getPrimaryClient(lab, service),
    sources: [...new Set(requests.map((r) => r.source))].filter((s) => s !== ''),
  };
}

export function mergeTraffic(first: Traffic, others: readonly Traffic[]): Traffic {
  const all = [first, ...others];
  return {
    ...first,
    requests: all.flatMap((t) => t.requests),
    batches: [first.batches[0], ...others.flatMap((t) => t.batches)],
    packets: all.flatMap((t) => t.packets),
    sources: [...new Set(all.flatMap((t) => t.sources))],
    evidence: all.flatMap((t) => t.evidence),
  };
}

/** Returns the server of each successful request, in order. */
export function getRespondingServers(requests: readonly RequestResult[]): string[] {
  return requests.filter((r) => r.status === 200).map((r) => r.server);
}

function filterByProtocol(service: Service, packets: readonly Packet[]): readonly TransportPacket[] {
  return packets.filter((p): p is TransportPacket => p.kind === service.protocol);
}

function getServicePorts(service: Service): readonly number[] {
  return [...getRequestPorts(service), ...service.realServers.flatMap((r) => getRealServerPorts(service, r))];
}

/** Returns the directors' own addresses, from which they send health checks. */
function getDirectorAddresses(lab: Lab): ReadonlySet<string> {
  return new Set(getDirectors(lab).flatMap(getNodeAddresses));
}

/**
 * Matches a connection across NAT by its initial TCP sequence number, or else by its payload. Does not work across a
 * proxy.
 */
export function correlationKey(p: TransportPacket): string {
  return p.kind === 'tcp' ? String(p.seq) : p.payload.toString('base64');
}

/**
 * Returns the director endpoints that masquerade a service's clients. Unlike health checks, their packets correlate
 * with one that a client sent to the VIP.
 */
export function findMasqueradedEndpoints(lab: Lab, service: Service, packets: readonly Packet[]): ReadonlySet<string> {
  if (!service.masquerades) return new Set();
  const directorAddresses = getDirectorAddresses(lab);
  const opening = packets.filter((p): p is TransportPacket => startsFlow(service, p));
  const clientKeys = new Set(
    opening
      .filter((p) => p.dst === service.vip && p.dstPort === service.port && !directorAddresses.has(p.src))
      .map(correlationKey),
  );
  return new Set(
    opening
      .filter((p) => directorAddresses.has(p.src) && p.dst !== service.vip && clientKeys.has(correlationKey(p)))
      .map((p) => formatEndpoint(p.src, p.srcPort)),
  );
}

/** Returns the real server with this MAC address on the packet's segment. */
function findServerByMac(lab: Lab, service: Service, p: Packet, mac: string): LabNode | undefined {
  return service.realServers
    .map((r) => getNode(lab, r.node))
    .find((n) => getNodeMacs(n).includes(mac) && n.interfaces.some((i) => i.segment === p.segment));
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
    [service.vip, ...service.realServers.map((r) => r.address)].includes(p.dst)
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
function wasForwarded(lab: Lab, service: Service, p: TransportPacket, receiver: LabNode): boolean {
  return (
    receiver.kind !== 'director' || p.outer !== undefined || p.dst !== service.vip || isSentByDirector(lab, p, receiver)
  );
}

/** Returns the opening packets that reached a service's real servers, excluding health checks. */
export function findServerArrivals(lab: Lab, service: Service, packets: readonly Packet[]): readonly TransportPacket[] {
  const directorAddresses = getDirectorAddresses(lab);
  const masqueraded = findMasqueradedEndpoints(lab, service, packets);
  return packets.filter((p): p is TransportPacket => {
    if (!isServiceRequest(service, p)) return false;
    if (p.outer === undefined && directorAddresses.has(p.src) && !masqueraded.has(formatEndpoint(p.src, p.srcPort)))
      return false;
    const realServer = findServerByMac(lab, service, p, p.dstMac);
    return realServer !== undefined && wasForwarded(lab, service, p, realServer);
  });
}

/** Returns the packets that a service's real servers sent, excluding health check responses. */
export function findServerDepartures(
  lab: Lab,
  service: Service,
  packets: readonly Packet[],
): readonly TransportPacket[] {
  const directorAddresses = getDirectorAddresses(lab);
  const masqueraded = findMasqueradedEndpoints(lab, service, packets);
  const sources = [service.vip, ...service.realServers.map((r) => r.address)];
  return filterByProtocol(service, packets).filter(
    (p) =>
      findServerByMac(lab, service, p, p.srcMac) !== undefined &&
      getServicePorts(service).includes(p.srcPort) &&
      sources.includes(p.src) &&
      (!directorAddresses.has(p.dst) || masqueraded.has(formatEndpoint(p.dst, p.dstPort))),
  );
}

/** Returns the packets of a service that arrive at its client. */
export function findClientReplies(
  service: Service,
  client: LabNode,
  packets: readonly Packet[],
): readonly TransportPacket[] {
  const sources = [service.vip, ...service.realServers.map((r) => r.address)];
  const macs = getNodeMacs(client);
  return filterByProtocol(service, packets).filter(
    (p) =>
      macs.includes(p.dstMac) &&
      client.interfaces.some((i) => i.segment === p.segment) &&
      getServicePorts(service).includes(p.srcPort) &&
      sources.includes(p.src),
  );
}

/** For example, `10.0.0.100:80 and 10.0.0.100:8080`. */
export function describeServiceEndpoints(service: Service): string {
  return getRequestPorts(service)
    .map((port) => formatEndpoint(service.vip, port))
    .join(' and ');
}

export function getServiceUrl(service: Service): string {
  return `${getServiceApp(service).scheme ?? 'http'}://${formatEndpoint(service.vip, service.port)}`;
}

/**
 * Returns the one-way datagrams that real servers received, keyed by payload. Built-in servers confirm each with a
 * receipt frame. For custom containers, arrival at the interface counts.
 */
export function findReceivedDatagrams(
  lab: Lab,
  service: Service,
  packets: readonly Packet[],
): ReadonlyMap<string, Packet> {
  if (service.usesCustomContainers)
    return new Map(findServerArrivals(lab, service, packets).map((p) => [correlationKey(p), p]));
  return new Map(packets.flatMap((p) => (p.kind === 'receipt' ? [[p.payload.toString('base64'), p] as const] : [])));
}

/** Parses the client's results. A one-way datagram succeeds if a real server received it. */
function resolveRequests(
  lab: Lab,
  service: Service,
  output: string,
  packets: readonly Packet[],
): readonly RequestResult[] {
  const requests = parseServiceRequests(service, output);
  if (!getServiceApp(service).oneWay) return requests;
  const delivered = findReceivedDatagrams(lab, service, packets);
  return matchArrivals(lab, service, requests, packets).map(({ request, arrival }) =>
    arrival && delivered.has(correlationKey(arrival))
      ? {
          ...request,
          server: getReceivingServer(lab, service, arrival),
          peerEndpoint: formatEndpoint(arrival.src, arrival.srcPort),
          serverEndpoint: formatEndpoint(arrival.dst, arrival.dstPort),
        }
      : { ...request, status: 0 },
  );
}

/** Sets each request's server to the real server that its packet reached. */
export function identifyServersFromCapture(
  lab: Lab,
  service: Service,
  requests: readonly RequestResult[],
  packets: readonly Packet[],
): readonly RequestResult[] {
  return matchArrivals(lab, service, requests, packets).map(({ request, arrival }) =>
    arrival ? { ...request, server: getReceivingServer(lab, service, arrival) } : request,
  );
}

function getReceivingServer(lab: Lab, service: Service, p: TransportPacket): string {
  return getServerNameByPort(service, findServerByMac(lab, service, p, p.dstMac)?.name ?? '', p.dstPort);
}

/** Pairs each request with its opening packet at the real server. */
function matchArrivals(
  lab: Lab,
  service: Service,
  requests: readonly RequestResult[],
  packets: readonly Packet[],
): readonly { readonly request: RequestResult; readonly arrival: TransportPacket | undefined }[] {
  const arrived = new Map(findServerArrivals(lab, service, packets).map((p) => [correlationKey(p), p]));
  const clientMacs = getNodeMacs(getPrimaryClient(lab, service));
  const sent = packets.filter(
    (p): p is TransportPacket => isServiceRequest(service, p) && clientMacs.includes(p.srcMac),
  );
  return requests.map((request) => {
    const i = sent.findIndex((p) => p.src === request.source && p.srcPort === request.port);
    const [packet] = i < 0 ? [] : sent.splice(i, 1);
    return { request, arrival: packet && arrived.get(correlationKey(packet)) };
  });
}
