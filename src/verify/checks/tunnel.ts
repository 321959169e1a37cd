import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNodeAddresses, getNodeMacs, getPrimaryClient } from '../../core/model/lookup.ts';
import { getInterfaceMtu, getSegmentMtu } from '../../core/model/mtu.ts';
import type { Service } from '../../core/model/service.ts';
import { GUE_PORT } from '../../core/net/packet.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { CheckSpec } from './check.ts';
import { findLocalConnections } from './connection-attribution.ts';
import { selectEvidenceFrames } from './frames.ts';
import { isTooBig } from './mtu.ts';
import { defineTrafficCheck, formatTally } from './request-path.ts';
import { findServerArrivals, sendRequests, type Traffic } from './traffic.ts';

/** Wireshark display filter for encapsulated packets. */
const TUNNEL_FILTER = `ip.proto == 4 || ip.proto == 47 || udp.port == ${GUE_PORT}`;

/** Checks the TTLs of tunnelled packets. Whether the director decrements the inner TTL depends on its driver. */
export function buildTunnelTtlCheck(lab: Lab, service: Service, traffic: () => Promise<Traffic>): CheckSpec {
  const decrementsTtl = getDirectors(lab).every((d) => getDriver(d).tunnelDecrementsTtl);
  return defineTrafficCheck(
    `${service.mode}.ttl`,
    service,
    `the director ${decrementsTtl ? 'decrements' : 'preserves'} the inner packet's TTL; the outer packet has its own TTL`,
    traffic,
    (_testbed, batch) => {
      const sent = batch.packets.filter(
        (p) =>
          'srcPort' in p &&
          p.dst === service.vip &&
          p.outer === undefined &&
          batch.directors.some((d) => getNodeMacs(d, lab).includes(p.dstMac)),
      );
      const [first] = sent;
      const originalTtl = first && 'ttl' in first ? first.ttl : undefined;
      const arrived = findServerArrivals(lab, service, batch.packets);
      const hasExpectedTtl = (p: (typeof arrived)[number]) =>
        p.ttl === (originalTtl ?? 0) - (decrementsTtl ? 1 : 0) && p.outer !== undefined;
      const descriptions = arrived.map(
        (p) => `inner TTL ${originalTtl ?? '?'} to ${p.ttl}, outer TTL ${p.outer?.ttl ?? 'none'}`,
      );
      return {
        ok:
          originalTtl !== undefined &&
          (arrived.length > 0 || findLocalConnections(lab, service, batch).length > 0) &&
          arrived.every(hasExpectedTtl),
        actual: formatTally(descriptions),
        evidence: lab.segments.map((s) => `${s.name}.pcap (${TUNNEL_FILTER})`),
        frames: selectEvidenceFrames(
          [...(first ? [first] : []), ...arrived],
          arrived.filter((p) => !hasExpectedTtl(p)),
        ),
      };
    },
  );
}

/**
 * Allows for two retransmissions of an oversized packet, with backoff. The initial timeout is 3 s for SCTP (RFC 9260
 * §16) and 1 s for TCP.
 */
const LARGE_REQUEST_TIMEOUT_MS = 9000;

/**
 * Checks path MTU discovery through a tunnel. The extra header can push full-size packets over the MTU, which the
 * director must report to the client.
 */
export function buildTunnelMtuCheck(lab: Lab, service: Service): CheckSpec {
  const payloadBytes = getServiceApp(service).largeResponseBytes ?? 0;
  return {
    id: `${service.mode}.mtu`,
    subject: service.name,
    expected: `a ${payloadBytes}-byte POST and response arrive intact; the director reports the path MTU to the client, and no packet exceeds its link's MTU`,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => {
      const startUs = await testbed.flushCapture();
      const [upload] = await sendRequests(testbed, service, {
        count: 1,
        postBytes: payloadBytes,
        timeoutMs: LARGE_REQUEST_TIMEOUT_MS,
      });
      const [download] = await sendRequests(testbed, service, {
        count: 1,
        path: '/big',
        timeoutMs: LARGE_REQUEST_TIMEOUT_MS,
      });
      const packets = await testbed.packetsSince(startUs + 1);
      if (packets.length === 0) throw new ObservationError('no packets were captured');
      const outerPackets = packets.flatMap((p) =>
        'outer' in p && p.outer ? [{ ...p.outer, segment: p.segment, header: p.outer.length - p.length }] : [],
      );
      // The smallest MTU on the path to the real servers, including any that a router reported.
      const directorAddresses = getDirectors(lab).flatMap(getNodeAddresses);
      const icmpToDirectors = packets.filter(isTooBig).filter((p) => directorAddresses.includes(p.dst));
      const pathMtu = Math.min(
        ...outerPackets.map((p) => getSegmentMtu(lab, p.segment)),
        ...icmpToDirectors.map((p) => p.mtu),
      );
      const icmpToClients = packets.filter(isTooBig).filter((p) => !icmpToDirectors.includes(p));
      // If the client's own MTU is small enough, its packets always fit.
      const overheadBytes = Math.max(0, ...outerPackets.map((p) => p.header));
      const client = getPrimaryClient(lab, service);
      const clientMtuFits = client.interfaces.every((i) => getInterfaceMtu(client, i) + overheadBytes <= pathMtu);
      // The client may have cached the path MTU from another service on the same VIP.
      const sent = packets.filter((p) => 'srcPort' in p && p.dst === service.vip && p.outer === undefined);
      const clientKnowsMtu = sent.every((p) => 'length' in p && p.length + overheadBytes <= pathMtu);
      const intact =
        upload?.status === 200 && upload.unsent === 0 && download?.status === 200 && download.bytes === payloadBytes;
      // A router only reports a smaller MTU after an oversized packet, so ignore those packets here.
      const largest = Math.max(0, ...outerPackets.filter((p) => p.length <= pathMtu).map((p) => p.length));
      const tooLarge = outerPackets.filter((p) => p.length > getSegmentMtu(lab, p.segment));
      const usesFullMtu = tooLarge.length === 0 && (clientMtuFits || largest > pathMtu - 100);
      return {
        ok: intact && (icmpToClients.length > 0 || clientMtuFits || clientKnowsMtu) && usesFullMtu,
        actual: `POST ${upload?.status === 200 && upload.unsent === 0 ? 'complete' : `stuck with ${upload?.unsent || 'all'} bytes unacknowledged`}, ${download?.bytes ?? 0}-byte response; ${icmpToClients.length > 0 ? `path MTU reported: ${[...new Set(icmpToClients.map((p) => `${p.mtu} bytes by ${p.src}`))].join(', ')}` : `no path MTU reported to the client${clientMtuFits || clientKnowsMtu ? ' (its packets already fit)' : ''}`}; the largest outer packet within the MTU was ${largest} bytes${tooLarge.length > 0 ? `; too large: ${formatTally(tooLarge.map((p) => `${p.length} on ${p.segment}`))}` : ''}`,
        evidence: lab.segments.map((s) => `${s.name}.pcap (${TUNNEL_FILTER} || icmp.type == 3)`),
      };
    },
  };
}
