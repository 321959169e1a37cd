import type { Packet } from './packet.ts';

/** The packets of several segments, searchable by time. */
export class PacketStore {
  readonly #bySegment = new Map<string, Packet[]>();

  get size(): number {
    let size = 0;
    for (const packets of this.#bySegment.values()) size += packets.length;
    return size;
  }

  /** The timestamp of the latest packet, or 0 if there is none. */
  get latestTimeUs(): number {
    return Math.max(0, ...[...this.#bySegment.values()].map((packets) => packets.at(-1)?.timeUs ?? 0));
  }

  add(packet: Packet): void {
    const packets = this.#bySegment.get(packet.segment) ?? [];
    this.#bySegment.set(packet.segment, packets);
    // Frames that different CPUs handled can be captured slightly out of order.
    packets.splice(packets.findLastIndex((p) => p.timeUs <= packet.timeUs) + 1, 0, packet);
  }

  /** Returns the packets within an inclusive time range, ordered by time and then by segment. */
  packetsSince(timeUs: number, untilUs = Number.POSITIVE_INFINITY): readonly Packet[] {
    return [...this.#bySegment]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([, all]) => all.slice(findFirstIndexAt(all, timeUs), findFirstIndexAt(all, Math.floor(untilUs) + 1)))
      .reduce(mergeByTime, []);
  }

  /** Drops older packets from memory. */
  discardBefore(beforeUs: number): void {
    for (const packets of this.#bySegment.values()) packets.splice(0, findFirstIndexAt(packets, beforeUs));
  }
}

/** Merges two lists that are sorted by time. */
function mergeByTime(packets: Packet[], others: Packet[]): Packet[] {
  if (packets.length === 0) return others;
  const result: Packet[] = [];
  let next = 0;
  for (const packet of packets) {
    for (let other = others[next]; other && other.timeUs < packet.timeUs; other = others[++next]) result.push(other);
    result.push(packet);
  }
  return result.concat(others.slice(next));
}

/** Returns the index of the first packet at or after a time. */
function findFirstIndexAt(packets: readonly Packet[], timeUs: number): number {
  let low = 0;
  let high = packets.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((packets[middle]?.timeUs ?? 0) < timeUs) low = middle + 1;
    else high = middle;
  }
  return low;
}
