import { appOf } from '../apps/index.ts';
import { driverOf } from '../drivers/index.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, clientOf, directors, macsOf } from '../model/lookup.ts';
import { cardMtu, segmentMtu } from '../model/mtu.ts';
import type { Service } from '../model/service.ts';
import { GUE_PORT } from '../net/packet.ts';
import { ObservationError } from '../plan/hand.ts';
import type { CheckSpec } from './check.ts';
import { framesOf } from './frames.ts';
import { isTooBig } from './mtu.ts';
import { judged, tally } from './path.ts';
import { kept } from './served.ts';
import { arrivals, ask, type Traffic } from './traffic.ts';

/** Wireshark display filter for encapsulated packets. */
const WRAPPED = `ip.proto == 4 || ip.proto == 47 || udp.port == ${GUE_PORT}`;

/** Checks the TTLs of tunnelled packets. Whether the director decrements the inner TTL depends on its driver. */
export function ttlCheck(lab: Lab, service: Service, traffic: () => Promise<Traffic>): CheckSpec {
  const hop = directors(lab).every((d) => driverOf(d).tunnelIsHop);
  return judged(
    `${service.mode}.ttl`,
    service,
    `the director ${hop ? 'decrements' : 'preserves'} the inner packet's TTL; the outer packet has its own TTL`,
    traffic,
    (_bed, t) => {
      const sent = t.packets.filter(
        (p) =>
          'srcPort' in p &&
          p.dst === service.vip &&
          p.outer === undefined &&
          t.directors.some((d) => macsOf(d, lab).includes(p.dstMac)),
      );
      const [first] = sent;
      const before = first && 'ttl' in first ? first.ttl : undefined;
      const seen = arrivals(lab, service, t.packets);
      const fits = (p: (typeof seen)[number]) => p.ttl === (before ?? 0) - (hop ? 1 : 0) && p.outer !== undefined;
      const words = seen.map((p) => `inner TTL ${before ?? '?'} to ${p.ttl}, outer TTL ${p.outer?.ttl ?? 'none'}`);
      return {
        ok: before !== undefined && (seen.length > 0 || kept(lab, service, t).length > 0) && seen.every(fits),
        seen: tally(words),
        evidence: lab.segments.map((s) => `${s.name}.pcap (${WRAPPED})`),
        frames: framesOf(
          [...(first ? [first] : []), ...seen],
          seen.filter((p) => !fits(p)),
        ),
      };
    },
  );
}

/**
 * Allows for two retransmissions of an oversized packet, with backoff. The initial timeout is 3 s for SCTP (RFC 9260
 * §16) and 1 s for TCP.
 */
const WHOLE_MS = 9000;

/**
 * Checks path MTU discovery through a tunnel. The extra header can push full-size packets over the MTU, which the
 * director must report to the client.
 */
export function mtuCheck(lab: Lab, service: Service): CheckSpec {
  const big = appOf(service).big ?? 0;
  return {
    id: `${service.mode}.mtu`,
    subject: service.name,
    promise: `a ${big}-byte POST and response arrive intact; the director reports the path MTU to the client, and no packet exceeds its link's MTU`,
    within: 0,
    every: 0,
    look: async (bed) => {
      const from = await bed.newestPacket();
      const [posted] = await ask(bed, service, { count: 1, post: big, timeout: WHOLE_MS });
      const [got] = await ask(bed, service, { count: 1, path: '/big', timeout: WHOLE_MS });
      const packets = await bed.packetsSince(from + 1);
      if (packets.length === 0) throw new ObservationError('no packets were captured');
      const wrapped = packets.flatMap((p) =>
        'outer' in p && p.outer ? [{ ...p.outer, segment: p.segment, header: p.outer.length - p.length }] : [],
      );
      // The smallest MTU on the path to the real servers, including any that a router reported.
      const own = directors(lab).flatMap(addressesOf);
      const tellsDirector = packets.filter(isTooBig).filter((p) => own.includes(p.dst));
      const fits = Math.min(...wrapped.map((p) => segmentMtu(lab, p.segment)), ...tellsDirector.map((p) => p.mtu));
      const toClients = packets.filter(isTooBig).filter((p) => !tellsDirector.includes(p));
      // If the client's own MTU is small enough, its packets always fit.
      const header = Math.max(0, ...wrapped.map((p) => p.header));
      const client = clientOf(lab, service);
      const narrow = client.interfaces.every((i) => cardMtu(client, i) + header <= fits);
      // The client may have cached the path MTU from another service on the same VIP.
      const sent = packets.filter((p) => 'srcPort' in p && p.dst === service.vip && p.outer === undefined);
      const knows = sent.every((p) => 'length' in p && p.length + header <= fits);
      const whole = posted?.status === 200 && posted.unsent === 0 && got?.status === 200 && got.bytes === big;
      // A router only reports a smaller MTU after an oversized packet, so ignore those packets here.
      const largest = Math.max(0, ...wrapped.filter((p) => p.length <= fits).map((p) => p.length));
      const tooLarge = wrapped.filter((p) => p.length > segmentMtu(lab, p.segment));
      const full = tooLarge.length === 0 && (narrow || largest > fits - 100);
      return {
        ok: whole && (toClients.length > 0 || narrow || knows) && full,
        seen: `POST ${posted?.status === 200 && posted.unsent === 0 ? 'complete' : `stuck with ${posted?.unsent || 'all'} bytes unacknowledged`}, ${got?.bytes ?? 0}-byte response; ${toClients.length > 0 ? `path MTU reported: ${[...new Set(toClients.map((p) => `${p.mtu} bytes by ${p.src}`))].join(', ')}` : `no path MTU reported to the client${narrow || knows ? ' (its packets already fit)' : ''}`}; the largest outer packet within the MTU was ${largest} bytes${tooLarge.length > 0 ? `; too large: ${tally(tooLarge.map((p) => `${p.length} on ${p.segment}`))}` : ''}`,
        evidence: lab.segments.map((s) => `${s.name}.pcap (${WRAPPED} || icmp.type == 3)`),
      };
    },
  };
}
