import { getNode, getNodeMacs } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import type { Testbed } from '../checks/testbed.ts';
import { findReceivedDatagrams, isServiceRequest, type TransportPacket } from '../checks/traffic.ts';
import type { ProbeSample } from './outage.ts';

/** Matches the kind and sequence number in a one-way probe datagram (images/node/src/probe/probe.c). */
const PAYLOAD_PATTERN = /lvslab \d+ - - (new|stream) (\d+)$/;

/** How far one segment's capture can lag behind another's, so that datagrams and receipts appear out of order. */
const CAPTURE_SKEW_US = 500_000;

/** Uses the capture to determine whether each of a client's one-way datagrams arrived in time. */
export class ReceiptTracker {
  readonly #testbed: Pick<Testbed, 'lab' | 'capture'>;
  readonly #service: Service;
  readonly #client: LabNode;
  readonly #timeoutUs: number;
  /** The send times of datagrams in the current window that `poll` has already returned. */
  readonly #reported = new Map<string, number>();
  #windowStartUs: number;

  /** @param timeoutMs Time allowed for a datagram to arrive. */
  constructor(testbed: Pick<Testbed, 'lab' | 'capture'>, service: Service, client: string, timeoutMs: number) {
    this.#testbed = testbed;
    this.#service = service;
    this.#client = getNode(testbed.lab, client);
    this.#timeoutUs = timeoutMs * 1000;
    this.#windowStartUs = testbed.capture.latestTimeUs;
  }

  /** Returns the samples resolved since the last call. */
  poll(): readonly ProbeSample[] {
    const { lab, capture } = this.#testbed;
    const packets = capture.packetsSince(this.#windowStartUs);
    const clientMacs = getNodeMacs(this.#client);
    const sent = packets.filter(
      (p): p is TransportPacket => isServiceRequest(this.#service, p) && clientMacs.includes(p.srcMac),
    );
    const receipts = findReceivedDatagrams(lab, this.#service, packets);
    const samples: ProbeSample[] = [];
    const maxWaitUs = this.#timeoutUs + CAPTURE_SKEW_US;
    for (const { timeUs, payload } of sent) {
      const line = payload.toString();
      const [, kind, n] = PAYLOAD_PATTERN.exec(line) ?? [];
      if (kind === undefined || this.#reported.has(line)) continue;
      const receipt = receipts.get(payload.toString('base64'));
      const base = { kind: kind as 'new' | 'stream', n: Number(n), at: timeUs, lag: 0 };
      if (receipt && receipt.timeUs - timeUs <= this.#timeoutUs)
        samples.push({ ...base, end: receipt.timeUs, ok: true });
      else if (receipt || capture.latestTimeUs - timeUs > maxWaitUs)
        samples.push({ ...base, end: timeUs + this.#timeoutUs, ok: false, why: 'timeout' });
      else continue;
      this.#reported.set(line, timeUs);
    }
    // All earlier datagrams have been resolved.
    this.#windowStartUs = Math.max(this.#windowStartUs, capture.latestTimeUs - maxWaitUs - CAPTURE_SKEW_US);
    for (const [line, sentUs] of this.#reported) if (sentUs < this.#windowStartUs) this.#reported.delete(line);
    return samples;
  }
}
