import { describe, expect, it } from 'vitest';
import { getService } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { ReceiptTracker } from '../../../src/verify/collect/probes.ts';
import type { ProbeSample } from '../../../src/verify/recording/entries.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { buildRecording, udpPacket } from '../../support/recording.ts';

const lab = oneServerLab('');
const sent: ProbeSample = { kind: 'new', n: 1, at: 1e6, end: 1e6, lag: 0, ok: false, why: 'unconfirmed' };

function buildReceipt(timeMs: number, text = 'new 1000000', kind = 'receipt'): Packet {
  return { ...udpPacket(timeMs, { payload: Buffer.from(`<134>1 - - lvslab 7 - - ${text}`) }), kind } as Packet;
}

describe('receipts for one-way datagrams', () => {
  const series = { service: getService(lab, 'web'), client: 'c' };
  function track(...samples: ProbeSample[]) {
    const tracker = new ReceiptTracker();
    for (const sample of samples) tracker.add(series, sample);
    return tracker;
  }

  it('reports each received datagram once', () => {
    const tracker = track(sent, { ...sent, n: 2, at: 2e6 });
    expect(tracker.resolve(buildRecording(lab, { nowMs: 1799 }))).toEqual([]);
    const recording = buildRecording(lab, { packets: [buildReceipt(1800)] });
    expect(tracker.resolve(recording)).toMatchObject([[series, { n: 1, ok: true, end: 1.8e6 }]]);
    expect(tracker.resolve(recording)).toEqual([]);
    expect([2e6, 2e6 + 1].map((timeUs) => tracker.hasPendingBefore(timeUs))).toEqual([false, true]);
  });
  it.each([
    ['a late receipt', buildReceipt(1801)],
    ['the receipt of another datagram', buildReceipt(1001, 'stream 1000000')],
    ['forwarding', buildReceipt(1001, 'new 1000000', 'udp')],
  ])('reports a loss despite %s', (_, packet) =>
    expect(track(sent).resolve(buildRecording(lab, { packets: [packet], nowMs: 2000 }))).toEqual([
      [series, { ...sent, end: 1.8e6, why: 'timeout' }],
    ]),
  );
});
