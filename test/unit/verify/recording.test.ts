import { expect, it } from 'vitest';
import { PacketStore } from '../../../src/core/net/packet-store.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { arpPacket, buildRecording, tcpPacket } from '../../support/recording.ts';

const PACKETS = [arpPacket(1000), tcpPacket(2000), tcpPacket(55_000), arpPacket(61_000)];
const toSeconds = (packets: readonly { timeUs: number }[]) => packets.map(({ timeUs }) => timeUs / 1e6);

it('shows a phase the control packets of its step, but only its own and the latest other packets', () => {
  const recording = buildRecording(oneServerLab(''), { packets: PACKETS, entries: [{ kind: 'phase', timeUs: 60e6 }] });
  expect(toSeconds(recording.packets())).toEqual([55, 61]);
  expect(toSeconds(recording.packets({}, 'control'))).toEqual([1, 61]);
});

it('frees the room of earlier packets, while it keeps their control packets', () => {
  const store = new PacketStore();
  for (const packet of PACKETS) store.add(packet);
  store.discardBefore(50e6, 0);
  expect(store.size).toBe(2);
  expect(toSeconds(store.packetsSince(0, Infinity, 'control'))).toEqual([1, 61]);
});
