import type { Lab } from '../model/lab.ts';
import { askedPorts, macsOf, nodeOf } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { endpoint } from '../net/cidr.ts';
import { arrivals, departures, mark, opens, sentByDirector, type Traffic, type TransportPacket } from './traffic.ts';

/** The packets of a batch and the directors that were active during it. */
type ObservedTraffic = Pick<Traffic, 'packets' | 'directors'>;

/** Returns a key for a client's connection to a service, from a packet that the client sent. */
export function clientEnd(p: Pick<TransportPacket, 'src' | 'srcPort'>): string {
  return endpoint(p.src, p.srcPort);
}

/** A connection that a director served itself, as one of the real servers. */
export interface LocalConnection {
  readonly opening: TransportPacket;
  readonly node: string;
}

/**
 * Finds the connections that directors served locally. The only sign in the capture is that they arrived and were not
 * forwarded.
 */
export function kept(lab: Lab, service: Service, { packets, directors }: ObservedTraffic): readonly LocalConnection[] {
  const own = directors.filter((d) => service.reals.some((r) => r.node === d.name));
  // Masquerading changes the source address and port.
  const connection = service.masquerades ? mark : clientEnd;
  return own.flatMap((d) => {
    const [to, from] = [macsOf(d, lab), macsOf(d)];
    const asked = packets.filter(
      (p): p is TransportPacket =>
        opens(service, p) &&
        p.outer === undefined &&
        p.dst === service.vip &&
        askedPorts(service).includes(p.dstPort) &&
        to.includes(p.dstMac) &&
        !sentByDirector(lab, p, d),
    );
    const onward = new Set(
      packets.filter((p): p is TransportPacket => opens(service, p) && from.includes(p.srcMac)).map(connection),
    );
    return asked.filter((p) => !onward.has(connection(p))).map((opening) => ({ opening, node: d.name }));
  });
}

/** Maps each connection's client endpoint to the real server it reached. */
export function reachedBy(lab: Lab, service: Service, seen: ObservedTraffic): ReadonlyMap<string, string> {
  const nodes = service.reals.map((r) => nodeOf(lab, r.node));
  return new Map([
    ...kept(lab, service, seen).map(({ opening, node }) => [clientEnd(opening), node] as const),
    ...arrivals(lab, service, seen.packets).flatMap((p) => {
      const node = nodes.find((n) => macsOf(n).includes(p.dstMac));
      return node ? [[clientEnd(p), node.name] as const] : [];
    }),
  ]);
}

/** Returns whether a real server got any connection, either forwarded or served locally on a director. */
export function isReached(lab: Lab, service: Service, seen: ObservedTraffic, real: RealServer): boolean {
  const macs = macsOf(nodeOf(lab, real.node));
  const here = (p: TransportPacket) => real.name === undefined || p.dstPort === real.port;
  return (
    arrivals(lab, service, seen.packets).some((p) => macs.includes(p.dstMac) && here(p)) ||
    kept(lab, service, seen).some((k) => k.node === real.node)
  );
}

/** Returns the real servers that must get connections and got none. */
export function unreached(lab: Lab, service: Service, seen: ObservedTraffic): readonly RealServer[] {
  return service.reals.filter((r) => r.weight > 0 && !isReached(lab, service, seen, r));
}

/**
 * Returns the replies that real servers sent. For a director that is also a real server, excludes replies it only
 * forwarded.
 */
export function replies(lab: Lab, service: Service, seen: ObservedTraffic): readonly TransportPacket[] {
  const all = departures(lab, service, seen.packets);
  const balancing = service.reals.map((r) => nodeOf(lab, r.node)).filter((n) => n.kind === 'director');
  if (balancing.length === 0) return all;
  const reached = reachedBy(lab, service, seen);
  return all.filter((p) => {
    const sender = balancing.find((n) => macsOf(n).includes(p.srcMac));
    return sender === undefined || reached.get(endpoint(p.dst, p.dstPort)) === sender.name;
  });
}

/**
 * Keeps only the connections that reached these real servers. Relies on mixed-mode services preserving the client's
 * address and port.
 */
export function trafficTo(lab: Lab, service: Service, t: Traffic, nodes: readonly string[]): Traffic {
  const reached = [...reachedBy(lab, service, t)].filter(([, node]) => nodes.includes(node));
  const clients = new Set(reached.map(([client]) => client));
  const packets = t.packets.filter(
    (p) =>
      p.kind === service.protocol &&
      (clients.has(endpoint(p.src, p.srcPort)) || clients.has(endpoint(p.dst, p.dstPort))),
  );
  return { ...t, packets, requests: t.requests.filter((r) => clients.has(endpoint(r.source, r.port))) };
}
