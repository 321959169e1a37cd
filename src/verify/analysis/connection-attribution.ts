import type { Lab } from '../../core/model/lab.ts';
import { getNode, getNodeMacs, getRealServerName, getRequestPorts } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import {
  findServerArrivals,
  findServerDepartures,
  getCorrelationKey,
  getDestinationEndpoint,
  getRealServerNodes,
  getRequestEndpoint,
  getSourceEndpoint,
  isSentByDirector,
  startsFlow,
  type Traffic,
  type TransportPacket,
} from './traffic.ts';

/** The packets of a batch and the directors that were active during it. */
type ObservedTraffic = Pick<Traffic, 'packets' | 'directors'>;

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
  service: VirtualService,
  { packets, directors }: ObservedTraffic,
): readonly LocalConnection[] {
  const servingDirectors = directors.filter((d) => service.realServers.some((r) => r.node === d.name));
  // Masquerading changes the source address and port.
  const getKey = service.masquerades ? getCorrelationKey : getSourceEndpoint;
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
  service: VirtualService,
  traffic: ObservedTraffic,
): ReadonlyMap<string, string> {
  const nodes = getRealServerNodes(lab, service);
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
  service: VirtualService,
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

/** Returns the real servers in service that got no connection. `service` may be the part that uses one mode. */
export function findUnreachedServers(lab: Lab, service: VirtualService, traffic: Traffic): readonly RealServer[] {
  const isInService = (server: RealServer) =>
    traffic.servers.some((r) => getRealServerName(r) === getRealServerName(server));
  return service.realServers.filter((r) => isInService(r) && !wasServerReached(lab, service, traffic, r));
}

/**
 * Returns the replies that real servers sent. For a director that is also a real server, excludes replies it only
 * forwarded.
 */
export function findServerReplies(
  lab: Lab,
  service: VirtualService,
  traffic: ObservedTraffic,
): readonly TransportPacket[] {
  const servingDirectors = getRealServerNodes(lab, service).filter((n) => n.kind === 'director');
  const reached = mapConnectionsToServers(lab, service, traffic);
  return findServerDepartures(lab, service, traffic.packets).filter((p) => {
    const sender = servingDirectors.find((n) => getNodeMacs(n).includes(p.srcMac));
    return sender === undefined || reached.get(getDestinationEndpoint(p)) === sender.name;
  });
}

/**
 * Keeps only the connections that reached these real servers. Relies on mixed-mode services preserving the client's
 * address and port.
 */
export function filterTrafficByServers(
  lab: Lab,
  service: VirtualService,
  traffic: Traffic,
  nodes: readonly string[],
): Traffic {
  const reached = [...mapConnectionsToServers(lab, service, traffic)].filter(([, node]) => nodes.includes(node));
  const clients = new Set(reached.map(([client]) => client));
  const packets = traffic.packets.filter(
    (p) => p.kind === service.protocol && (clients.has(getSourceEndpoint(p)) || clients.has(getDestinationEndpoint(p))),
  );
  return { ...traffic, packets, requests: traffic.requests.filter((r) => clients.has(getRequestEndpoint(r))) };
}
