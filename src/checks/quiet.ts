import { appOf } from '../apps/index.ts';
import { isAsMade } from '../model/customization.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, directors, hasAddress, linksOf } from '../model/lookup.ts';
import { cardMtu } from '../model/mtu.ts';
import { endpoint } from '../net/cidr.ts';
import type { IcmpPacket, Packet } from '../net/packet.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { framesOf } from './frames.ts';
import { isTooBig } from './mtu.ts';
import { stepsBefore } from './nodes.ts';
import { tally } from './path.ts';
import type { RequestResult } from './requests.ts';
import { connects, type TransportPacket } from './traffic.ts';

/**
 * The shortest stall that can cause a retransmission: half the minimum RTO, which is 200 ms for TCP (RFC 6298, Linux)
 * and 1 s for SCTP (RFC 9260 §16).
 */
const RETRANSMITS_MS = { tcp: 100, sctp: 500 };

/**
 * One of this many batches must be free of retransmissions. A guest kernel occasionally receives a packet late without
 * stalling (1 batch in 50 on an overloaded machine), so four in a row has odds below one in a million. Packet loss of
 * 5% or more shows in every batch; lower rates may be missed.
 */
const STRETCHES = 4;
/** Upper limit including batches that are discarded because a stall explains their retransmissions. */
const MOST_STRETCHES = 8;

/** Errors and redirects of ICMP (RFC 792) and ICMPv6 (RFC 4443, RFC 4861), by type. */
const TROUBLE: Readonly<Record<4 | 6, Readonly<Record<number, string>>>> = {
  4: { 3: 'unreachable', 4: 'source quench', 5: 'redirect', 11: 'time exceeded', 12: 'parameter problem' },
  6: { 1: 'unreachable', 2: 'packet too big', 3: 'time exceeded', 4: 'parameter problem', 137: 'redirect' },
};

/** The captured packets and request results of one batch. */
interface CapturedBatch {
  readonly packets: readonly Packet[];
  readonly requests: readonly Pick<RequestResult, 'status'>[];
}

/** Supplies the traffic to check. */
interface BatchSource {
  readonly traffic: () => Promise<CapturedBatch>;
  /** Sends another batch. */
  readonly again: () => Promise<CapturedBatch>;
  /**
   * Redirects are counted from this time rather than from the start of the batch. Linux backs off (20 ms, 40 ms, 80 ms,
   * ...) and stops after nine, so earlier requests may have used them all up (ip_rt_send_redirect in net/ipv4/route.c).
   */
  readonly from?: number;
}

/**
 * Checks the capture for ICMP errors, redirects, resets and retransmissions, which can occur even if every request
 * succeeds. These are allowed:
 * - resets that end a health check (with SCTP, also from the server)
 * - resets from a client that has read enough of a banner
 * - path MTU discovery messages
 * - IPv6 redirects, which Linux always sends and lab hosts ignore
 */
export function quietChecks(
  lab: Lab,
  subject: string,
  { traffic, again, from: asked }: BatchSource,
): readonly CheckSpec[] {
  const once = { subject, within: 0, every: 0 };
  const overSctp = lab.services.some((s) => s.name === subject && s.protocol === 'sctp');
  const evidence = (filter: string) => lab.segments.map((s) => `${s.name}.pcap (${filter})`);
  return [
    {
      ...once,
      id: 'traffic.errors',
      promise:
        'no ICMP errors, redirects or resets on any segment during the test (except IPv6 redirects, resets that end a health check or banner probe, and resets after both sides have closed)',
      look: async (bed) => {
        const { packets } = await traffic();
        const earlier = asked === undefined ? [] : redirectsIn(await bed.packetsSince(asked), packets);
        const errors = errorsIn(bed, subject, [...earlier, ...packets]);
        return {
          ok: errors.length === 0 && packets.length > 0,
          seen: errors.length > 0 ? tally(errors.flatMap((e) => e.words)) : `none in ${packets.length} packets`,
          evidence: evidence(
            `icmp.type in {3, 4, 5, 11, 12} || icmpv6.type < 5 || ${overSctp ? 'sctp.chunk_type == 6' : 'tcp.flags.reset == 1'}`,
          ),
          frames: framesOf(
            [],
            errors.map((e) => e.packet),
          ),
        };
      },
    },
    {
      ...once,
      id: 'traffic.retransmissions',
      promise: `no ${overSctp ? 'SCTP' : 'TCP'} retransmissions in at least one of ${STRETCHES} request batches (ignoring health checks)`,
      look: async (bed) => {
        const least = RETRANSMITS_MS[overSctp ? 'sctp' : 'tcp'];
        const tallies: string[] = [];
        let counted = 0;
        let stalled: string | undefined;
        for (let stretch = 1; ; stretch++) {
          const from = bed.wire.newest; // taken before the first request, so that a stall at the start counts
          const { packets, requests } = await (stretch === 1 ? traffic() : again());
          const twice = repeated(packets.filter((p) => !isOwn(lab, p)));
          const words = twice.map(
            ({ packet: p }) => `${packetWords(p)} retransmitted by ${bed.nameOfMac(p.srcMac)} on ${p.segment}`,
          );
          const ok = words.length === 0 && packets.length > 0;
          tallies.push(words.length > 0 ? tally(words) : `none in ${packets.length} packets`);
          const stall = ok ? undefined : await bed.stalls.since(from, { least });
          const excused = stall !== undefined && twice.every((t) => isExplained(bed, t, least));
          if (excused) stalled = stall;
          else counted++;
          // Requests that get no response are always retransmitted, so more batches would add nothing.
          const last = requests.some((r) => r.status === 0);
          if (!ok && !last && counted < STRETCHES && stretch < MOST_STRETCHES) continue;
          return {
            ok,
            seen: tallies.join('; then '),
            evidence: evidence(`${overSctp ? 'sctp' : 'tcp.analysis'}.retransmission`),
            frames: framesOf(
              [],
              twice.map((t) => t.packet),
            ),
            stall: ok || counted === STRETCHES || (last && !excused) ? undefined : stalled,
          };
        }
      },
    },
  ];
}

/** Returns the redirects captured outside the batch. */
function redirectsIn(all: readonly Packet[], stretch: readonly Packet[]): readonly Packet[] {
  return all.filter((p) => p.kind === 'icmp' && TROUBLE[p.family][p.type] === 'redirect' && !stretch.includes(p));
}

interface ErrorPacket {
  readonly packet: Packet;
  readonly words: readonly string[];
}

/**
 * Finds ICMP errors, redirects and resets. Ignores resets after both sides have closed, because a round-robin bond can
 * deliver ACKs late.
 */
function errorsIn(bed: Testbed, subject: string, packets: readonly Packet[]): readonly ErrorPacket[] {
  const { lab } = bed;
  const ended = new Map<string, Set<string>>();
  // A round-robin bond spreads one connection over several links.
  const inOrder = [...packets].sort((a, b) => a.at - b.at);
  return inOrder.flatMap((p) => {
    const wrong = (words: readonly string[]) => (words.length > 0 ? [{ packet: p, words }] : []);
    if (p.kind === 'icmp') return isPathMtu(lab, subject, p) ? [] : wrong(icmpWords(bed, p));
    if (p.kind === 'sctp') return p.chunk === 'abort' ? wrong(resetWords(bed, lab, p)) : [];
    if (p.kind !== 'tcp') return [];
    const connection = connectionOf(p);
    const by = ended.get(connection) ?? new Set();
    if (p.syn) ended.delete(connection);
    else if (p.fin) ended.set(connection, by.add(endpoint(p.src, p.srcPort)));
    return p.rst && by.size < 2 ? wrong(resetWords(bed, lab, p)) : [];
  });
}

/**
 * Returns whether a packet belongs to a director's own connections, that is, its health checks. keepalived handles all
 * checks and scripts in one process, so under load it can acknowledge late enough to cause a retransmission.
 */
function isOwn(lab: Lab, p: Packet): boolean {
  const own = directors(lab).flatMap(addressesOf);
  return (p.kind === 'tcp' || p.kind === 'sctp') && (own.includes(p.src) || own.includes(p.dst));
}

function openedIn(packets: readonly Packet[]): ReadonlySet<string> {
  return new Set(packets.flatMap((p) => ('srcPort' in p && connects(p) ? [connectionOf(p)] : [])));
}

/** Returns a key for a packet's connection, the same in both directions. */
function connectionOf(p: TransportPacket): string {
  return [endpoint(p.src, p.srcPort), endpoint(p.dst, p.dstPort)].sort().join(' ');
}

/**
 * Returns whether an ICMP error is legitimate path MTU discovery: the original packet exceeded the reported MTU, and
 * the sender has a link with that MTU (or a custom script that may have set one). A director keeps the sender's address
 * when it forwards the message.
 */
function isPathMtu(lab: Lab, subject: string, p: IcmpPacket): boolean {
  if (!isTooBig(p) || (p.about && p.about.length <= p.mtu)) return false;
  const sender = lab.nodes.find((n) => hasAddress(n, p.src));
  if (!sender) return false;
  const links = linksOf(sender).some((l) => l.mtu === p.mtu);
  const differs = sender.interfaces.some((i) => cardMtu(sender, i) > p.mtu);
  return (links && differs) || !isAsMade(sender, stepsBefore(lab, subject));
}

function icmpWords(bed: Testbed, p: IcmpPacket): readonly string[] {
  const what = TROUBLE[p.family][p.type];
  if (what === undefined || (p.family === 6 && what === 'redirect')) return [];
  return [
    `ICMP ${what}${p.mtu === undefined ? '' : ` (MTU ${p.mtu})`} from ${bed.nameOfMac(p.srcMac)} (${p.src}) to ${p.dst}`,
  ];
}

function resetWords(bed: Testbed, lab: Lab, p: TransportPacket): readonly string[] {
  const own = directors(lab).flatMap(addressesOf);
  // An SCTP server aborts the association if the client closes it with data unread.
  const checks = own.includes(p.src) || (p.kind === 'sctp' && own.includes(p.dst));
  const looks = lab.services.some((s) => appOf(s).cutShort && p.dstPort === s.port) && p.srcPort !== p.dstPort;
  return checks || looks ? [] : [`reset from ${bed.nameOfMac(p.srcMac)}: ${packetWords(p)}`];
}

function packetWords(p: TransportPacket): string {
  return `${endpoint(p.src, p.srcPort)} to ${endpoint(p.dst, p.dstPort)}`;
}

/** Identifies a packet's position in its connection. Undefined for packets that may legitimately repeat. */
function placeOf(p: TransportPacket): string | undefined {
  if (p.kind === 'sctp') return p.chunk === 'data' || p.chunk === 'init' ? p.payload.toString('base64') : undefined;
  if (p.kind !== 'tcp' || p.rst || !(p.syn || p.fin || p.payload.length > 0)) return undefined;
  return [p.seq, p.syn, p.fin, p.payload.length].join(' ');
}

/** A retransmitted packet and the time of its previous transmission. */
interface Retransmission {
  readonly packet: TransportPacket;
  readonly before: number;
}

/**
 * Returns whether stalls explain a retransmission. They must total `minStallMs`, or half the gap for an early
 * retransmission (tail loss probe, RFC 8985).
 */
function isExplained(bed: Testbed, { packet, before }: Retransmission, least: number): boolean {
  return bed.stalls.during(before, packet.at) >= Math.min(1000 * least, (packet.at - before) / 2);
}

/**
 * Finds packets that appear twice on a segment with the same addresses and sequence position. Forwarded copies differ
 * in MAC address or encapsulation. Connections opened before the batch are ignored.
 */
function repeated(packets: readonly Packet[]): readonly Retransmission[] {
  const opened = openedIn(packets);
  const seen = new Map<string, number>();
  const segments = packets.filter((p): p is TransportPacket => 'srcPort' in p);
  return segments.flatMap((p) => {
    const place = placeOf(p);
    if (place === undefined || !opened.has(connectionOf(p))) return [];
    const { segment, vlan, srcMac, dstMac, outer } = p;
    const wrap = outer && [outer.src, outer.dst];
    const key = JSON.stringify([segment, vlan, srcMac, dstMac, wrap, packetWords(p), place]);
    const before = seen.get(key);
    seen.set(key, p.at);
    return before === undefined ? [] : [{ packet: p, before }];
  });
}
