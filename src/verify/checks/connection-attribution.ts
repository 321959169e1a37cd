import type { Lab } from '../../core/model/lab.ts';
import { getNode, getNodeMacs, getRequestPorts } from '../../core/model/lookup.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import {
  correlationKey,
  findServerArrivals,
  findServerDepartures,
  isSentByDirector,
  startsFlow,
  type Traffic,
  type TransportPacket,
} from './traffic.ts';

/** The packets of a batch and the directors that were active during it. */
type ObservedTraffic = Pick<Traffic, 'packets' | 'directors'>;

/** Returns a key for a client's connection to a service, from a packet that the client sent. */
export function getSourceEndpoint(p: Pick<TransportPacket, 'src' | 'srcPort'>): string {
  return formatEndpoint(p.src, p.srcPort);
}

/** A connection that a director served itself, as one of the real servers. */
export interface LocalConnection {
  readonly firstPacket: TransportPacket;
  readonly node: string;
}

/**
 * Finds the connections that directors served locally. The only sign in the capture is that they arrived and were not
 * forwarded.
 */
export function findLocalConnections(
  lab: Lab,
  service: Service,
  { packets, directors }: ObservedTraffic,
): readonly LocalConnection[] {
  const servingDirectors = directors.filter((d) => service.realServers.some((r) => r.node === d.name));
  // Masquerading changes the source address and port.
  const getKey = service.masquerades ? correlationKey : getSourceEndpoint;
  return servingDirectors.flatMap((d) => {
    const inboundMacs = getNodeMacs(d, lab);
    const outboundMacs = getNodeMacs(d);
    const received = packets.filter(
      (p): p is TransportPacket =>
        startsFlow(service, p) &&
        p.outer === undefined &&
        p.dst === service.vip &&
        getRequestPorts(service).includes(p.dstPort) &&
        inboundMacs.includes(p.dstMac) &&
        !isSentByDirector(lab, p, d),
    );
    const forwarded = new Set(
      packets
        .filter((p): p is TransportPacket => startsFlow(service, p) && outboundMacs.includes(p.srcMac))
        .map(getKey),
    );
    return received.filter((p) => !forwarded.has(getKey(p))).map((opening) => ({ firstPacket: opening, node: d.name }));
  });
}

/** Maps each connection's client endpoint to the real server it reached. */
export function mapConnectionsToServers(
  lab: Lab,
  service: Service,
  traffic: ObservedTraffic,
): ReadonlyMap<string, string> {
  const nodes = service.realServers.map((r) => getNode(lab, r.node));
  return new Map([
    ...findLocalConnections(lab, service, traffic).map(
      ({ firstPacket, node }) => [getSourceEndpoint(firstPacket), node] as const,
    ),
    ...findServerArrivals(lab, service, traffic.packets).flatMap((p) => {
      const node = nodes.find((n) => getNodeMacs(n).includes(p.dstMac));
      return node ? [[getSourceEndpoint(p), node.name] as const] : [];
    }),
  ]);
}

/** Returns whether a real server got any connection, either forwarded or served locally on a director. */
export function wasServerReached(
  lab: Lab,
  service: Service,
  traffic: ObservedTraffic,
  realServer: RealServer,
): boolean {
  const macs = getNodeMacs(getNode(lab, realServer.node));
  const matchesPort = (p: TransportPacket) => realServer.name === undefined || p.dstPort === realServer.port;
  return (
    findServerArrivals(lab, service, traffic.packets).some((p) => macs.includes(p.dstMac) && matchesPort(p)) ||
    findLocalConnections(lab, service, traffic).some((k) => k.node === realServer.node)
  );
}

/** Returns the real servers that must get connections and got none. */
export function findUnreachedServers(lab: Lab, service: Service, traffic: ObservedTraffic): readonly RealServer[] {
  return service.realServers.filter((r) => r.weight > 0 && !wasServerReached(lab, service, traffic, r));
}

/**
 * Returns the replies that real servers sent. For a director that is also a real server, excludes replies it only
 * forwarded.
 */
export function findServerReplies(lab: Lab, service: Service, traffic: ObservedTraffic): readonly TransportPacket[] {
  const all = findServerDepartures(lab, service, traffic.packets);
  const servingDirectors = service.realServers.map((r) => getNode(lab, r.node)).filter((n) => n.kind === 'director');
  if (servingDirectors.length === 0) return all;
  const reached = mapConnectionsToServers(lab, service, traffic);
  return all.filter((p) => {
    const sender = servingDirectors.find((n) => getNodeMacs(n).includes(p.srcMac));
    return sender === undefined || reached.get(formatEndpoint(p.dst, p.dstPort)) === sender.name;
  });
}

/**
 * Keeps only the connections that reached these real servers. Relies on mixed-mode services preserving the client's
 * address and port.
 */
export function filterTrafficByServers(
  lab: Lab,
  service: Service,
  traffic: Traffic,
  nodes: readonly string[],
): Traffic {
  const reached = [...mapConnectionsToServers(lab, service, traffic)].filter(([, node]) => nodes.includes(node));
  const clients = new Set(reached.map(([client]) => client));
  const packets = traffic.packets.filter(
    (p) =>
      p.kind === service.protocol &&
      (clients.has(formatEndpoint(p.src, p.srcPort)) || clients.has(formatEndpoint(p.dst, p.dstPort))),
  );
  return {
    ...traffic,
    packets,
    requests: traffic.requests.filter((r) => clients.has(formatEndpoint(r.source, r.port))),
  };
}
