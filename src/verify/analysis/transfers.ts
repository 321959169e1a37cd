import type { Lab } from '../../core/model/lab.ts';
import { getAnyService, getNode, getNodeMacs } from '../../core/model/lookup.ts';
import type { Packet, SctpPacket, TcpPacket } from '../../core/net/packet.ts';
import { groupBy } from '../../core/util/lists.ts';
import type { RequestBatch, RequestResult } from './requests.ts';

/** A request and its packets on the client's link. */
interface TransferOf<P extends TcpPacket | SctpPacket> {
  readonly protocol: P['kind'];
  readonly request: RequestResult;
  readonly sent: readonly P[];
  readonly received: readonly P[];
}

export type Transfer = TransferOf<TcpPacket> | TransferOf<SctpPacket>;

/** Without SACK, a receiver reports a gap with three duplicate ACKs (RFC 5681). */
const DUPLICATE_ACK_THRESHOLD = 3;

export function findTransfers(lab: Lab, batch: RequestBatch, packets: readonly Packet[]): readonly Transfer[] {
  const macs = getNodeMacs(getNode(lab, batch.client));
  const recent = packets.filter((p) => p.timeUs >= batch.startUs);
  const splitByRequest = <P extends TcpPacket | SctpPacket>(all: readonly P[]) => {
    const sent = all.filter((p) => macs.includes(p.srcMac));
    const received = all.filter((p) => macs.includes(p.dstMac));
    const sentByPort = groupBy(sent, (p) => p.srcPort);
    const receivedByPort = groupBy(received, (p) => p.dstPort);
    return batch.requests.map((request) => ({
      request,
      sent: sentByPort.get(request.port) ?? [],
      received: receivedByPort.get(request.port) ?? [],
    }));
  };
  if (getAnyService(lab, batch.service).protocol === 'sctp') {
    const sctp = recent.filter((p) => p.kind === 'sctp');
    return splitByRequest(sctp).map((transfer) => ({ protocol: 'sctp', ...transfer }));
  }
  const segments = recent.filter((p) => p.kind === 'tcp');
  return splitByRequest(segments).map(({ request, sent, received }) => {
    // A later connection may reuse the port.
    const endUs = sent.find((p) => p.syn && p.seq !== sent[0]?.seq)?.timeUs ?? Number.POSITIVE_INFINITY;
    const isCurrent = (p: TcpPacket) => p.timeUs < endUs;
    return { protocol: 'tcp', request, sent: sent.filter(isCurrent), received: received.filter(isCurrent) };
  });
}

/** Subtracts sequence numbers, which wrap at 2^32. */
function getSequenceDistance(from: number, to: number): number {
  return (to - from) | 0;
}

/** Returns whether a POST arrived. Its response does not prove that, because a server may respond before the body. */
export function isUploadAcknowledged({ protocol, request, sent, received }: Transfer, payloadBytes: number): boolean {
  if (protocol === 'sctp') return request.unsent === 0;
  const [syn] = sent;
  return received.some((p) => syn && p.ackSeq !== undefined && getSequenceDistance(syn.seq, p.ackSeq) > payloadBytes);
}

/** Returns the transfers that lost a packet in either direction. */
export function findLossyTransfers(transfers: readonly Transfer[]): readonly Transfer[] {
  const roundTripUs = Math.min(
    ...transfers.flatMap(({ sent: [syn], received: [reply] }) => (syn && reply ? [reply.timeUs - syn.timeUs] : [])),
  );
  return transfers.filter(({ protocol, sent, received }) =>
    protocol === 'sctp'
      ? hasSctpLoss(sent, roundTripUs) || hasSctpLoss(received, roundTripUs)
      : hasTcpLoss(sent, received, roundTripUs) || hasTcpLoss(received, sent, roundTripUs),
  );
}

/** A DATA chunk was lost if it is sent twice, or follows a later one by more time than reordering between CPUs takes. */
function hasSctpLoss(packets: readonly SctpPacket[], roundTripUs: number): boolean {
  const chunks = packets.flatMap(({ tsn, segment, timeUs }) => (tsn === undefined ? [] : { tsn, segment, timeUs }));
  return chunks.some((late) =>
    chunks.some(
      ({ tsn, segment, timeUs }) =>
        segment === late.segment && getSequenceDistance(late.tsn, tsn) >= 0 && late.timeUs - timeUs > roundTripUs / 2,
    ),
  );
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
function hasTcpLoss(data: readonly TcpPacket[], acks: readonly TcpPacket[], roundTripUs: number): boolean {
  const retransmissions = data.filter((late) => {
    const overtaking = data.find((p) => getSequenceDistance(late.seq, p.seq) > 0);
    if (late.payload.length === 0 || !overtaking || late.timeUs - overtaking.timeUs < roundTripUs / 2) return false;
    if (wasSentBefore(late, overtaking)) return false;
    const reports = acks.filter((p) => p.ackSeq === late.seq && p.payload.length === 0);
    return reports.some((p) => p.sack === 'gap') || reports.length > DUPLICATE_ACK_THRESHOLD;
  });
  const seqs = [...new Set(retransmissions.map(({ seq }) => seq))];
  const duplicateCount = acks.reduce((sum, ack) => sum + countReportedDuplicates(ack, seqs), 0);
  return retransmissions.length > duplicateCount;
}

/** A receiver that merges consecutive segments reports all of them in one D-SACK block. */
function countReportedDuplicates({ sack, sackBlock }: TcpPacket, seqs: readonly number[]): number {
  if (sack !== 'duplicate') return 0;
  const covered = seqs.filter(
    (seq) => sackBlock && getSequenceDistance(sackBlock.start, seq) >= 0 && getSequenceDistance(seq, sackBlock.end) > 0,
  );
  return Math.max(1, covered.length);
}
