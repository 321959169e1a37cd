import { appOf } from '../apps/index.ts';
import type { Lab } from '../model/lab.ts';
import { clientOf, macsOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { Packet, TcpPacket } from '../net/packet.ts';
import type { Bed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { ask, connects, heard, type Segment } from './traffic.ts';

/** Maximum number of large answers in a round, and of large POSTs: enough that each real server of a small service has four. */
const MOST_LARGE = 16;
/** Number of rounds of which one may have a lost packet: a machine without time for its nodes may lose one. */
const ROUNDS = 4;

/**
 * Checks that requests and answers of many packets arrive whole, and without lost packets: what drops only long packets lets short
 * answers pass, and a rare loss shows in many packets only. Each way between a client and a real server has some 170 of them in a
 * round: of a loss of one packet in a hundred, a run of the check sees four in five.
 */
export function wholeCheck(lab: Lab, service: Service): CheckSpec {
  const big = appOf(service).big ?? 0;
  const inOrder = !reorders(lab);
  return {
    id: 'service.integrity',
    subject: service.name,
    promise: `POSTs and answers of ${big} bytes arrive whole${inOrder ? `, and no packet of them is lost, except in one of ${ROUNDS} rounds` : ''}`,
    within: 0,
    every: 0,
    look: async (bed) => {
      const rounds: Large[] = [];
      const lossy = () => rounds.filter((r) => inOrder && r.lost > 0).length;
      do rounds.push(await exchangeLarge(bed, service, big));
      while (rounds.every(isWhole) && lossy() === 1 && rounds.length < ROUNDS);
      return {
        ok: rounds.every(isWhole) && lossy() < 2,
        seen: rounds
          .map((r) => [...r.parts.map((p) => p.words), ...(inOrder ? [lossWords(r)] : [])].join('; '))
          .join('; then '),
      };
    },
  };
}

/** Returns whether packets of a connection may overtake each other, and look like lost ones: a bond sends them in turn over its wires. */
function reorders({ nodes }: Lab): boolean {
  return nodes.some((n) => n.devices.some((d) => d.kind === 'bond' && d.mode === 0));
}

/** Large answers and POSTs of a round. */
interface Large {
  readonly parts: readonly Part[];
  /** Number of requests, and of those of which packets were lost. */
  readonly count: number;
  readonly lost: number;
}

export function isWhole({ parts }: Large): boolean {
  return parts.every((p) => p.ok);
}

function lossWords({ count, lost }: Large): string {
  return lost === 0 ? 'no packet lost' : `packets of ${lost} of ${count} requests lost`;
}

/** Asks for large answers and posts as much. */
export async function exchangeLarge(bed: Bed, service: Service, big: number): Promise<Large> {
  const count = Math.min(4 * service.reals.length, MOST_LARGE);
  const from = await bed.newestPacket();
  const got = await ask(bed, service, { count, path: '/big' });
  const posted = await ask(bed, service, { count, post: big });
  const suspects = [...got, ...posted].filter((r) => r.lost).map((r) => r.port);
  const packets = suspects.length === 0 ? [] : await bed.packetsSince(from + 1);
  const client = clientOf(bed.lab, service);
  const arrived = heard(service, client, packets);
  const trip = roundTrip(client, packets, arrived);
  return {
    parts: [
      sizeWords('answers', count, got.filter((r) => r.status === 200 && r.bytes === big).length),
      sizeWords('POSTs', count, posted.filter((r) => r.status === 200 && r.unsent === 0).length),
    ],
    count: 2 * count,
    lost: suspects.filter((port) => !overtaken(arrived, port, trip)).length,
  };
}

/** Returns the shortest time in microseconds between a client's first packet of a connection and the answer to it. */
function roundTrip(client: LabNode, packets: readonly Packet[], arrived: readonly Segment[]): number {
  const first = new Map([...arrived].reverse().map((p) => [p.dstPort, p.at]));
  const opening = packets.filter((p): p is Segment => connects(p) && macsOf(client).includes(p.srcMac));
  const times = opening.flatMap((p) => {
    const at = first.get(p.srcPort) ?? 0;
    return at < p.at ? [] : [at - p.at];
  });
  return Math.min(...times);
}

/**
 * Returns whether packets that arrived at a port of the client out of turn had only been overtaken, as those of two processors of
 * one machine are now and then. A lost one comes again after a round trip at the earliest: its sender must hear of it.
 */
export function overtaken(arrived: readonly Segment[], port: number, roundTrip: number): boolean {
  const own = arrived.filter((p): p is TcpPacket => p.kind === 'tcp' && p.dstPort === port);
  // Numbers of bytes begin anew after 2^32.
  const before = (p: TcpPacket, than: TcpPacket) => ((p.seq - than.seq) | 0) < 0;
  for (const [i, late] of own.entries()) {
    const passed = own.slice(0, i).find((p) => before(late, p));
    if (passed) return late.at - passed.at < roundTrip / 2;
  }
  return false;
}

export interface Part {
  readonly ok: boolean;
  readonly words: string;
}

function sizeWords(what: string, count: number, whole: number): Part {
  return { ok: whole === count, words: `${whole} of ${count} ${what} whole` };
}
