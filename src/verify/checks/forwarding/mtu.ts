import type { CheckExpectation } from '../../../core/model/check-summary.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNodeMacs, getPrimaryClient } from '../../../core/model/lookup.ts';
import { getInterfaceMtu, getSegmentMtu } from '../../../core/model/mtu.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import type { Packet } from '../../../core/net/packet.ts';
import type { Action } from '../../actions/action.ts';
import type { LargeTransfer } from '../../actions/large-transfer.ts';
import { createTransferAction } from '../../actions/large-transfer.ts';
import { describeFrames } from '../../analysis/frames.ts';
import { formatTally } from '../../analysis/tally.ts';
import type { TooBigPacket, TransportPacket } from '../../analysis/traffic.ts';
import {
  findClientReplies,
  findServerDepartures,
  getDestinationEndpoint,
  getRealServerNodes,
  isTooBig,
} from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';
import { passIf } from '../check.ts';
import { evaluateTransfer } from './large-transfer.ts';

/** How far below the MTU a full-size packet may be, since TCP options vary in length. */
export const MTU_TOLERANCE_BYTES = 100;

/**
 * Checks path MTU discovery in a lab with custom MTUs. When a router sends "too big" to the VIP, the director must
 * forward it to the real server that sent the packet, or that server never reduces its packet size.
 */
export function planPathMtuCheck(lab: Lab, service: VirtualService, payloadBytes: number): Stage {
  const expected = `${payloadBytes}-byte POSTs and responses arrive intact; packets use the full path MTU and never exceed a link's MTU; ICMP "too big" messages for ${service.vip} reach the real server that sent the packet`;
  const action = createTransferAction('path.mtu', service);
  return planMtuCheck({ id: 'path.mtu', subject: service.name, expected }, action, (packets) => [
    evaluateLargestPacket(lab, service, packets),
    evaluateTooBigForwarding(lab, service, packets),
  ]);
}

interface Finding {
  readonly ok: boolean;
  readonly description: string;
}

/** Checks that a transfer arrives intact, that its packets fit their segments, and whatever `inspect` adds. */
export function planMtuCheck(
  expectation: CheckExpectation,
  action: Action<LargeTransfer>,
  inspect: (packets: readonly Packet[]) => readonly Finding[],
): Stage {
  const evaluate = (recording: Recording): Evaluation => {
    const { packets, failure, ...transfer } = evaluateTransfer(recording, recording.result(action));
    const ipPackets = packets.filter((p) => 'length' in p);
    const oversized = ipPackets
      .filter((p) => (p.outer ?? p).length > getSegmentMtu(recording.lab, p.segment))
      .map((p) => `${(p.outer ?? p).length} bytes on ${p.segment}`);
    const findings = [transfer, ...inspect(packets)];
    if (oversized.length > 0) findings.push({ ok: false, description: `too large: ${formatTally(oversized)}` });
    const actual = findings.map((f) => f.description).join('; ');
    return { verdict: passIf(findings.every((f) => f.ok)), actual, evidence: describeFrames(ipPackets), ...failure };
  };
  return { actions: [action], checks: [{ ...expectation, evaluate }] };
}

/**
 * Checks that the largest packet to the client is close to the path MTU. A custom script may lower an MTU without
 * declaring it, so in such labs the size is only reported.
 */
function evaluateLargestPacket(lab: Lab, service: VirtualService, packets: readonly Packet[]): Finding {
  const servers = [service.vip, ...service.realServers.map((r) => r.address)];
  const hasData = (p: Packet) => (p.kind === 'tcp' ? p.payload.length > 0 : p.kind === 'sctp' && p.chunk === 'data');
  const responses = packets.filter((p): p is TransportPacket => hasData(p) && 'src' in p && servers.includes(p.src));
  const crossed = [...new Set(responses.map((p) => p.segment))];
  const macs = new Set(responses.flatMap((p) => [p.srcMac, p.dstMac]));
  const visited = lab.nodes.filter((n) => getNodeMacs(n).some((mac) => macs.has(mac)));
  const sizes = [
    ...crossed.map((s) => getSegmentMtu(lab, s)),
    ...visited.flatMap((n) =>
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

/** Checks that each ICMP "too big" for the VIP was forwarded to the real server that sent the packet. */
function evaluateTooBigForwarding(lab: Lab, service: VirtualService, packets: readonly Packet[]): Finding {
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
    const candidates = getRealServerNodes(lab, service).filter(
      (n) => sender === undefined || getNodeMacs(n).includes(sender),
    );
    const reached = candidates.find((n) =>
      packets.some(
        (q) => isTooBig(q) && q.timeUs >= p.timeUs && directorMacs.has(q.srcMac) && getNodeMacs(n).includes(q.dstMac),
      ),
    );
    const message = `ICMP "too big" (MTU ${p.mtu}) from ${p.src}`;
    if (reached) return { ok: true, description: `${message} reached ${reached.name}` };
    const detail = quotedPacket ? ` (for a packet to ${getDestinationEndpoint(quotedPacket)})` : '';
    return {
      ok: false,
      description: `${message} did not reach ${candidates.map((n) => n.name).join(' or ')}${detail}`,
    };
  });
  const descriptions = results.map((result) => result.description);
  const description = formatTally(descriptions, `no ICMP "too big" was sent to ${service.vip}`);
  return { ok: results.every((result) => result.ok), description };
}
