import { describe, expect, it } from 'vitest';
import type { TcpPacket } from '../../../src/core/net/packet.ts';
import { wasOnlyReordered } from '../../../src/verify/checks/large-transfer.ts';

const PORT = 10079;
/** Time from the client's first packet to the response. */
const ROUND_TRIP_US = 270;

/** Builds response packets from [time in microseconds, sequence number] pairs. */
function responsePackets(...packets: readonly (readonly [timeUs: number, seq: number])[]): TcpPacket[] {
  return packets.map(([timeUs, seq]) => ({ kind: 'tcp', dstPort: PORT, timeUs, seq }) as TcpPacket);
}

describe('out-of-order packets', () => {
  it('count as reordered if the missing packet arrives immediately', () => {
    // From a real capture: the last packet of the response was sent from a different CPU.
    const arrived = responsePackets([0, 47306], [1, 60158], [8, 48734], [12, 50162], [16, 51590], [46, 58730]);
    expect(wasOnlyReordered(arrived, PORT, ROUND_TRIP_US)).toBe(true);
    expect(wasOnlyReordered(responsePackets([0, -1428 >>> 0], [1, 1428], [8, 0]), PORT, ROUND_TRIP_US)).toBe(true);
  });

  it('count as loss if the missing packet arrives more than a round trip later', () => {
    expect(wasOnlyReordered(responsePackets([0, 0], [1, 2856], [5, 4284], [310, 1428]), PORT, ROUND_TRIP_US)).toBe(
      false,
    );
  });

  it('are ignored if they belong to another connection', () => {
    const other = responsePackets([0, 1428], [1, 0]).map((p) => ({ ...p, dstPort: PORT + 1 }));
    expect(wasOnlyReordered([...other, ...responsePackets([2, 0], [3, 1428])], PORT, ROUND_TRIP_US)).toBe(false);
  });
});
