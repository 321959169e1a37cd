/**
 * Stores decoded packets connection by connection, so that equal connections become equal runs of numbers, which compress
 * well. A packet is a reference to its template, its payload, and the differences of its time and counters.
 */
import { requireDefined } from '../../../src/core/model/lookup.ts';
import type { Packet, Ports } from '../../../src/core/net/packet.ts';
import { groupBy } from '../../../src/core/util/lists.ts';
import type { PacketsBySegment } from '../archive.ts';

/** Each is stored as the difference from its latest value in the connection, or else from the previous connection's first. */
const COUNTERS = ['seq', 'ackSeq', 'ipId'] as const;
type Counter = (typeof COUNTERS)[number];

/** A packet of any kind, with the fields that differ between connections. */
type AnyPacket = Pick<Packet, 'timeUs' | 'segment'> &
  Partial<Ports & Record<Counter, number> & Record<'src' | 'dst', string>> & { frameNumber?: number; payload?: Buffer };

/** What the packets of many connections have in common. */
interface Template {
  /** The packet without its time, frame number, ports, counters and payload. */
  readonly fields: Pick<Packet, 'segment'>;
  /** Absent if the packet has no ports. */
  readonly isFromLowPort?: boolean;
  readonly counters: readonly Counter[];
  readonly hasPayload: boolean;
}

type ConnectionColumn = 'packetCount' | 'lowPort' | 'highPort' | 'startUs' | 'firstSeq' | 'firstIpId';
type PacketColumn = 'template' | 'delayUs' | 'order' | 'payload' | Counter;
type Column = ConnectionColumn | PacketColumn;

/** In the column `payload`, stands for the first payload that has not been used yet. */
const NEXT_PAYLOAD = -1;

export interface PacketColumns {
  readonly segments: readonly string[];
  /** The distinct templates as JSON. */
  readonly templates: readonly string[];
  /** The numbers of each column, separated by commas. */
  readonly columns: Partial<Record<Column, string>>;
  /** The distinct payloads. */
  readonly payloads: readonly Buffer[];
}

/** Numbers distinct texts in the order in which they first appear. */
class TextTable {
  readonly #indexes = new Map<string, number>();

  get texts(): readonly string[] {
    return [...this.#indexes.keys()];
  }

  add(text: string): { readonly index: number; readonly isNew: boolean } {
    const known = this.#indexes.get(text);
    const index = known ?? this.#indexes.size;
    this.#indexes.set(text, index);
    return { index, isNew: known === undefined };
  }
}

/** Both directions of a connection have the same key, also before and after DR and NAT. The high port is usually the client's. */
function getConnectionKey(packet: AnyPacket): string {
  const [lowPort, highPort] = sortPorts(packet);
  const address = packet.srcPort === highPort ? packet.src : packet.dst;
  return `${lowPort} ${highPort} ${address}`;
}

function sortPorts({ srcPort = 0, dstPort = 0 }: AnyPacket): readonly [low: number, high: number] {
  return srcPort < dstPort ? [srcPort, dstPort] : [dstPort, srcPort];
}

/** Returns where the latest value of a counter is kept. An acknowledgement follows the other side's sequence number. */
function getCounterSlot(counter: Counter, isFromLowPort = false): number {
  const sender = Number(isFromLowPort);
  if (counter === 'ipId') return 2 + sender;
  return counter === 'seq' ? sender : 1 - sender;
}

function getFirstColumn(counter: Counter): 'firstSeq' | 'firstIpId' {
  return counter === 'ipId' ? 'firstIpId' : 'firstSeq';
}

function toTemplate(packet: AnyPacket, lowPort: number): Template {
  const { timeUs, frameNumber, srcPort, dstPort, seq, ackSeq, ipId, payload, ...fields } = packet;
  return {
    fields,
    ...(srcPort !== undefined && { isFromLowPort: srcPort === lowPort }),
    counters: COUNTERS.filter((counter) => packet[counter] !== undefined),
    hasPayload: payload !== undefined,
  };
}

/** Sorts the packets of each segment by time, which is almost their order in its capture. */
function sortSegmentsByTime<T extends AnyPacket>(packets: readonly T[]): readonly (readonly T[])[] {
  const bySegment = groupBy(packets, ({ segment }) => segment);
  return [...bySegment.values()].map((list) => list.toSorted((a, b) => a.timeUs - b.timeUs));
}

/** The packets get new frame numbers, without the gaps of those that were left out. */
export function encodePackets(bySegment: PacketsBySegment): PacketColumns {
  const numbered = Object.values(bySegment).flatMap((list) =>
    list.map((packet, index): AnyPacket => ({ ...packet, frameNumber: index + 1 })),
  );
  numbered.sort((a, b) => a.timeUs - b.timeUs);
  const connections = [...groupBy(numbered, getConnectionKey).values()];
  const ranks = new Map(
    sortSegmentsByTime(connections.flat()).flatMap((list) => list.map((packet, index) => [packet, index + 1])),
  );

  const templates = new TextTable();
  const payloads = new TextTable();
  const columns = new Map<Column, number[]>();
  const write = (column: Column, value: number) => {
    if (!columns.has(column)) columns.set(column, []);
    columns.get(column)?.push(value);
  };

  let previous = { highPort: 0, startUs: 0 };
  const firstCounters = { firstSeq: 0, firstIpId: 0 };
  for (const packets of connections) {
    const first = requireDefined(packets[0], 'packet');
    const [lowPort, highPort] = sortPorts(first);
    write('packetCount', packets.length);
    write('lowPort', lowPort);
    write('highPort', highPort - previous.highPort);
    write('startUs', first.timeUs - previous.startUs);
    previous = { highPort, startUs: first.timeUs };

    let timeUs = first.timeUs;
    const latestCounters: number[] = [];
    for (const packet of packets) {
      const template = toTemplate(packet, lowPort);
      write('template', templates.add(JSON.stringify(template)).index);
      write('delayUs', packet.timeUs - timeUs);
      timeUs = packet.timeUs;
      write('order', Number(packet.frameNumber) - Number(ranks.get(packet)));
      for (const counter of template.counters) {
        const slot = getCounterSlot(counter, template.isFromLowPort);
        const latest = latestCounters[slot];
        const value = Number(packet[counter]);
        const firstColumn = getFirstColumn(counter);
        // Sequence numbers wrap around at 2³².
        write(latest === undefined ? firstColumn : counter, (value - (latest ?? firstCounters[firstColumn])) | 0);
        if (latest === undefined) firstCounters[firstColumn] = value;
        latestCounters[slot] = value;
      }
      if (packet.payload) {
        const { index, isNew } = payloads.add(packet.payload.toString('latin1'));
        write('payload', isNew ? NEXT_PAYLOAD : index);
      }
    }
  }
  return {
    segments: Object.keys(bySegment),
    templates: templates.texts,
    columns: Object.fromEntries([...columns].map(([column, numbers]) => [column, numbers.join()])),
    payloads: payloads.texts.map((text) => Buffer.from(text, 'latin1')),
  };
}

/** Returns a function that returns the next number of a column. */
function createColumnReader(columns: PacketColumns['columns']): (column: Column) => number {
  const cursors = new Map(
    Object.entries(columns).map(([column, text]) => [column, { numbers: JSON.parse(`[${text}]`), index: 0 }]),
  );
  return (column) => {
    const cursor = requireDefined(cursors.get(column), 'column');
    return cursor.numbers[cursor.index++];
  };
}

export function decodePackets({ segments, templates: texts, columns, payloads }: PacketColumns): PacketsBySegment {
  const templates = texts.map((text) => JSON.parse(text) as Template);
  const read = createColumnReader(columns);
  const connectionCount = columns.packetCount?.split(',').length ?? 0;
  const packets: Writable<AnyPacket>[] = [];
  let highPort = 0;
  let startUs = 0;
  let usedPayloadCount = 0;
  const firstCounters = { firstSeq: 0, firstIpId: 0 };
  for (let connection = 0; connection < connectionCount; connection++) {
    const packetCount = read('packetCount');
    const lowPort = read('lowPort');
    highPort += read('highPort');
    startUs += read('startUs');

    let timeUs = startUs;
    const latestCounters: number[] = [];
    for (let i = 0; i < packetCount; i++) {
      const { fields, isFromLowPort, counters, hasPayload } = requireDefined(templates[read('template')], 'template');
      timeUs += read('delayUs');
      // In V8, an object that a spread has made is slow to extend.
      const packet: Writable<AnyPacket> = Object.assign({ timeUs, frameNumber: read('order') }, fields);
      if (isFromLowPort !== undefined) {
        packet.srcPort = isFromLowPort ? lowPort : highPort;
        packet.dstPort = isFromLowPort ? highPort : lowPort;
      }
      for (const counter of counters) {
        const slot = getCounterSlot(counter, isFromLowPort);
        const latest = latestCounters[slot];
        const firstColumn = getFirstColumn(counter);
        const difference = read(latest === undefined ? firstColumn : counter);
        const value = ((latest ?? firstCounters[firstColumn]) + difference) >>> 0;
        if (latest === undefined) firstCounters[firstColumn] = value;
        packet[counter] = value;
        latestCounters[slot] = value;
      }
      if (hasPayload) {
        const index = read('payload');
        packet.payload = requireDefined(payloads[index === NEXT_PAYLOAD ? usedPayloadCount++ : index], 'payload');
      }
      packets.push(packet);
    }
  }
  return restoreCaptureOrder(segments, packets);
}

type Writable<T> = { -readonly [K in keyof T]: T[K] };

/** @param packets Their frame numbers are still relative to their rank in time. */
function restoreCaptureOrder(segments: readonly string[], packets: readonly Writable<AnyPacket>[]): PacketsBySegment {
  const bySegment: Record<string, Packet[]> = Object.fromEntries(segments.map((segment) => [segment, []]));
  for (const list of sortSegmentsByTime(packets))
    for (const [index, packet] of list.entries()) {
      packet.frameNumber = Number(packet.frameNumber) + index + 1;
      requireDefined(bySegment[packet.segment], 'segment')[packet.frameNumber - 1] = packet as Packet;
    }
  return bySegment;
}
