import { appOf } from '../apps/index.ts';
import { eventually } from '../eventually.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, askedPorts, clientOf, directors, macsOf, nodeOf, servedPorts } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { endpoint } from '../net/cidr.ts';
import type { Packet, SctpPacket, TcpPacket, UdpPacket } from '../net/packet.ts';
import type { Testbed } from './bed.ts';
import { answersOf, nameAt, type RequestResult } from './requests.ts';

/** Requests sent sequentially under the same conditions. */
export interface RequestBatch {
  /** Describes the conditions. */
  readonly words: string;
  readonly requests: readonly RequestResult[];
}

/** One or more request batches and the packets captured during them. */
export interface Traffic {
  /** The requests of all batches. The first batch uses the client's own address and unmodified tables. */
  readonly requests: readonly RequestResult[];
  readonly stretches: readonly [RequestBatch, ...RequestBatch[]];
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
export const REQUESTS = 20;
/** Per-request timeout. A batch stops after three failures. */
export const REQUEST_TIMEOUT_MS = 2000;

/** Overrides for the defaults of a request batch. */
export interface RequestOptions {
  readonly count?: number;
  /** Source addresses to rotate through. */
  readonly sources?: readonly string[];
  /** Destination port. Defaults to the service's port. */
  readonly to?: number;
  /** Path of an HTTP request. */
  readonly path?: string;
  readonly post?: number;
  /** Keep every connection open until stdin ends. */
  readonly hold?: boolean;
  /** Send all datagrams from one source port instead of a new port each time. */
  readonly onePort?: boolean;
  /** Per-request timeout. */
  readonly timeout?: number;
}

/** Builds the command line for the test client (images/node/src/ask.c). */
export function askCommand(service: Service, asking: RequestOptions): readonly string[] {
  return [
    'request',
    ...appOf(service).asked.ask,
    ...(asking.hold ? ['-k'] : []),
    ...(asking.onePort ? ['-o'] : []),
    ...['-n', String(asking.count ?? REQUESTS), '-t', String(asking.timeout ?? REQUEST_TIMEOUT_MS)],
    ...(asking.sources ?? []).flatMap((s) => ['-s', s]),
    ...(asking.path === undefined ? [] : ['-g', asking.path]),
    ...(asking.post === undefined ? [] : ['-b', String(asking.post)]),
    service.vip,
    String(asking.to ?? service.port),
  ];
}

/**
 * Sends requests from the client and returns the results. If responses do not name their real server, it is identified
 * from the capture.
 */
export async function ask(bed: Testbed, service: Service, asking: RequestOptions): Promise<readonly RequestResult[]> {
  const { oneWay, namesServer } = appOf(service);
  if (!oneWay && namesServer)
    return answersOf(service, await bed.run(clientOf(bed.lab, service).name, askCommand(service, asking)));
  const { output, packets } = await exchange(bed, service, asking);
  const requests = requestsOf(bed.lab, service, output, packets);
  return oneWay ? requests : namedByWire(bed.lab, service, requests, packets);
}

/** Sends requests and returns the client's output and the captured packets. Waits for one-way datagrams to arrive. */
async function exchange(
  bed: Testbed,
  service: Service,
  asking: RequestOptions,
): Promise<{ readonly from: number; readonly output: string; readonly packets: readonly Packet[] }> {
  const from = (await bed.newestPacket()) + 1;
  const output = await bed.run(clientOf(bed.lab, service).name, askCommand(service, asking));
  let packets = await bed.packetsSince(from);
  const arrived = async () => {
    if (requestsOf(bed.lab, service, output, packets).every((r) => r.status === 200)) return true;
    packets = await bed.packetsSince(from);
    return undefined;
  };
  if (appOf(service).oneWay) await eventually(arrived, { within: REQUEST_TIMEOUT_MS, every: 50, signal: bed.signal });
  return { from, output, packets };
}

/** Sends a batch of sequential requests, captures its packets and saves the results as evidence. */
export async function drive(
  bed: Testbed,
  service: Service,
  name: string,
  asking: RequestOptions = {},
  words = 'directly',
): Promise<Traffic> {
  const { from, output, packets } = await exchange(bed, service, asking);
  const file = bed.evidence.write(`requests-${name}.txt`, output);
  const stretch = { words, from, to: bed.wire.newest, directors: bed.carriers(service).map((d) => d.name) };
  const about = bed.evidence.write(`traffic-${name}.json`, `${JSON.stringify(stretch)}\n`);
  return { ...trafficOf(bed.lab, service, stretch, { output, packets }), evidence: [file, about] };
}

/**
 * Saved as `traffic-NAME.json`: a batch's description, time range (microseconds) and active directors. Together with
 * the captures, this is enough to re-evaluate the batch offline.
 */
export interface BatchMetadata {
  readonly words: string;
  readonly from: number;
  readonly to: number;
  readonly directors: readonly string[];
}

/**
 * Drops packets of connections opened before the batch, which a fault may have left open. Matches by port only, so that
 * packets with wrongly translated addresses are retained.
 */
function withoutLeftovers(packets: readonly Packet[]): readonly Packet[] {
  const opened = new Set(packets.flatMap((p) => ('srcPort' in p && connects(p) ? [`${p.kind} ${p.srcPort}`] : [])));
  const isOf = (p: TransportPacket) => opened.has(`${p.kind} ${p.srcPort}`) || opened.has(`${p.kind} ${p.dstPort}`);
  return packets.filter((p) => (p.kind !== 'tcp' && p.kind !== 'sctp') || isOf(p));
}

/** Builds `Traffic` from the client's output and the captured packets. */
export function trafficOf(
  lab: Lab,
  service: Service,
  { words, directors }: BatchMetadata,
  { output, packets }: { readonly output: string; readonly packets: readonly Packet[] },
): Omit<Traffic, 'evidence'> {
  const requests = requestsOf(lab, service, output, packets);
  return {
    requests,
    stretches: [{ words, requests }],
    packets: withoutLeftovers(packets),
    directors: directors.map((name) => nodeOf(lab, name)),
    client: clientOf(lab, service),
    sources: [...new Set(requests.map((r) => r.source))].filter((s) => s !== ''),
  };
}

export function together(first: Traffic, more: readonly Traffic[]): Traffic {
  const all = [first, ...more];
  return {
    ...first,
    requests: all.flatMap((t) => t.requests),
    stretches: [first.stretches[0], ...more.flatMap((t) => t.stretches)],
    packets: all.flatMap((t) => t.packets),
    sources: [...new Set(all.flatMap((t) => t.sources))],
    evidence: all.flatMap((t) => t.evidence),
  };
}

/** Returns the server of each successful request, in order. */
export function servers(requests: readonly RequestResult[]): string[] {
  return requests.filter((r) => r.status === 200).map((r) => r.server);
}

function ofProtocol(service: Service, packets: readonly Packet[]): readonly TransportPacket[] {
  return packets.filter((p): p is TransportPacket => p.kind === service.protocol);
}

function portsOf(service: Service): readonly number[] {
  return [...askedPorts(service), ...service.reals.flatMap((r) => servedPorts(service, r))];
}

/** Returns the directors' own addresses, from which they send health checks. */
function ownOfDirectors(lab: Lab): ReadonlySet<string> {
  return new Set(directors(lab).flatMap(addressesOf));
}

/**
 * Matches a connection across NAT by its initial TCP sequence number, or else by its payload. Does not work across a
 * proxy.
 */
export function mark(p: TransportPacket): string {
  return p.kind === 'tcp' ? String(p.seq) : p.payload.toString('base64');
}

/**
 * Returns the director endpoints that masquerade a service's clients. Unlike health checks, their packets correlate
 * with one that a client sent to the VIP.
 */
export function hidden(lab: Lab, service: Service, packets: readonly Packet[]): ReadonlySet<string> {
  if (!service.masquerades) return new Set();
  const own = ownOfDirectors(lab);
  const opening = packets.filter((p): p is TransportPacket => opens(service, p));
  const asked = new Set(
    opening.filter((p) => p.dst === service.vip && p.dstPort === service.port && !own.has(p.src)).map(mark),
  );
  return new Set(
    opening
      .filter((p) => own.has(p.src) && p.dst !== service.vip && asked.has(mark(p)))
      .map((p) => endpoint(p.src, p.srcPort)),
  );
}

/** Returns the real server with this MAC address on the packet's segment. */
function realAt(lab: Lab, service: Service, p: Packet, mac: string): LabNode | undefined {
  return service.reals
    .map((r) => nodeOf(lab, r.node))
    .find((n) => macsOf(n).includes(mac) && n.interfaces.some((i) => i.segment === p.segment));
}

/** Returns whether a packet uses the service's protocol and either opens a connection or is a datagram. */
export function opens(service: Service, p: Packet): p is TransportPacket {
  return p.kind === service.protocol && (p.kind === 'udp' || connects(p));
}

/** Returns whether a packet opens a connection to a service, or is a datagram to it. */
export function asks(service: Service, p: Packet): p is TransportPacket {
  return (
    opens(service, p) &&
    portsOf(service).includes(p.dstPort) &&
    [service.vip, ...service.reals.map((r) => r.address)].includes(p.dst)
  );
}

export function connects(p: Packet): boolean {
  return (p.kind === 'tcp' && p.syn && !p.ack) || (p.kind === 'sctp' && p.chunk === 'init');
}

/** Returns whether a director other than `except` sent a packet. */
export function sentByDirector(lab: Lab, p: TransportPacket, than?: LabNode): boolean {
  return directors(lab).some((d) => d.name !== than?.name && macsOf(d).includes(p.srcMac));
}

/**
 * Returns whether a packet at a real server has already been balanced. A real server that is also a director receives
 * packets for the VIP straight from clients too.
 */
function isGiven(lab: Lab, service: Service, p: TransportPacket, to: LabNode): boolean {
  return to.kind !== 'director' || p.outer !== undefined || p.dst !== service.vip || sentByDirector(lab, p, to);
}

/** Returns the opening packets that reached a service's real servers, excluding health checks. */
export function arrivals(lab: Lab, service: Service, packets: readonly Packet[]): readonly TransportPacket[] {
  const own = ownOfDirectors(lab);
  const masked = hidden(lab, service, packets);
  return packets.filter((p): p is TransportPacket => {
    if (!asks(service, p)) return false;
    if (p.outer === undefined && own.has(p.src) && !masked.has(endpoint(p.src, p.srcPort))) return false;
    const real = realAt(lab, service, p, p.dstMac);
    return real !== undefined && isGiven(lab, service, p, real);
  });
}

/** Returns the packets that a service's real servers sent, excluding health check responses. */
export function departures(lab: Lab, service: Service, packets: readonly Packet[]): readonly TransportPacket[] {
  const own = ownOfDirectors(lab);
  const masked = hidden(lab, service, packets);
  const sources = [service.vip, ...service.reals.map((r) => r.address)];
  return ofProtocol(service, packets).filter(
    (p) =>
      realAt(lab, service, p, p.srcMac) !== undefined &&
      portsOf(service).includes(p.srcPort) &&
      sources.includes(p.src) &&
      (!own.has(p.dst) || masked.has(endpoint(p.dst, p.dstPort))),
  );
}

/** Returns the packets of a service that arrive at its client. */
export function heard(service: Service, client: LabNode, packets: readonly Packet[]): readonly TransportPacket[] {
  const sources = [service.vip, ...service.reals.map((r) => r.address)];
  const macs = macsOf(client);
  return ofProtocol(service, packets).filter(
    (p) =>
      macs.includes(p.dstMac) &&
      client.interfaces.some((i) => i.segment === p.segment) &&
      portsOf(service).includes(p.srcPort) &&
      sources.includes(p.src),
  );
}

/** For example, `10.0.0.100:80 and 10.0.0.100:8080`. */
export function askedWords(service: Service): string {
  return askedPorts(service)
    .map((port) => endpoint(service.vip, port))
    .join(' and ');
}

export function url(service: Service): string {
  return `${appOf(service).scheme ?? 'http'}://${endpoint(service.vip, service.port)}`;
}

/**
 * Returns the one-way datagrams that real servers received, keyed by payload. Built-in servers confirm each with a
 * receipt frame. For custom containers, arrival at the interface counts.
 */
export function received(lab: Lab, service: Service, packets: readonly Packet[]): ReadonlyMap<string, Packet> {
  if (service.foreign) return new Map(arrivals(lab, service, packets).map((p) => [mark(p), p]));
  return new Map(packets.flatMap((p) => (p.kind === 'receipt' ? [[p.payload.toString('base64'), p] as const] : [])));
}

/** Parses the client's results. A one-way datagram succeeds if a real server received it. */
function requestsOf(lab: Lab, service: Service, output: string, packets: readonly Packet[]): readonly RequestResult[] {
  const requests = answersOf(service, output);
  if (!appOf(service).oneWay) return requests;
  const got = received(lab, service, packets);
  return arrivedWith(lab, service, requests, packets).map(({ request, at }) =>
    at && got.has(mark(at))
      ? {
          ...request,
          server: serverAt(lab, service, at),
          seenClient: endpoint(at.src, at.srcPort),
          asked: endpoint(at.dst, at.dstPort),
        }
      : { ...request, status: 0 },
  );
}

/** Sets each request's server to the real server that its packet reached. */
export function namedByWire(
  lab: Lab,
  service: Service,
  requests: readonly RequestResult[],
  packets: readonly Packet[],
): readonly RequestResult[] {
  return arrivedWith(lab, service, requests, packets).map(({ request, at }) =>
    at ? { ...request, server: serverAt(lab, service, at) } : request,
  );
}

function serverAt(lab: Lab, service: Service, p: TransportPacket): string {
  return nameAt(service, realAt(lab, service, p, p.dstMac)?.name ?? '', p.dstPort);
}

/** Pairs each request with its opening packet at the real server. */
function arrivedWith(
  lab: Lab,
  service: Service,
  requests: readonly RequestResult[],
  packets: readonly Packet[],
): readonly { readonly request: RequestResult; readonly at: TransportPacket | undefined }[] {
  const arrived = new Map(arrivals(lab, service, packets).map((p) => [mark(p), p]));
  const own = macsOf(clientOf(lab, service));
  const sent = packets.filter((p): p is TransportPacket => asks(service, p) && own.includes(p.srcMac));
  return requests.map((request) => {
    const i = sent.findIndex((p) => p.src === request.source && p.srcPort === request.port);
    const [line] = i < 0 ? [] : sent.splice(i, 1);
    return { request, at: line && arrived.get(mark(line)) };
  });
}
