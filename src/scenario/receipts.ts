import type { Testbed } from '../checks/bed.ts';
import { asks, received, type TransportPacket } from '../checks/traffic.ts';
import { macsOf, nodeOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { ProbeSample } from './outage.ts';

/** A line of the probe that nobody answers: it says its kind and its number (images/node/src/probe/probe.c). */
const LINE = /lvslab \d+ - - (new|stream) (\d+)$/;

/** How far one segment's capture can lag behind another's, so that datagrams and receipts appear out of order. */
const BEHIND = 500_000;

/** Uses the capture to determine whether each of a client's one-way datagrams arrived in time. */
export class ReceiptTracker {
  readonly #bed: Pick<Testbed, 'lab' | 'wire'>;
  readonly #service: Service;
  readonly #client: LabNode;
  readonly #timeout: number;
  /** The send times of datagrams in the current window that `poll` has already returned. */
  readonly #reported = new Map<string, number>();
  #from: number;

  /** @param timeoutMs Time allowed for a datagram to arrive. */
  constructor(bed: Pick<Testbed, 'lab' | 'wire'>, service: Service, client: string, timeout: number) {
    this.#bed = bed;
    this.#service = service;
    this.#client = nodeOf(bed.lab, client);
    this.#timeout = timeout * 1000;
    this.#from = bed.wire.newest;
  }

  /** Returns the samples resolved since the last call. */
  next(): readonly ProbeSample[] {
    const { lab, wire } = this.#bed;
    const packets = wire.since(this.#from);
    const own = macsOf(this.#client);
    const sent = packets.filter((p): p is TransportPacket => asks(this.#service, p) && own.includes(p.srcMac));
    const got = received(lab, this.#service, packets);
    const samples: ProbeSample[] = [];
    const latest = this.#timeout + BEHIND;
    for (const { at, payload } of sent) {
      const line = payload.toString();
      const [, kind, n] = LINE.exec(line) ?? [];
      if (kind === undefined || this.#reported.has(line)) continue;
      const there = got.get(payload.toString('base64'));
      const known = { kind: kind as 'new' | 'stream', n: Number(n), at, lag: 0 };
      if (there && there.at - at <= this.#timeout) samples.push({ ...known, end: there.at, ok: true });
      else if (there || wire.newest - at > latest)
        samples.push({ ...known, end: at + this.#timeout, ok: false, why: 'timeout' });
      else continue;
      this.#reported.set(line, at);
    }
    // All earlier datagrams have been resolved.
    this.#from = Math.max(this.#from, wire.newest - latest - BEHIND);
    for (const [line, at] of this.#reported) if (at < this.#from) this.#reported.delete(line);
    return samples;
  }
}
