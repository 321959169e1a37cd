import type { Packet } from './packet.ts';

/** `control` selects the packets that elect masters and resolve addresses, a tiny part of a capture. `vrrp` selects the former. */
export type PacketSelection = 'all' | 'control' | 'vrrp';

const CONTROL_KINDS: readonly Packet['kind'][] = ['vrrp', 'arp', 'neighbour'];

/** Returns whether a packet belongs to the selection `control`. */
export function isControlPacket({ kind }: Packet): boolean {
  return CONTROL_KINDS.includes(kind);
}

/** The packets of several segments, searchable by time. */
export class PacketStore {
  readonly #bySegment = new Map<string, Record<PacketSelection, Packet[]>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(packet: Packet): void {
    const lists = this.#bySegment.get(packet.segment) ?? { all: [], control: [], vrrp: [] };
    this.#bySegment.set(packet.segment, lists);
    insertByTime(lists.all, packet);
    if (isControlPacket(packet)) insertByTime(lists.control, packet);
    if (packet.kind === 'vrrp') insertByTime(lists.vrrp, packet);
    this.#size++;
  }

  /** Returns the packets within an inclusive time range, ordered by time and then by segment. */
  packetsSince(timeUs: number, untilUs = Infinity, selection: PacketSelection = 'all'): readonly Packet[] {
    const slices = [...this.#bySegment]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([, lists]) => lists[selection])
      .map((list) => list.slice(findFirstIndexAt(list, timeUs), findFirstIndexAt(list, Math.floor(untilUs) + 1)));
    return mergeAllByTime(slices);
  }

  /** Drops older packets from memory. The other selections keep those from `controlBeforeUs` on. */
  discardBefore(beforeUs: number, controlBeforeUs = beforeUs): void {
    for (const { all, control, vrrp } of this.#bySegment.values()) {
      this.#size -= all.splice(0, findFirstIndexAt(all, beforeUs)).length;
      for (const list of [control, vrrp]) list.splice(0, findFirstIndexAt(list, controlBeforeUs));
    }
  }
}

/** Frames that different CPUs handled can be captured slightly out of order. */
function insertByTime(packets: Packet[], packet: Packet): void {
  if ((packets.at(-1)?.timeUs ?? 0) <= packet.timeUs) packets.push(packet);
  else packets.splice(findFirstIndexAt(packets, packet.timeUs + 1), 0, packet);
}

/** Merges by halves, because a fabric has dozens of segments. */
function mergeAllByTime(lists: readonly Packet[][]): Packet[] {
  if (lists.length < 2) return lists[0] ?? [];
  const half = Math.floor(lists.length / 2);
  return mergeByTime(mergeAllByTime(lists.slice(0, half)), mergeAllByTime(lists.slice(half)));
}

/** Merges two lists that are sorted by time. */
function mergeByTime(packets: Packet[], others: Packet[]): Packet[] {
  if (packets.length === 0) return others;
  if (others.length === 0) return packets;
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
