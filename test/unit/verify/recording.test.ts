import { expect, it } from 'vitest';
import { ObservationError } from '../../../src/core/errors/observation-error.ts';
import { PacketStore } from '../../../src/core/net/packet-store.ts';
import { EntryLog } from '../../../src/verify/recording/recording.ts';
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

it('refuses to list requests from a time whose samples it has freed', () => {
  const log = new EntryLog();
  for (const at of [10, 20, 30]) {
    const sample = { kind: 'new', n: at, at, end: at, lag: 0, ok: false } as const;
    log.append({ kind: 'sample', timeUs: at, service: 'web', node: 'c', sample });
  }
  log.releaseSamplesBefore(20);
  expect(log.get('sample')).toHaveLength(2);
  expect(log.getSamplesSince(20)).toHaveLength(2);
  expect(() => log.getSamplesSince(10)).toThrow(ObservationError);
});
