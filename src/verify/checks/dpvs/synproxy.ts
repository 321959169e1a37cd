import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNodeMacs } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import type { TcpPacket } from '../../../core/net/packet.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import { citeFrames } from '../../analysis/frames.ts';
import { formatTally } from '../../analysis/tally.ts';
import type { Traffic } from '../../analysis/traffic.ts';
import { findServerArrivals, getSourceEndpoint, isOnSegment } from '../../analysis/traffic.ts';
import { type Check, passIf } from '../check.ts';
import type { GetTraffic } from '../forwarding/request-path.ts';
import { defineTrafficCheck } from '../forwarding/request-path.ts';

interface Handshake {
  readonly syn: TcpPacket;
  readonly synAck: TcpPacket;
  readonly ack: TcpPacket;
}

/** Returns the completed handshakes with the VIP on the client's segment, in order. */
function findHandshakes({ vip }: VirtualService, { packets, client }: Traffic): readonly Handshake[] {
  const macs = getNodeMacs(client);
  const segments = packets.filter((p) => p.kind === 'tcp').filter((p) => isOnSegment(client, p.segment));
  const sent = segments.filter((p) => macs.includes(p.srcMac) && p.dst === vip);
  const syns = new Map(sent.filter((p) => p.syn).map((p) => [getSourceEndpoint(p), p]));
  return [...syns.values()].flatMap((syn) => {
    const synAck = segments.find((p) => p.syn && p.src === vip && p.dst === syn.src && p.dstPort === syn.srcPort);
    const ack = sent.find((p) => !p.syn && getSourceEndpoint(p) === getSourceEndpoint(syn));
    return synAck && ack ? { syn, synAck, ack } : [];
  });
}

/**
 * Checks that the director completes each handshake itself. Requests are sequential, so the n-th connection to a real
 * server belongs to the n-th handshake.
 */
export function buildSynproxyChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  if (!service.synproxy || service.protocol !== 'tcp') return [];
  // syn_proxy_reuse_mbuf in DPVS's ip_vs_synproxy.c turns the SYN into the SYN-ACK, and only this option changes its window.
  const closesWindow = getDirectors(lab).every((d) => getDriver(d).closesSynproxyWindow?.(d));
  const expected = `the director completes the client's handshake before it connects to a real server, and advertises ${closesWindow ? 'a zero window' : "the client's own window"}`;
  const check = defineTrafficCheck('service.synproxy', service, expected, traffic, (sent) => {
    const handshakes = findHandshakes(service, sent);
    const arrivals = findServerArrivals(lab, service, sent.packets).toSorted((a, b) => a.timeUs - b.timeUs);
    const connections = arrivals.filter(
      (p, i) => arrivals.findIndex((o) => getSourceEndpoint(o) === getSourceEndpoint(p)) === i,
    );
    const early = connections.filter((p, i) => p.timeUs < (handshakes[i]?.ack.timeUs ?? Number.POSITIVE_INFINITY));
    const wrongWindows = handshakes.filter(({ syn, synAck }) => synAck.window !== (closesWindow ? 0 : syn.window));
    const synAcks = handshakes.map(({ synAck }) => synAck);
    return {
      verdict: passIf(connections.length > 0 && early.length === 0 && wrongWindows.length === 0),
      actual: `${early.length} of ${connections.length} connections reached a real server before the handshake was complete; window ${formatTally(synAcks.map((p) => String(p.window)))}`,
      ...citeFrames([...synAcks, ...connections], [...early, ...wrongWindows.map(({ synAck }) => synAck)]),
    };
  });
  return [check];
}
