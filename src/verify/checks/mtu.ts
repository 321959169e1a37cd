import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNode, getNodeMacs, getPrimaryClient } from '../../core/model/lookup.ts';
import { getInterfaceMtu, getSegmentMtu } from '../../core/model/mtu.ts';
import type { Service } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { IcmpPacket, Packet } from '../../core/net/packet.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import { isTransferIntact, type PartialObservation, sendLargeRequests } from './large-transfer.ts';
import { formatTally } from './request-path.ts';
import type { Testbed } from './testbed.ts';
import { findClientReplies, findServerDepartures, type TransportPacket } from './traffic.ts';

/** How far below the MTU a full-size packet may be, since TCP options vary in length. */
const MTU_TOLERANCE_BYTES = 100;

/** ICMP "fragmentation needed" (RFC 1191) or ICMPv6 "packet too big" (RFC 8201). */
type TooBigPacket = IcmpPacket & { readonly mtu: number };

export function isTooBig(p: Packet): p is TooBigPacket {
  return p.kind === 'icmp' && p.mtu !== undefined;
}

/**
 * Checks path MTU discovery in a lab with custom MTUs. When a router sends "too big" to the VIP, the director must
 * forward it to the real server that sent the packet, or that server never reduces its packet size.
 */
export function buildPathMtuCheck(lab: Lab, service: Service): CheckSpec {
  const payloadBytes = getServiceApp(service).largeResponseBytes ?? 0;
  return {
    id: 'path.mtu',
    subject: service.name,
    expected: `${payloadBytes}-byte POSTs and responses arrive intact; packets use the full path MTU and never exceed a link's MTU; ICMP "too big" messages for ${service.vip} reach the real server that sent the packet`,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => {
      const startUs = await testbed.flushCapture();
      const transfer = await sendLargeRequests(testbed, service, payloadBytes);
      const packets = await testbed.packetsSince(startUs + 1);
      if (packets.length === 0) throw new ObservationError('no packets were captured');
      const sizeResult = evaluateLargestPacket(testbed, service, packets);
      const icmpResult = evaluateTooBigForwarding(testbed, service, packets);
      const oversized = describeOversizedPackets(lab, packets);
      const ok = isTransferIntact(transfer) && sizeResult.ok && icmpResult.ok && oversized.length === 0;
      return {
        ok,
        actual: [
          ...transfer.parts.map((p) => p.description),
          sizeResult.description,
          icmpResult.description,
          ...oversized,
        ].join('; '),
        evidence: lab.segments.map((s) => `${s.name}.pcap (icmp.type == 3 || icmpv6.type == 2 || tcp.len > 0)`),
      };
    },
  };
}

/**
 * Checks that the largest packet to the client is close to the path MTU. A custom script may lower an MTU without
 * declaring it, so in such labs the size is only reported.
 */
function evaluateLargestPacket(testbed: Testbed, service: Service, packets: readonly Packet[]): PartialObservation {
  const { lab } = testbed;
  const servers = [service.vip, ...service.realServers.map((r) => r.address)];
  const hasData = (p: Packet) => (p.kind === 'tcp' ? p.payload.length > 0 : p.kind === 'sctp' && p.chunk === 'data');
  const responses = packets.filter((p): p is TransportPacket => hasData(p) && 'src' in p && servers.includes(p.src));
  const crossed = [...new Set(responses.map((p) => p.segment))];
  const sizes = [
    ...crossed.map((s) => getSegmentMtu(lab, s)),
    ...lab.nodes.flatMap((n) =>
      n.interfaces.filter((i) => crossed.includes(i.segment)).map((i) => getInterfaceMtu(n, i)),
    ),
    ...packets.filter((p): p is TooBigPacket => isTooBig(p) && servers.includes(p.dst)).map((p) => p.mtu),
  ];
  const pathMtu = Math.min(...sizes);
  // After learning the smaller MTU of a tunnel to the real servers, the client also advertises a smaller MSS.
  const tunnelMtus = packets.flatMap((p) =>
    'outer' in p && p.outer ? [getSegmentMtu(lab, p.segment) - (p.outer.length - p.length)] : [],
  );
  const largest = Math.max(
    0,
    ...findClientReplies(service, getPrimaryClient(lab, service), packets).map((p) => p.length),
  );
  const scripted = lab.nodes.some((n) => n.setup !== undefined || n.manual);
  return {
    ok: scripted || (largest <= pathMtu && largest > Math.min(pathMtu, ...tunnelMtus) - MTU_TOLERANCE_BYTES),
    description: `the largest packet to the client was ${largest} bytes (path MTU ${Number.isFinite(pathMtu) ? pathMtu : 'unknown'})`,
  };
}

/** Describes the packets that exceed their segment's MTU. */
function describeOversizedPackets(lab: Lab, packets: readonly Packet[]): readonly string[] {
  const wrong = packets.flatMap((p) => {
    const size = 'length' in p ? (p.outer?.length ?? p.length) : 0;
    return size > getSegmentMtu(lab, p.segment) ? [`${size} bytes on ${p.segment}`] : [];
  });
  return wrong.length === 0 ? [] : [`too large: ${formatTally(wrong)}`];
}

/** Checks that each ICMP "too big" for the VIP was forwarded to the real server that sent the packet. */
function evaluateTooBigForwarding(testbed: Testbed, service: Service, packets: readonly Packet[]): PartialObservation {
  const { lab } = testbed;
  const directorMacs = new Set(getDirectors(lab).flatMap((d) => getNodeMacs(d, lab)));
  const sent = findServerDepartures(lab, service, packets);
  const tooBig = packets.filter(isTooBig).filter((p) => p.dst === service.vip && directorMacs.has(p.dstMac));
  const results = tooBig.map((p) => {
    const { quotedPacket } = p;
    // In NAT modes the original packet had different addresses, so accept any real server.
    const sender =
      quotedPacket && modes[service.mode].forwardingPath.target === 'vip'
        ? sent.find((s) => s.dst === quotedPacket.dst && s.dstPort === quotedPacket.dstPort)?.srcMac
        : undefined;
    const candidates = service.realServers
      .map((r) => getNode(lab, r.node))
      .filter((n) => sender === undefined || getNodeMacs(n).includes(sender));
    const reached = candidates.find((n) =>
      packets.some(
        (q) => isTooBig(q) && q.timeUs >= p.timeUs && directorMacs.has(q.srcMac) && getNodeMacs(n).includes(q.dstMac),
      ),
    );
    const message = `ICMP "too big" (MTU ${p.mtu}) from ${p.src}`;
    if (reached) return { ok: true, description: `${message} reached ${reached.name}` };
    const detail = quotedPacket ? ` (for a packet to ${formatEndpoint(quotedPacket.dst, quotedPacket.dstPort)})` : '';
    return {
      ok: false,
      description: `${message} did not reach ${candidates.map((n) => n.name).join(' or ')}${detail}`,
    };
  });
  return {
    ok: results.every((w) => w.ok),
    description:
      results.length === 0
        ? `no ICMP "too big" was sent to ${service.vip}`
        : formatTally(results.map((w) => w.description)),
  };
}
