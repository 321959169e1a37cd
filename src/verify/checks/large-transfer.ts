import type { Lab } from '../../core/model/lab.ts';
import { getNodeMacs, getPrimaryClient } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import type { Packet, TcpPacket } from '../../core/net/packet.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import type { Testbed } from './testbed.ts';
import { findClientReplies, opensConnection, sendRequests, type TransportPacket } from './traffic.ts';

/** Limit per direction and round. Enough for four requests to each real server of a small service. */
const MAX_LARGE_REQUESTS = 16;
/** One round in this many may lose a packet, as can happen on an overloaded machine. */
const ROUNDS = 4;

/**
 * Checks that multi-packet requests and responses arrive intact and without loss. Small requests would miss
 * size-dependent or rare drops. A round sends about 170 packets over each path, which detects 1% loss in four runs out
 * of five.
 */
export function buildLargeTransferCheck(lab: Lab, service: Service): CheckSpec {
  const payloadBytes = getServiceApp(service).largeResponseBytes ?? 0;
  const inOrder = !canReorderPackets(lab);
  return {
    id: 'service.integrity',
    subject: service.name,
    expected: `${payloadBytes}-byte POSTs and responses arrive intact${inOrder ? `, with packet loss in at most one of ${ROUNDS} rounds` : ''}`,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => {
      const rounds: LargeTransfer[] = [];
      const countLossyRounds = () => rounds.filter((r) => inOrder && r.lost > 0).length;
      do rounds.push(await sendLargeRequests(testbed, service, payloadBytes));
      while (rounds.every(isTransferIntact) && countLossyRounds() === 1 && rounds.length < ROUNDS);
      return {
        ok: rounds.every(isTransferIntact) && countLossyRounds() < 2,
        actual: rounds
          .map((r) => [...r.parts.map((p) => p.description), ...(inOrder ? [describeLoss(r)] : [])].join('; '))
          .join('; then '),
      };
    },
  };
}

/** Returns whether the lab has a round-robin bond, whose reordering looks like packet loss. */
function canReorderPackets({ nodes }: Lab): boolean {
  return nodes.some((n) => n.devices.some((d) => d.kind === 'bond' && d.mode === 0));
}

/** The results of one round of large requests. */
interface LargeTransfer {
  readonly parts: readonly PartialObservation[];
  /** The total number of requests, and how many of them lost packets. */
  readonly count: number;
  readonly lost: number;
}

export function isTransferIntact({ parts }: LargeTransfer): boolean {
  return parts.every((p) => p.ok);
}

function describeLoss({ count, lost }: LargeTransfer): string {
  return lost === 0 ? 'no packet loss' : `packet loss in ${lost} of ${count} requests`;
}

/** Downloads and uploads large payloads. */
export async function sendLargeRequests(
  testbed: Testbed,
  service: Service,
  payloadBytes: number,
): Promise<LargeTransfer> {
  const count = Math.min(4 * service.realServers.length, MAX_LARGE_REQUESTS);
  const startUs = await testbed.flushCapture();
  const downloads = await sendRequests(testbed, service, { count, path: '/big' });
  const uploads = await sendRequests(testbed, service, { count, postBytes: payloadBytes });
  const suspectPorts = [...downloads, ...uploads].filter((r) => r.lost).map((r) => r.port);
  const packets = suspectPorts.length === 0 ? [] : await testbed.packetsSince(startUs + 1);
  const client = getPrimaryClient(testbed.lab, service);
  const arrived = findClientReplies(service, client, packets);
  const roundTripUs = minRoundTripUs(client, packets, arrived);
  return {
    parts: [
      evaluateIntactCount(
        'responses',
        count,
        downloads.filter((r) => r.status === 200 && r.bytes === payloadBytes).length,
      ),
      evaluateIntactCount('POSTs', count, uploads.filter((r) => r.status === 200 && r.unsent === 0).length),
    ],
    count: 2 * count,
    lost: suspectPorts.filter((port) => !wasOnlyReordered(arrived, port, roundTripUs)).length,
  };
}

/** Returns the shortest time between a client's opening packet and the reply. */
function minRoundTripUs(client: LabNode, packets: readonly Packet[], arrived: readonly TransportPacket[]): number {
  const firstReplyUsByPort = new Map([...arrived].reverse().map((p) => [p.dstPort, p.timeUs]));
  const opening = packets.filter(
    (p): p is TransportPacket => opensConnection(p) && getNodeMacs(client).includes(p.srcMac),
  );
  const timesUs = opening.flatMap((p) => {
    const replyUs = firstReplyUsByPort.get(p.srcPort) ?? 0;
    return replyUs < p.timeUs ? [] : [replyUs - p.timeUs];
  });
  return Math.min(...timesUs);
}

/**
 * Returns whether out-of-order packets were merely reordered, as happens between CPUs, rather than lost. A
 * retransmission takes at least one round trip.
 */
export function wasOnlyReordered(arrived: readonly TransportPacket[], port: number, roundTripUs: number): boolean {
  const received = arrived.filter((p): p is TcpPacket => p.kind === 'tcp' && p.dstPort === port);
  // Sequence numbers wrap at 2^32.
  const precedes = (p: TcpPacket, other: TcpPacket) => ((p.seq - other.seq) | 0) < 0;
  for (const [i, late] of received.entries()) {
    const overtaking = received.slice(0, i).find((p) => precedes(late, p));
    if (overtaking) return late.timeUs - overtaking.timeUs < roundTripUs / 2;
  }
  return false;
}

export interface PartialObservation {
  readonly ok: boolean;
  readonly description: string;
}

function evaluateIntactCount(label: string, count: number, intact: number): PartialObservation {
  return { ok: intact === count, description: `${intact} of ${count} ${label} intact` };
}
