import { appOf } from '../apps/index.ts';
import type { Lab } from '../model/lab.ts';
import { clientOf, macsOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { Packet, TcpPacket } from '../net/packet.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { ask, connects, heard, type TransportPacket } from './traffic.ts';

/** Limit per direction and round. Enough for four requests to each real server of a small service. */
const MOST_LARGE = 16;
/** One round in this many may lose a packet, as can happen on an overloaded machine. */
const ROUNDS = 4;

/**
 * Checks that multi-packet requests and responses arrive intact and without loss. Small requests would miss
 * size-dependent or rare drops. A round sends about 170 packets over each path, which detects 1% loss in four runs out
 * of five.
 */
export function wholeCheck(lab: Lab, service: Service): CheckSpec {
  const big = appOf(service).big ?? 0;
  const inOrder = !reorders(lab);
  return {
    id: 'service.integrity',
    subject: service.name,
    promise: `${big}-byte POSTs and responses arrive intact${inOrder ? `, with packet loss in at most one of ${ROUNDS} rounds` : ''}`,
    within: 0,
    every: 0,
    look: async (bed) => {
      const rounds: LargeTransfer[] = [];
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

/** Returns whether the lab has a round-robin bond, whose reordering looks like packet loss. */
function reorders({ nodes }: Lab): boolean {
  return nodes.some((n) => n.devices.some((d) => d.kind === 'bond' && d.mode === 0));
}

/** The results of one round of large requests. */
interface LargeTransfer {
  readonly parts: readonly PartialObservation[];
  /** The total number of requests, and how many of them lost packets. */
  readonly count: number;
  readonly lost: number;
}

export function isWhole({ parts }: LargeTransfer): boolean {
  return parts.every((p) => p.ok);
}

function lossWords({ count, lost }: LargeTransfer): string {
  return lost === 0 ? 'no packet loss' : `packet loss in ${lost} of ${count} requests`;
}

/** Downloads and uploads large payloads. */
export async function exchangeLarge(bed: Testbed, service: Service, big: number): Promise<LargeTransfer> {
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
      sizeWords('responses', count, got.filter((r) => r.status === 200 && r.bytes === big).length),
      sizeWords('POSTs', count, posted.filter((r) => r.status === 200 && r.unsent === 0).length),
    ],
    count: 2 * count,
    lost: suspects.filter((port) => !overtaken(arrived, port, trip)).length,
  };
}

/** Returns the shortest time between a client's opening packet and the reply. */
function roundTrip(client: LabNode, packets: readonly Packet[], arrived: readonly TransportPacket[]): number {
  const first = new Map([...arrived].reverse().map((p) => [p.dstPort, p.at]));
  const opening = packets.filter((p): p is TransportPacket => connects(p) && macsOf(client).includes(p.srcMac));
  const times = opening.flatMap((p) => {
    const at = first.get(p.srcPort) ?? 0;
    return at < p.at ? [] : [at - p.at];
  });
  return Math.min(...times);
}

/**
 * Returns whether out-of-order packets were merely reordered, as happens between CPUs, rather than lost. A
 * retransmission takes at least one round trip.
 */
export function overtaken(arrived: readonly TransportPacket[], port: number, roundTrip: number): boolean {
  const own = arrived.filter((p): p is TcpPacket => p.kind === 'tcp' && p.dstPort === port);
  // Sequence numbers wrap at 2^32.
  const before = (p: TcpPacket, than: TcpPacket) => ((p.seq - than.seq) | 0) < 0;
  for (const [i, late] of own.entries()) {
    const passed = own.slice(0, i).find((p) => before(late, p));
    if (passed) return late.at - passed.at < roundTrip / 2;
  }
  return false;
}

export interface PartialObservation {
  readonly ok: boolean;
  readonly words: string;
}

function sizeWords(what: string, count: number, whole: number): PartialObservation {
  return { ok: whole === count, words: `${whole} of ${count} ${what} intact` };
}
