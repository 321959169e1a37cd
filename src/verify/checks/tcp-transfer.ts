import type { Lab } from '../../core/model/lab.ts';
import { getNode, getNodeMacs } from '../../core/model/lookup.ts';
import type { Packet, TcpPacket } from '../../core/net/packet.ts';
import { getBatchService, type RequestBatch, type RequestResult } from './requests.ts';

/** A request and its TCP segments on the client's link. */
export interface TcpTransfer {
  readonly request: RequestResult;
  /** An SCTP request has no segments here. Its client waits for acknowledgements itself. */
  readonly isSctp: boolean;
  readonly sent: readonly TcpPacket[];
  readonly received: readonly TcpPacket[];
}

/** Without SACK, a receiver reports a gap with three duplicate ACKs (RFC 5681). */
const DUPLICATE_ACK_THRESHOLD = 3;

export function findTcpTransfers(lab: Lab, batch: RequestBatch, packets: readonly Packet[]): readonly TcpTransfer[] {
  const macs = getNodeMacs(getNode(lab, batch.client));
  const isSctp = getBatchService(lab, batch).protocol === 'sctp';
  const segments = packets.filter((p): p is TcpPacket => p.kind === 'tcp' && p.timeUs >= batch.startUs);
  return batch.requests.map((request) => {
    const sent = segments.filter((p) => p.srcPort === request.port && macs.includes(p.srcMac));
    // A later connection may reuse the port.
    const endUs = sent.find((p) => p.syn && p.seq !== sent[0]?.seq)?.timeUs ?? Number.POSITIVE_INFINITY;
    const received = segments.filter((p) => p.dstPort === request.port && macs.includes(p.dstMac) && p.timeUs < endUs);
    return { request, isSctp, sent: sent.filter((p) => p.timeUs < endUs), received };
  });
}

/** Subtracts sequence numbers, which wrap at 2^32. */
function bytesBetween(from: number, to: number): number {
  return (to - from) | 0;
}

/** Returns whether a POST arrived. Its response does not prove that, because a server may respond before the body. */
export function isUploadAcknowledged(
  { request, isSctp, sent: [syn], received }: TcpTransfer,
  payloadBytes: number,
): boolean {
  if (!syn) return isSctp && request.unsent === 0;
  return received.some((p) => p.ackSeq !== undefined && bytesBetween(syn.seq, p.ackSeq) > payloadBytes);
}

/** Returns the transfers that lost a segment in either direction. */
export function findLossyTransfers(transfers: readonly TcpTransfer[]): readonly TcpTransfer[] {
  const roundTripUs = Math.min(
    ...transfers.flatMap(({ sent: [syn], received: [reply] }) => (syn && reply ? [reply.timeUs - syn.timeUs] : [])),
  );
  return transfers.filter((t) => hasLoss(t.sent, t.received, roundTripUs) || hasLoss(t.received, t.sent, roundTripUs));
}

/** Returns whether the sender is known to have sent one packet before another. The IDs wrap at 2^16. */
function wasSentBefore(a: TcpPacket, b: TcpPacket): boolean {
  return a.ipId !== undefined && b.ipId !== undefined && (a.ipId - b.ipId) << 16 < 0;
}

/**
 * A segment was lost if the receiver reported a gap and the sender filled it. Reordering between CPUs also leaves gaps,
 * but the late segment was sent first, closes the gap faster than a retransmission could, or is then reported as a
 * duplicate (D-SACK, RFC 2883).
 */
function hasLoss(data: readonly TcpPacket[], acks: readonly TcpPacket[], roundTripUs: number): boolean {
  const retransmissions = data.filter((late) => {
    const overtaking = data.find((p) => bytesBetween(late.seq, p.seq) > 0);
    if (late.payload.length === 0 || !overtaking || late.timeUs - overtaking.timeUs < roundTripUs / 2) return false;
    if (wasSentBefore(late, overtaking)) return false;
    const reports = acks.filter((p) => p.ackSeq === late.seq && p.payload.length === 0);
    return reports.some((p) => p.sack === 'gap') || reports.length > DUPLICATE_ACK_THRESHOLD;
  });
  return retransmissions.length > acks.filter((p) => p.sack === 'duplicate').length;
}
