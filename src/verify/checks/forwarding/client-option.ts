import { getCheckId } from '../../../core/model/checks.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { ClientAddress, TcpPacket } from '../../../core/net/packet.ts';
import { parseProxyHeader } from '../../../core/net/parse-packet.ts';
import { formatFirstItems } from '../../../core/text/format.ts';
import { uniqueBy } from '../../../core/util/lists.ts';
import type { ClientOption } from '../../../programs/drivers/driver.ts';
import { getDriver } from '../../../programs/drivers/index.ts';
import type { Hop, TransportPacket } from '../../analysis/hops.ts';
import {
  citeHops,
  describeEndpoints,
  getDestinationEndpoint,
  getRequestEndpoint,
  getSourceEndpoint,
  REQUESTS_PER_BATCH,
  type Traffic,
} from '../../analysis/traffic.ts';
import { type Check, defineTrafficCheck, type GetTraffic, passIf } from '../check.ts';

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

/** A TCP connection or UDP flow that reached a real server, as the hop that carries the option, or should have. */
interface ArrivedConnection extends Hop {
  /** The client endpoints found in its options. */
  readonly reportedClients: readonly string[];
}

/** Returns the connections that reached the real servers, with the client option each one carried. */
function findArrivedConnections(service: VirtualService, batch: Traffic, option: ClientOption): ArrivedConnection[] {
  const readClientOption = ({ frame }: Hop) => OPTIONS[option].read(frame, service);
  // A connection is identified by its endpoints and, for TCP, its initial sequence number.
  const getHandshakeKey = ({ frame: p }: Hop) => `${describeEndpoints(p)} ${p.kind === 'tcp' ? p.seq : ''}`;
  const connections = uniqueBy(batch.arrivals, getHandshakeKey).map((first) => {
    const { frame, to } = first;
    const candidates =
      frame.kind === 'tcp' ? batch.hops.filter((hop) => hop.to === to && followsSyn(frame, hop.frame)) : [first];
    const clients = candidates.flatMap((hop) => readClientOption(hop) ?? []);
    const reportedClients = [...new Set(clients.map((c) => formatEndpoint(c.address, c.port)))];
    return { ...(candidates.find(readClientOption) ?? candidates[0] ?? first), reportedClients };
  });
  // A SYN proxy keeps retransmitting the SYNs of earlier clients, and a server that has returned completes their handshakes.
  const peers = batch.requests.map(({ peerEndpoint }) => peerEndpoint);
  const answered = connections.filter(({ frame }) => peers.includes(getSourceEndpoint(frame)));
  if (service.synproxy && answered.length >= batch.requests.length) return answered;
  const completed = connections.filter(({ frame }) => frame.kind !== 'tcp' || !frame.syn);
  return completed.length >= batch.requests.length ? completed : connections;
}

/**
 * Returns whether a packet's sequence number directly follows the SYN's: it is the handshake ACK or the first data
 * segment.
 */
function followsSyn(syn: TcpPacket, p: TransportPacket): boolean {
  if (p.kind !== 'tcp' || p.syn || p.timeUs < syn.timeUs) return false;
  return p.seq === (syn.seq + 1) % 2 ** 32 && describeEndpoints(p) === describeEndpoints(syn);
}

/**
 * Checks that a director that rewrites the source address passes the client's address and port to real servers.
 * If the response identifies the connection, the option must match that client. Otherwise it may match any client that
 * no other connection claims. Real servers that decode the option must report the same client.
 */
export function buildClientOptionCheck(service: VirtualService, getTraffic: GetTraffic, option: ClientOption): Check {
  const flowNoun = service.protocol === 'udp' ? 'UDP flow' : 'connection';
  const expected = `every ${flowNoun} to a real server carries the client's address and port ${OPTIONS[option].description}`;
  return defineTrafficCheck(getCheckId(service.mode, option), service, expected, getTraffic, (batch) => {
    const connections = findArrivedConnections(service, batch, option);
    const getPossibleClients = ({ frame }: Hop) => {
      const matching = batch.requests.filter(
        (r) => r.peerEndpoint === getSourceEndpoint(frame) && r.serverEndpoint === getDestinationEndpoint(frame),
      );
      return (matching.length > 0 ? matching : batch.requests).map(getRequestEndpoint);
    };
    const describe = ({ frame, to }: Hop) => `${getSourceEndpoint(frame)} at ${to}`;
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
        ...describeProblems('option missing', missing, describe),
        ...describeProblems('wrong client', wrong, (a) => `${describe(a)} (${a.reportedClients.join(', ')})`),
        ...(decoded.length > 0 ? [decoding] : []),
        ...describeProblems('misread', misread, (r) => `${getRequestEndpoint(r)} by ${r.server} (${r.optionClient})`),
      ].join('; '),
      ...citeHops(connections, [...missing, ...wrong]),
    };
  });
}

/** Lists the first few items under a label and counts the rest. Returns nothing for an empty list. */
function describeProblems<T>(label: string, items: readonly T[], describe: (item: T) => string): readonly string[] {
  return items.length > 0 ? [`${label}: ${formatFirstItems(items.map(describe), REQUESTS_PER_BATCH)}`] : [];
}
