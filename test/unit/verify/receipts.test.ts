import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { getNode, getNodeMacs, getService } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { ReceiptTracker } from '../../../src/verify/scenario/receipts.ts';

const parsed = readLab('labs/applications/lab.yaml');
if (!parsed.ok) throw new Error('the lab is invalid');
const lab = parsed.value;
const logs = getService(lab, 'logs');
const mac = (node: string) => getNodeMacs(getNode(lab, node))[0] ?? '';

/** A captured syslog datagram. */
function syslogPacket(timeMs: number, from: string, to: string, message: string): Packet {
  const endpoints = { src: '10.20.0.48', srcPort: 4000 + timeMs, dst: logs.vip, dstPort: logs.port };
  const payload = Buffer.from(`<134>1 - - lvslab 7 - - ${message}`);
  const frame = { segment: 'lan', srcMac: mac(from), dstMac: mac(to), payload, length: 60 };
  return { kind: 'udp', timeUs: timeMs * 1000, ...endpoints, ...frame } as unknown as Packet;
}

/** The frame with which a real server acknowledges a datagram. */
function receipt(timeMs: number, from: string, message: string): Packet {
  const frame = { segment: 'lan', srcMac: mac(from), dstMac: '02:6c:76:73:6c:62' };
  return {
    kind: 'receipt',
    timeUs: timeMs * 1000,
    ...frame,
    payload: Buffer.from(`<134>1 - - lvslab 7 - - ${message}`),
  };
}

/** Polls the capture at `firstPollMs` and again at the end. */
function pollTwice(packets: readonly Packet[], firstPollMs: number) {
  const capture = {
    latestTimeUs: 0,
    packetsSince: (sinceUs: number) => packets.filter((p) => p.timeUs >= sinceUs && p.timeUs <= capture.latestTimeUs),
  };
  const receipts = new ReceiptTracker(
    { lab, capture } as unknown as Pick<Testbed, 'lab' | 'capture'>,
    logs,
    'client',
    800,
  );
  return [firstPollMs, 10_000].map((untilMs) => {
    capture.latestTimeUs = untilMs * 1000;
    return receipts.poll().map((s) => [s.kind, s.n, s.ok ? (s.end - s.at) / 1000 : s.why]);
  });
}

describe('receipts for one-way datagrams', () => {
  it('reports each received datagram once', () =>
    expect(
      pollTwice(
        [
          syslogPacket(100, 'client', 'lb', 'new 1'),
          syslogPacket(101, 'lb', 'rs1', 'new 1'),
          receipt(102, 'rs1', 'new 1'),
          syslogPacket(125, 'client', 'lb', 'stream 1'),
          receipt(126, 'rs2', 'stream 1'),
        ],
        110,
      ),
    ).toEqual([[['new', 1, 2]], [['stream', 1, 1]]]));
  it('reports an unacknowledged datagram as lost only after the timeout, even if it was forwarded', () =>
    expect(
      pollTwice(
        [
          syslogPacket(100, 'client', 'lb', 'new 1'),
          syslogPacket(101, 'lb', 'rs1', 'new 1'),
          syslogPacket(800, 'client', 'lb', 'new 2'),
        ],
        850,
      ),
    ).toEqual([
      [],
      [
        ['new', 1, 'timeout'],
        ['new', 2, 'timeout'],
      ],
    ]));
  it('counts a datagram that is captured late, but not a receipt after the timeout', () => {
    const capturedLate = syslogPacket(100, 'client', 'lb', 'new 1');
    const packets = [
      syslogPacket(400, 'client', 'lb', 'new 2'),
      receipt(401, 'rs1', 'new 2'),
      receipt(1300, 'rs1', 'new 3'),
    ];
    const capture = {
      latestTimeUs: 0,
      packetsSince: (sinceUs: number) => packets.filter((p) => p.timeUs >= sinceUs && p.timeUs <= capture.latestTimeUs),
    };
    const receipts = new ReceiptTracker({ lab, capture } as never, logs, 'client', 800);
    capture.latestTimeUs = 410_000;
    expect(receipts.poll().map((s) => [s.n, s.ok])).toEqual([[2, true]]);
    packets.push(capturedLate, receipt(101, 'rs2', 'new 1'), syslogPacket(450, 'client', 'lb', 'new 3'));
    capture.latestTimeUs = 1_400_000;
    expect(receipts.poll().map((s) => [s.n, s.ok])).toEqual([
      [1, true],
      [3, false],
    ]);
  });
  it('ignores datagrams that the probe did not send', () =>
    expect(
      pollTwice([syslogPacket(100, 'client', 'lb', 'ask 1'), syslogPacket(101, 'rs1', 'lb', 'new 1')], 500),
    ).toEqual([[], []]));
});
