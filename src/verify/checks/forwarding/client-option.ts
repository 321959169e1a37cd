import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { ClientAddress, TcpPacket } from '../../../core/net/packet.ts';
import { parseProxyHeader } from '../../../core/net/parse-packet.ts';
import type { ClientOption } from '../../../nodes/drivers/driver.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import type { TransportPacket } from '../../analysis/hops.ts';
import { formatFirstItems } from '../../analysis/requests.ts';
import {
  citeFrames,
  getDestinationEndpoint,
  getRequestEndpoint,
  getSourceEndpoint,
  REQUESTS_PER_BATCH,
  type Traffic,
} from '../../analysis/traffic.ts';
import { type Check, passIf } from '../check.ts';
import { defineTrafficCheck, type GetTraffic } from './request-path.ts';

interface OptionDefinition {
  /** Completes "carries the client's address and port". */
  readonly description: string;
  read(packet: TransportPacket, service: VirtualService): ClientAddress | undefined;
}

const OPTIONS: Readonly<Record<ClientOption, OptionDefinition>> = {
  toa: {
    description: 'as a TOA option in the handshake ACK or the first data segment',
    read: (packet) => (packet.kind === 'tcp' ? packet.toa : undefined),
  },
  uoa: {
    description: 'as a UOA option in the first datagram',
    read: (packet) => (packet.kind === 'udp' ? packet.uoa : undefined),
  },
  opp: {
    description: 'as a UOA header (IP protocol 248) in the first datagram',
    read: (packet) => (packet.kind === 'udp' ? packet.opp : undefined),
  },
  proxy: {
    description: "and the VIP in a PROXY protocol header, in the same packet as the client's first data",
    read: ({ payload }, { proxyProtocol, vip, port }) => {
      const header = parseProxyHeader(payload);
      if (!header || header.version !== proxyProtocol || payload.length <= header.lengthBytes) return undefined;
      return header.destination.address === vip && header.destination.port === port ? header.source : undefined;
    },
  },
};

/** Returns the option that all directors of a lab write for a service, if they agree on one. */
export function getClientOption(lab: Lab, service: VirtualService): ClientOption | undefined {
  const [first, ...others] = new Set(getDirectors(lab).map((d) => getDriver(d).clientOption(service, d)));
  return others.length === 0 ? first : undefined;
}

/** A TCP connection or UDP flow that reached a real server. */
interface ArrivedConnection {
  readonly from: string;
  readonly to: string;
  readonly node: string;
  /** The client endpoints found in its options. */
  readonly reportedClients: readonly string[];
  /** The packet that carries the option, or should have. */
  readonly packet: TransportPacket;
}

/** Identifies a connection by its endpoints and, for TCP, its initial sequence number. */
function getHandshakeKey(p: TransportPacket): string {
  return `${getSourceEndpoint(p)} ${getDestinationEndpoint(p)} ${p.kind === 'tcp' ? p.seq : ''}`;
}

/** Returns the connections that reached the real servers, with the client option each one carried. */
function findArrivedConnections(service: VirtualService, batch: Traffic, option: ClientOption): ArrivedConnection[] {
  const readClientOption = (packet: TransportPacket) => OPTIONS[option].read(packet, service);
  const keys = batch.arrivals.map(({ frame }) => getHandshakeKey(frame));
  const firstArrivals = batch.arrivals.filter(({ frame }, i) => keys.indexOf(getHandshakeKey(frame)) === i);
  const connections = firstArrivals.map(({ frame: first, to: node }) => {
    const candidates =
      first.kind === 'tcp'
        ? batch.hops.flatMap(({ frame, to }) => (to === node && followsSyn(first, frame) ? frame : []))
        : [first];
    const optionValues = candidates.flatMap((p) => readClientOption(p) ?? []);
    return {
      from: getSourceEndpoint(first),
      to: getDestinationEndpoint(first),
      node,
      reportedClients: [...new Set(optionValues.map((c) => formatEndpoint(c.address, c.port)))],
      packet: candidates.find(readClientOption) ?? candidates[0] ?? first,
    };
  });
  // A SYN proxy keeps retransmitting the SYNs of earlier clients, whose handshakes nobody completes.
  const completed = connections.filter(({ packet }) => packet.kind !== 'tcp' || !packet.syn);
  return completed.length >= batch.requests.length ? completed : connections;
}

/**
 * Returns whether a packet's sequence number directly follows the SYN's: it is the handshake ACK or the first data
 * segment.
 */
function followsSyn(syn: TcpPacket, p: TransportPacket): boolean {
  return (
    p.kind === 'tcp' &&
    !p.syn &&
    p.timeUs >= syn.timeUs &&
    p.seq === (syn.seq + 1) % 2 ** 32 &&
    getSourceEndpoint(p) === getSourceEndpoint(syn) &&
    getDestinationEndpoint(p) === getDestinationEndpoint(syn)
  );
}

/**
 * Checks that a director that rewrites the source address passes the client's address and port to real servers.
 * If the response identifies the connection, the option must match that client. Otherwise it may match any client that
 * no other connection claims. Real servers that decode the option must report the same client.
 */
export function buildClientOptionCheck(service: VirtualService, getTraffic: GetTraffic, option: ClientOption): Check {
  const flowNoun = service.protocol === 'udp' ? 'UDP flow' : 'connection';
  const expected = `every ${flowNoun} to a real server carries the client's address and port ${OPTIONS[option].description}`;
  return defineTrafficCheck(`${service.mode}.${option}`, service, expected, getTraffic, (batch) => {
    const connections = findArrivedConnections(service, batch, option);
    const getPossibleClients = (a: ArrivedConnection) => {
      const matching = batch.requests.filter((r) => r.peerEndpoint === a.from && r.serverEndpoint === a.to);
      return (matching.length > 0 ? matching : batch.requests).map(getRequestEndpoint);
    };
    const countOccurrences = (client: string) => connections.filter((a) => a.reportedClients.includes(client)).length;
    const missing = connections.filter((a) => a.reportedClients.length === 0);
    const wrong = connections.filter((a) =>
      a.reportedClients.some((c, i) => i > 0 || !getPossibleClients(a).includes(c) || countOccurrences(c) > 1),
    );
    const decoded = batch.requests.filter((r) => r.optionClient !== '');
    const misread = decoded.filter((r) => r.optionClient !== getRequestEndpoint(r));
    const correctCount = connections.length - missing.length - wrong.length;
    const decoding = `decoded correctly by the real server in ${decoded.length - misread.length} of ${decoded.length} responses`;
    return {
      verdict: passIf(connections.length > 0 && correctCount === connections.length && misread.length === 0),
      actual: [
        `${correctCount} of ${connections.length} identify the correct client`,
        ...describeProblems('option missing', missing, (a) => `${a.from} at ${a.node}`),
        ...describeProblems('wrong client', wrong, (a) => `${a.from} at ${a.node} (${a.reportedClients.join(', ')})`),
        ...(decoded.length > 0 ? [decoding] : []),
        ...describeProblems('misread', misread, (r) => `${getRequestEndpoint(r)} by ${r.server} (${r.optionClient})`),
      ].join('; '),
      ...citeFrames(
        connections.map((a) => a.packet),
        [...missing, ...wrong].map((a) => a.packet),
      ),
    };
  });
}

/** Lists the first few items under a label and counts the rest. Returns nothing for an empty list. */
function describeProblems<T>(label: string, items: readonly T[], describe: (item: T) => string): readonly string[] {
  return items.length > 0 ? [`${label}: ${formatFirstItems(items.map(describe), REQUESTS_PER_BATCH)}`] : [];
}
