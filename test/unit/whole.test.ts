import { describe, expect, it } from 'vitest';
import { overtaken } from '../../src/checks/whole.ts';
import type { TcpPacket } from '../../src/net/packet.ts';

const PORT = 10079;
/** Time from the client's first packet to the response. */
const ROUND_TRIP = 270;

/** Builds response packets from [time in microseconds, sequence number] pairs. */
function answer(...packets: readonly (readonly [at: number, seq: number])[]): TcpPacket[] {
  return packets.map(([at, seq]) => ({ kind: 'tcp', dstPort: PORT, at, seq }) as TcpPacket);
}

describe('out-of-order packets', () => {
  it('count as reordered if the missing packet arrives immediately', () => {
    // From a real capture: the last packet of the response was sent from a different CPU.
    const arrived = answer([0, 47306], [1, 60158], [8, 48734], [12, 50162], [16, 51590], [46, 58730]);
    expect(overtaken(arrived, PORT, ROUND_TRIP)).toBe(true);
    expect(overtaken(answer([0, -1428 >>> 0], [1, 1428], [8, 0]), PORT, ROUND_TRIP)).toBe(true);
  });

  it('count as loss if the missing packet arrives more than a round trip later', () => {
    expect(overtaken(answer([0, 0], [1, 2856], [5, 4284], [310, 1428]), PORT, ROUND_TRIP)).toBe(false);
  });

  it('are ignored if they belong to another connection', () => {
    const other = answer([0, 1428], [1, 0]).map((p) => ({ ...p, dstPort: PORT + 1 }));
    expect(overtaken([...other, ...answer([2, 0], [3, 1428])], PORT, ROUND_TRIP)).toBe(false);
  });
});
