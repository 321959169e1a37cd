import { isUnmodifiedNode } from '../../core/model/customization.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getLinks, getNodeAddresses, hasAddress } from '../../core/model/lookup.ts';
import { getInterfaceMtu } from '../../core/model/mtu.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { IcmpPacket, Packet } from '../../core/net/packet.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import { selectEvidenceFrames } from './frames.ts';
import { isTooBig } from './mtu.ts';
import { getStepsBeforeContract } from './node-state.ts';
import { formatTally } from './request-path.ts';
import type { RequestResult } from './requests.ts';
import type { Testbed } from './testbed.ts';
import { opensConnection, type TransportPacket } from './traffic.ts';

/**
 * The shortest stall that can cause a retransmission: half the minimum RTO, which is 200 ms for TCP (RFC 6298, Linux)
 * and 1 s for SCTP (RFC 9260 §16).
 */
const RETRANSMIT_STALL_MS = { tcp: 100, sctp: 500 };

/**
 * One of this many batches must be free of retransmissions. A guest kernel occasionally receives a packet late without
 * stalling (1 batch in 50 on an overloaded machine), so four in a row has odds below one in a million. Packet loss of
 * 5% or more shows in every batch; lower rates may be missed.
 */
const BATCH_ATTEMPTS = 4;
/** Upper limit including batches that are discarded because a stall explains their retransmissions. */
const MAX_BATCHES = 8;

/** Errors and redirects of ICMP (RFC 792) and ICMPv6 (RFC 4443, RFC 4861), by type. */
const ICMP_ERROR_NAMES: Readonly<Record<4 | 6, Readonly<Record<number, string>>>> = {
  4: { 3: 'unreachable', 4: 'source quench', 5: 'redirect', 11: 'time exceeded', 12: 'parameter problem' },
  6: { 1: 'unreachable', 2: 'packet too big', 3: 'time exceeded', 4: 'parameter problem', 137: 'redirect' },
};

/** ICMP codes for network unreachable, host unreachable and administratively prohibited (RFC 1812, section 5.2.7.1). */
const NO_ROUTE_CODES = [0, 1, 13];

/** The captured packets and request results of one batch. */
interface CapturedBatch {
  readonly packets: readonly Packet[];
  readonly requests: readonly Pick<RequestResult, 'status'>[];
}

/** Supplies the traffic to check. */
interface BatchSource {
  readonly traffic: () => Promise<CapturedBatch>;
  /** Sends another batch. */
  readonly sendAgain: () => Promise<CapturedBatch>;
  /**
   * Routing errors are counted from this time rather than from the start of the batch. Linux rate-limits them, so
   * earlier requests may have used them all up (ip_rt_send_redirect and ip_error in net/ipv4/route.c).
   */
  readonly startUs?: number;
}

/**
 * Checks the capture for ICMP errors, redirects, resets and retransmissions, which can occur even if every request
 * succeeds. These are allowed:
 * - resets that end a health check (with SCTP, also from the server)
 * - resets from a client that has read enough of a banner
 * - path MTU discovery messages
 * - IPv6 redirects, which Linux always sends and lab hosts ignore
 */
export function buildNetworkErrorChecks(
  lab: Lab,
  subject: string,
  { traffic, sendAgain, startUs }: BatchSource,
): readonly CheckSpec[] {
  const common = { subject, timeoutMs: 0, intervalMs: 0 };
  const overSctp = lab.services.some((s) => s.name === subject && s.protocol === 'sctp');
  const evidence = (filter: string) => lab.segments.map((s) => `${s.name}.pcap (${filter})`);
  return [
    {
      ...common,
      id: 'traffic.errors',
      expected:
        'no ICMP errors, redirects or resets on any segment during the test (except IPv6 redirects, resets that end a health check or banner probe, and resets after both sides have closed)',
      observe: async (testbed) => {
        const { packets } = await traffic();
        const earlier =
          startUs === undefined ? [] : findEarlierRoutingErrors(await testbed.packetsSince(startUs), packets);
        const errors = findErrorPackets(testbed, subject, [...earlier, ...packets]);
        return {
          ok: errors.length === 0 && packets.length > 0,
          actual:
            errors.length > 0
              ? formatTally(errors.flatMap((e) => e.descriptions))
              : `none in ${packets.length} packets`,
          evidence: evidence(
            `icmp.type in {3, 4, 5, 11, 12} || icmpv6.type < 5 || ${overSctp ? 'sctp.chunk_type == 6' : 'tcp.flags.reset == 1'}`,
          ),
          frames: selectEvidenceFrames(
            [],
            errors.map((e) => e.packet),
          ),
        };
      },
    },
    {
      ...common,
      id: 'traffic.retransmissions',
      expected: `no ${overSctp ? 'SCTP' : 'TCP'} retransmissions in at least one of ${BATCH_ATTEMPTS} request batches (ignoring health checks)`,
      observe: async (testbed) => {
        const minStallMs = RETRANSMIT_STALL_MS[overSctp ? 'sctp' : 'tcp'];
        const tallies: string[] = [];
        let attempts = 0;
        let stalled: string | undefined;
        for (let batchNumber = 1; ; batchNumber++) {
          const batchStartUs = testbed.capture.latestTimeUs; // taken before the first request, so that a stall at the start counts
          const { packets, requests } = await (batchNumber === 1 ? traffic() : sendAgain());
          const retransmissions = findRetransmissions(packets.filter((p) => !isDirectorTraffic(lab, p)));
          const descriptions = retransmissions.map(
            ({ packet }) =>
              `${describeEndpoints(packet)} retransmitted by ${testbed.describeMac(packet.srcMac)} on ${packet.segment}`,
          );
          const ok = descriptions.length === 0 && packets.length > 0;
          tallies.push(descriptions.length > 0 ? formatTally(descriptions) : `none in ${packets.length} packets`);
          const stall = ok
            ? undefined
            : await testbed.stalls.describeWorstSince(batchStartUs, { minTotalMs: minStallMs });
          const explainedByStall =
            stall !== undefined && retransmissions.every((t) => isExplainedByStall(testbed, t, minStallMs));
          if (explainedByStall) stalled = stall;
          else attempts++;
          // Requests that get no response are always retransmitted, so more batches would add nothing.
          const hasLostRequests = requests.some((r) => r.status === 0);
          if (!ok && !hasLostRequests && attempts < BATCH_ATTEMPTS && batchNumber < MAX_BATCHES) continue;
          return {
            ok,
            actual: tallies.join('; then '),
            evidence: evidence(`${overSctp ? 'sctp' : 'tcp.analysis'}.retransmission`),
            frames: selectEvidenceFrames(
              [],
              retransmissions.map((t) => t.packet),
            ),
            stall: ok || attempts === BATCH_ATTEMPTS || (hasLostRequests && !explainedByStall) ? undefined : stalled,
          };
        }
      },
    },
  ];
}

/** Returns the redirects and "no route" errors captured outside the batch. */
function findEarlierRoutingErrors(all: readonly Packet[], batch: readonly Packet[]): readonly Packet[] {
  return all.filter((p) => p.kind === 'icmp' && isRoutingError(p) && !batch.includes(p));
}

function isRoutingError({ family, type, code }: IcmpPacket): boolean {
  const name = ICMP_ERROR_NAMES[family][type];
  return name === 'redirect' || (family === 4 && name === 'unreachable' && NO_ROUTE_CODES.includes(code));
}

interface ErrorPacket {
  readonly packet: Packet;
  readonly descriptions: readonly string[];
}

/**
 * Finds ICMP errors, redirects and resets. Ignores resets after both sides have closed, because a round-robin bond can
 * deliver ACKs late.
 */
function findErrorPackets(testbed: Testbed, subject: string, packets: readonly Packet[]): readonly ErrorPacket[] {
  const { lab } = testbed;
  const finSendersByConnection = new Map<string, Set<string>>();
  // A round-robin bond spreads one connection over several links.
  const inOrder = [...packets].sort((a, b) => a.timeUs - b.timeUs);
  return inOrder.flatMap((p) => {
    const toErrors = (descriptions: readonly string[]) =>
      descriptions.length > 0 ? [{ packet: p, descriptions }] : [];
    if (p.kind === 'icmp') return isPathMtuDiscovery(lab, subject, p) ? [] : toErrors(describeIcmpError(testbed, p));
    if (p.kind === 'sctp') return p.chunk === 'abort' ? toErrors(describeUnexpectedReset(testbed, lab, p)) : [];
    if (p.kind !== 'tcp') return [];
    const connection = getConnectionKey(p);
    const finSenders = finSendersByConnection.get(connection) ?? new Set();
    if (p.syn) finSendersByConnection.delete(connection);
    else if (p.fin) finSendersByConnection.set(connection, finSenders.add(formatEndpoint(p.src, p.srcPort)));
    return p.rst && finSenders.size < 2 ? toErrors(describeUnexpectedReset(testbed, lab, p)) : [];
  });
}

/**
 * Returns whether a packet belongs to a director's own connections, that is, its health checks. keepalived handles all
 * checks and scripts in one process, so under load it can acknowledge late enough to cause a retransmission.
 */
function isDirectorTraffic(lab: Lab, p: Packet): boolean {
  const directorAddresses = getDirectors(lab).flatMap(getNodeAddresses);
  return (
    (p.kind === 'tcp' || p.kind === 'sctp') && (directorAddresses.includes(p.src) || directorAddresses.includes(p.dst))
  );
}

function findOpenedConnections(packets: readonly Packet[]): ReadonlySet<string> {
  return new Set(packets.flatMap((p) => ('srcPort' in p && opensConnection(p) ? [getConnectionKey(p)] : [])));
}

/** Returns a key for a packet's connection, the same in both directions. */
function getConnectionKey(p: TransportPacket): string {
  return [formatEndpoint(p.src, p.srcPort), formatEndpoint(p.dst, p.dstPort)].sort().join(' ');
}

/**
 * Returns whether an ICMP error is legitimate path MTU discovery: the original packet exceeded the reported MTU, and
 * the sender has a link with that MTU (or a custom script that may have set one). A director keeps the sender's address
 * when it forwards the message.
 */
function isPathMtuDiscovery(lab: Lab, subject: string, p: IcmpPacket): boolean {
  if (!isTooBig(p) || (p.quotedPacket && p.quotedPacket.length <= p.mtu)) return false;
  const sender = lab.nodes.find((n) => hasAddress(n, p.src));
  if (!sender) return false;
  const hasMatchingLink = getLinks(sender).some((l) => l.mtu === p.mtu);
  const hasLargerInterface = sender.interfaces.some((i) => getInterfaceMtu(sender, i) > p.mtu);
  return (hasMatchingLink && hasLargerInterface) || !isUnmodifiedNode(sender, getStepsBeforeContract(lab, subject));
}

function describeIcmpError(testbed: Testbed, p: IcmpPacket): readonly string[] {
  const errorName = ICMP_ERROR_NAMES[p.family][p.type];
  if (errorName === undefined || (p.family === 6 && errorName === 'redirect')) return [];
  return [
    `ICMP ${errorName}${p.mtu === undefined ? '' : ` (MTU ${p.mtu})`} from ${testbed.describeMac(p.srcMac)} (${p.src}) to ${p.dst}`,
  ];
}

function describeUnexpectedReset(testbed: Testbed, lab: Lab, p: TransportPacket): readonly string[] {
  const directorAddresses = getDirectors(lab).flatMap(getNodeAddresses);
  // An SCTP server aborts the association if the client closes it with data unread.
  const isHealthCheck = directorAddresses.includes(p.src) || (p.kind === 'sctp' && directorAddresses.includes(p.dst));
  const isBannerProbe =
    lab.services.some((s) => getServiceApp(s).clientClosesEarly && p.dstPort === s.port) && p.srcPort !== p.dstPort;
  return isHealthCheck || isBannerProbe ? [] : [`reset from ${testbed.describeMac(p.srcMac)}: ${describeEndpoints(p)}`];
}

function describeEndpoints(p: TransportPacket): string {
  return `${formatEndpoint(p.src, p.srcPort)} to ${formatEndpoint(p.dst, p.dstPort)}`;
}

/** Identifies a packet's position in its connection. Undefined for packets that may legitimately repeat. */
function getSequenceKey(p: TransportPacket): string | undefined {
  if (p.kind === 'sctp') return p.chunk === 'data' || p.chunk === 'init' ? p.payload.toString('base64') : undefined;
  if (p.kind !== 'tcp' || p.rst || !(p.syn || p.fin || p.payload.length > 0)) return undefined;
  return [p.seq, p.syn, p.fin, p.payload.length].join(' ');
}

/** A retransmitted packet and the time of its previous transmission. */
interface Retransmission {
  readonly packet: TransportPacket;
  readonly previousUs: number;
}

/**
 * Returns whether stalls explain a retransmission. They must total `minStallMs`, or half the gap for an early
 * retransmission (tail loss probe, RFC 8985).
 */
function isExplainedByStall(testbed: Testbed, { packet, previousUs }: Retransmission, minStallMs: number): boolean {
  return (
    testbed.stalls.totalStalledUs(previousUs, packet.timeUs) >=
    Math.min(1000 * minStallMs, (packet.timeUs - previousUs) / 2)
  );
}

/**
 * Finds packets that appear twice on a segment with the same addresses and sequence position. Forwarded copies differ
 * in MAC address or encapsulation. Connections opened before the batch are ignored.
 */
function findRetransmissions(packets: readonly Packet[]): readonly Retransmission[] {
  const opened = findOpenedConnections(packets);
  const lastSentUs = new Map<string, number>();
  const segments = packets.filter((p): p is TransportPacket => 'srcPort' in p);
  return segments.flatMap((p) => {
    const sequenceKey = getSequenceKey(p);
    if (sequenceKey === undefined || !opened.has(getConnectionKey(p))) return [];
    const { segment, vlan, srcMac, dstMac, outer } = p;
    const outerAddresses = outer && [outer.src, outer.dst];
    const key = JSON.stringify([segment, vlan, srcMac, dstMac, outerAddresses, describeEndpoints(p), sequenceKey]);
    const previousUs = lastSentUs.get(key);
    lastSentUs.set(key, p.timeUs);
    return previousUs === undefined ? [] : [{ packet: p, previousUs }];
  });
}
