import type { ClientOption } from '../drivers/driver.ts';
import { driversOf } from '../drivers/index.ts';
import type { Lab } from '../model/lab.ts';
import { macsOf, nodeOf } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { endpoint } from '../net/cidr.ts';
import type { Packet, TcpPacket } from '../net/packet.ts';
import type { CheckSpec } from './check.ts';
import { framesOf } from './frames.ts';
import { judged, pcap } from './path.ts';
import { arrivals, REQUESTS, type Traffic, type TransportPacket } from './traffic.ts';

/** Message fragments for each option. */
const WORDS: Readonly<Record<ClientOption, { name: string; whose: string; where: string }>> = {
  toa: { name: 'TOA', whose: 'connection', where: 'in the handshake ACK or the first data segment' },
  uoa: { name: 'UOA', whose: 'UDP flow', where: 'in the first datagram' },
};

/** Returns the option that all directors of a lab write for a service, if they agree on one. */
export function clientOptionOf(lab: Lab, service: Service): ClientOption | undefined {
  const [first, ...others] = new Set(driversOf(lab).map((d) => d.clientOption(service)));
  return others.length === 0 ? first : undefined;
}

/** A TCP connection or UDP flow that reached a real server. */
interface ArrivedConnection {
  readonly from: string;
  readonly to: string;
  readonly node: string;
  /** The client endpoints found in its options. */
  readonly named: readonly string[];
  /** The packet that carries the option, or should have. */
  readonly packet: TransportPacket;
}

/** Identifies a connection by its endpoints and, for TCP, its initial sequence number. */
function keyOf(p: TransportPacket): string {
  return `${endpoint(p.src, p.srcPort)} ${endpoint(p.dst, p.dstPort)} ${p.kind === 'tcp' ? p.seq : ''}`;
}

/** Returns the connections that reached the real servers, with the client option each one carried. */
function arrived(lab: Lab, service: Service, t: Traffic): readonly ArrivedConnection[] {
  const inOrder = [...t.packets].sort((a, b) => a.at - b.at);
  const opening = new Map<string, TransportPacket>();
  for (const p of arrivals(lab, service, inOrder)) if (!opening.has(keyOf(p))) opening.set(keyOf(p), p);
  return [...opening.values()].map((first) => {
    const node = service.reals.map((r) => nodeOf(lab, r.node)).find((n) => macsOf(n).includes(first.dstMac));
    const macs = node ? macsOf(node) : [];
    const carrying =
      first.kind === 'tcp'
        ? inOrder.filter((p): p is TransportPacket => macs.includes(p.dstMac) && follows(first, p))
        : [first];
    const named = carrying.flatMap((p) => (p.kind === 'tcp' ? p.toa : p.kind === 'udp' ? p.uoa : undefined) ?? []);
    return {
      from: endpoint(first.src, first.srcPort),
      to: endpoint(first.dst, first.dstPort),
      node: node?.name ?? first.dstMac,
      named: [...new Set(named.map((c) => endpoint(c.address, c.port)))],
      packet: carrying.find((p) => (p.kind === 'tcp' && p.toa) || (p.kind === 'udp' && p.uoa)) ?? carrying[0] ?? first,
    };
  });
}

/**
 * Returns whether a packet's sequence number directly follows the SYN's: it is the handshake ACK or the first data
 * segment.
 */
function follows(syn: TcpPacket, p: Packet): boolean {
  return (
    p.kind === 'tcp' &&
    !p.syn &&
    p.at >= syn.at &&
    p.seq === (syn.seq + 1) % 2 ** 32 &&
    endpoint(p.src, p.srcPort) === endpoint(syn.src, syn.srcPort) &&
    endpoint(p.dst, p.dstPort) === endpoint(syn.dst, syn.dstPort)
  );
}

/**
 * Checks that a director that rewrites the source address passes the client's address and port in TOA or UOA.
 * If the response identifies the connection, the option must match that client. Otherwise it may match any client that
 * no other connection claims. Real servers that decode the option must report the same client.
 */
export function clientOptionCheck(
  lab: Lab,
  service: Service,
  traffic: () => Promise<Traffic>,
  option: ClientOption,
): CheckSpec {
  const { name, whose, where } = WORDS[option];
  return judged(
    `${service.mode}.${option}`,
    service,
    `every ${whose} to a real server carries the client's address and port as a ${name} option ${where}`,
    traffic,
    (_bed, t) => {
      const own = (r: Traffic['requests'][number]) => endpoint(r.source, r.port);
      const all = arrived(lab, service, t);
      const clients = (a: ArrivedConnection) => {
        const its = t.requests.filter((r) => r.seenClient === a.from && r.asked === a.to);
        return (its.length > 0 ? its : t.requests).map(own);
      };
      const times = (client: string) => all.filter((a) => a.named.includes(client)).length;
      const lacking = all.filter((a) => a.named.length === 0);
      const wrong = all.filter((a) => {
        const expected = clients(a);
        return a.named.some((c) => !expected.includes(c) || times(c) > 1) || a.named.length > 1;
      });
      const read = t.requests.filter((r) => r.namedClient !== '');
      const misread = read.filter((r) => r.namedClient !== own(r));
      const right = all.length - lacking.length - wrong.length;
      return {
        ok: all.length > 0 && right === all.length && misread.length === 0,
        seen: [
          `${right} of ${all.length} identify the correct client`,
          ...listed('option missing', lacking, (a) => `${a.from} at ${a.node}`),
          ...listed('wrong client', wrong, (a) => `${a.from} at ${a.node} (${a.named.join(', ')})`),
          ...(read.length > 0
            ? [`decoded correctly by the real server in ${read.length - misread.length} of ${read.length} responses`]
            : []),
          ...listed('misread', misread, (r) => `${own(r)} by ${r.server} (${r.namedClient})`),
        ].join('; '),
        evidence: [...pcap(arrivals(lab, service, t.packets), lab, service), ...t.evidence],
        frames: framesOf(
          all.map((a) => a.packet),
          [...lacking, ...wrong].map((a) => a.packet),
        ),
      };
    },
  );
}

/** Lists the first few items under a label and counts the rest. Returns nothing for an empty list. */
function listed<T>(what: string, all: readonly T[], words: (one: T) => string): readonly string[] {
  if (all.length === 0) return [];
  const more = all.length > REQUESTS ? ` and ${all.length - REQUESTS} more` : '';
  return [`${what}: ${all.slice(0, REQUESTS).map(words).join(', ')}${more}`];
}
