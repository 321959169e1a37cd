import { appOf } from '../apps/index.ts';
import type { Lab } from '../model/lab.ts';
import { clientOf, directors, macsOf, nodeOf } from '../model/lookup.ts';
import { cardMtu, segmentMtu } from '../model/mtu.ts';
import type { Service } from '../model/service.ts';
import { modes } from '../modes/index.ts';
import { endpoint } from '../net/cidr.ts';
import type { IcmpPacket, Packet } from '../net/packet.ts';
import { ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { tally } from './path.ts';
import { departures, heard, type TransportPacket } from './traffic.ts';
import { exchangeLarge, isWhole, type PartialObservation } from './whole.ts';

/** How far below the MTU a full-size packet may be, since TCP options vary in length. */
const ALMOST = 100;

/** ICMP "fragmentation needed" (RFC 1191) or ICMPv6 "packet too big" (RFC 8201). */
type TooBigPacket = IcmpPacket & { readonly mtu: number };

export function isTooBig(p: Packet): p is TooBigPacket {
  return p.kind === 'icmp' && p.mtu !== undefined;
}

/**
 * Checks path MTU discovery in a lab with custom MTUs. When a router sends "too big" to the VIP, the director must
 * forward it to the real server that sent the packet, or that server never reduces its packet size.
 */
export function pathMtuCheck(lab: Lab, service: Service): CheckSpec {
  const big = appOf(service).big ?? 0;
  return {
    id: 'path.mtu',
    subject: service.name,
    promise: `${big}-byte POSTs and responses arrive intact; packets use the full path MTU and never exceed a link's MTU; ICMP "too big" messages for ${service.vip} reach the real server that sent the packet`,
    within: 0,
    every: 0,
    look: async (bed) => {
      const from = await bed.newestPacket();
      const whole = await exchangeLarge(bed, service, big);
      const packets = await bed.packetsSince(from + 1);
      if (packets.length === 0) throw new ObservationError('no packets were captured');
      const fills = fill(bed, service, packets);
      const passed = passing(bed, service, packets);
      const large = tooLarge(lab, packets);
      const ok = isWhole(whole) && fills.ok && passed.ok && large.length === 0;
      return {
        ok,
        seen: [...whole.parts.map((p) => p.words), fills.words, passed.words, ...large].join('; '),
        evidence: lab.segments.map((s) => `${s.name}.pcap (icmp.type == 3 || icmpv6.type == 2 || tcp.len > 0)`),
      };
    },
  };
}

/**
 * Checks that the largest packet to the client is close to the path MTU. A custom script may lower an MTU without
 * declaring it, so in such labs the size is only reported.
 */
function fill(bed: Testbed, service: Service, packets: readonly Packet[]): PartialObservation {
  const { lab } = bed;
  const servers = [service.vip, ...service.reals.map((r) => r.address)];
  const carries = (p: Packet) => (p.kind === 'tcp' ? p.payload.length > 0 : p.kind === 'sctp' && p.chunk === 'data');
  const answers = packets.filter((p): p is TransportPacket => carries(p) && 'src' in p && servers.includes(p.src));
  const crossed = [...new Set(answers.map((p) => p.segment))];
  const sizes = [
    ...crossed.map((s) => segmentMtu(lab, s)),
    ...lab.nodes.flatMap((n) => n.interfaces.filter((i) => crossed.includes(i.segment)).map((i) => cardMtu(n, i))),
    ...packets.filter((p): p is TooBigPacket => isTooBig(p) && servers.includes(p.dst)).map((p) => p.mtu),
  ];
  const narrowest = Math.min(...sizes);
  // After learning the smaller MTU of a tunnel to the real servers, the client also advertises a smaller MSS.
  const wrapped = packets.flatMap((p) =>
    'outer' in p && p.outer ? [segmentMtu(lab, p.segment) - (p.outer.length - p.length)] : [],
  );
  const largest = Math.max(0, ...heard(service, clientOf(lab, service), packets).map((p) => p.length));
  const scripted = lab.nodes.some((n) => n.setup !== undefined || n.manual);
  return {
    ok: scripted || (largest <= narrowest && largest > Math.min(narrowest, ...wrapped) - ALMOST),
    words: `the largest packet to the client was ${largest} bytes (path MTU ${Number.isFinite(narrowest) ? narrowest : 'unknown'})`,
  };
}

/** Describes the packets that exceed their segment's MTU. */
function tooLarge(lab: Lab, packets: readonly Packet[]): readonly string[] {
  const wrong = packets.flatMap((p) => {
    const size = 'length' in p ? (p.outer?.length ?? p.length) : 0;
    return size > segmentMtu(lab, p.segment) ? [`${size} bytes on ${p.segment}`] : [];
  });
  return wrong.length === 0 ? [] : [`too large: ${tally(wrong)}`];
}

/** Checks that each ICMP "too big" for the VIP was forwarded to the real server that sent the packet. */
function passing(bed: Testbed, service: Service, packets: readonly Packet[]): PartialObservation {
  const { lab } = bed;
  const balancers = new Set(directors(lab).flatMap((d) => macsOf(d, lab)));
  const sent = departures(lab, service, packets);
  const tooBig = packets.filter(isTooBig).filter((p) => p.dst === service.vip && balancers.has(p.dstMac));
  const words = tooBig.map((p) => {
    const { about } = p;
    // In NAT modes the original packet had different addresses, so accept any real server.
    const sender =
      about && modes[service.mode].wire.target === 'vip'
        ? sent.find((s) => s.dst === about.dst && s.dstPort === about.dstPort)?.srcMac
        : undefined;
    const to = service.reals
      .map((r) => nodeOf(lab, r.node))
      .filter((n) => sender === undefined || macsOf(n).includes(sender));
    const reached = to.find((n) =>
      packets.some((q) => isTooBig(q) && q.at >= p.at && balancers.has(q.srcMac) && macsOf(n).includes(q.dstMac)),
    );
    const what = `ICMP "too big" (MTU ${p.mtu}) from ${p.src}`;
    if (reached) return { ok: true, words: `${what} reached ${reached.name}` };
    const whose = about ? ` (for a packet to ${endpoint(about.dst, about.dstPort)})` : '';
    return { ok: false, words: `${what} did not reach ${to.map((n) => n.name).join(' or ')}${whose}` };
  });
  return {
    ok: words.every((w) => w.ok),
    words: words.length === 0 ? `no ICMP "too big" was sent to ${service.vip}` : tally(words.map((w) => w.words)),
  };
}
