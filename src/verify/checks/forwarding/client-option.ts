import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNodeMacs } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { ClientAddress, Packet, TcpPacket } from '../../../core/net/packet.ts';
import { parseProxyHeader } from '../../../core/net/parse-packet.ts';
import type { ClientOption } from '../../../nodes/drivers/driver.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import { formatFirstItems } from '../../analysis/requests.ts';
import type { Traffic, TransportPacket } from '../../analysis/traffic.ts';
import {
  citeFrames,
  findServerArrivals,
  getDestinationEndpoint,
  getRealServerNodes,
  getRequestEndpoint,
  getSourceEndpoint,
  REQUESTS_PER_BATCH,
} from '../../analysis/traffic.ts';
import type { Check } from '../check.ts';
import { passIf } from '../check.ts';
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
function findArrivedConnections(
  lab: Lab,
  service: VirtualService,
  batch: Traffic,
  option: ClientOption,
): readonly ArrivedConnection[] {
  const readClientOption = (packet: TransportPacket) => OPTIONS[option].read(packet, service);
  const inOrder = [...batch.packets].sort((a, b) => a.timeUs - b.timeUs);
  const firstPackets = new Map<string, TransportPacket>();
  for (const p of findServerArrivals(lab, service, inOrder))
    if (!firstPackets.has(getHandshakeKey(p))) firstPackets.set(getHandshakeKey(p), p);
  return [...firstPackets.values()].map((first) => {
    const node = getRealServerNodes(lab, service).find((n) => getNodeMacs(n).includes(first.dstMac));
    const macs = node ? getNodeMacs(node) : [];
    const candidates =
      first.kind === 'tcp'
        ? inOrder.filter((p): p is TransportPacket => macs.includes(p.dstMac) && followsSyn(first, p))
        : [first];
    const optionValues = candidates.flatMap((p) => readClientOption(p) ?? []);
    return {
      from: getSourceEndpoint(first),
      to: getDestinationEndpoint(first),
      node: node?.name ?? first.dstMac,
      reportedClients: [...new Set(optionValues.map((c) => formatEndpoint(c.address, c.port)))],
      packet: candidates.find(readClientOption) ?? candidates[0] ?? first,
    };
  });
}

/**
 * Returns whether a packet's sequence number directly follows the SYN's: it is the handshake ACK or the first data
 * segment.
 */
function followsSyn(syn: TcpPacket, p: Packet): boolean {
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
export function buildClientOptionCheck(
  lab: Lab,
  service: VirtualService,
  getTraffic: GetTraffic,
  option: ClientOption,
): Check {
  const flowNoun = service.protocol === 'udp' ? 'UDP flow' : 'connection';
  const expected = `every ${flowNoun} to a real server carries the client's address and port ${OPTIONS[option].description}`;
  return defineTrafficCheck(`${service.mode}.${option}`, service, expected, getTraffic, (batch) => {
    const connections = findArrivedConnections(lab, service, batch, option);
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
    return {
      verdict: passIf(connections.length > 0 && correctCount === connections.length && misread.length === 0),
      actual: [
        `${correctCount} of ${connections.length} identify the correct client`,
        ...describeProblems('option missing', missing, (a) => `${a.from} at ${a.node}`),
        ...describeProblems('wrong client', wrong, (a) => `${a.from} at ${a.node} (${a.reportedClients.join(', ')})`),
        ...(decoded.length > 0
          ? [
              `decoded correctly by the real server in ${decoded.length - misread.length} of ${decoded.length} responses`,
            ]
          : []),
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
