import { describe, expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { readLab } from '../../src/lab/read.ts';
import { macsOf, nodeOf, serviceOf } from '../../src/model/lookup.ts';
import type { Packet } from '../../src/net/packet.ts';
import { ReceiptTracker } from '../../src/scenario/receipts.ts';

const made = readLab('labs/applications/lab.yaml');
if (!made.ok) throw new Error('the lab is invalid');
const lab = made.value;
const logs = serviceOf(lab, 'logs');
const mac = (node: string) => macsOf(nodeOf(lab, node))[0] ?? '';

/** A captured syslog datagram. */
function line(at: number, from: string, to: string, words: string): Packet {
  const ends = { src: '10.20.0.48', srcPort: 4000 + at, dst: logs.vip, dstPort: logs.port };
  const payload = Buffer.from(`<134>1 - - lvslab 7 - - ${words}`);
  const frame = { segment: 'lan', srcMac: mac(from), dstMac: mac(to), payload, length: 60 };
  return { kind: 'udp', at: at * 1000, ...ends, ...frame } as unknown as Packet;
}

/** The frame with which a real server acknowledges a datagram. */
function receipt(at: number, from: string, words: string): Packet {
  const frame = { segment: 'lan', srcMac: mac(from), dstMac: '02:6c:76:73:6c:62' };
  return { kind: 'receipt', at: at * 1000, ...frame, payload: Buffer.from(`<134>1 - - lvslab 7 - - ${words}`) };
}

/** Polls the capture at `firstPollMs` and again at the end. */
function read(packets: readonly Packet[], halfway: number) {
  const wire = {
    newest: 0,
    since: (at: number) => packets.filter((p) => p.at >= at && p.at <= wire.newest),
  };
  const receipts = new ReceiptTracker({ lab, wire } as unknown as Pick<Testbed, 'lab' | 'wire'>, logs, 'client', 800);
  return [halfway, 10_000].map((until) => {
    wire.newest = until * 1000;
    return receipts.next().map((s) => [s.kind, s.n, s.ok ? (s.end - s.at) / 1000 : s.why]);
  });
}

describe('receipts for one-way datagrams', () => {
  it('reports each received datagram once', () =>
    expect(
      read(
        [
          ...[line(100, 'client', 'lb', 'new 1'), line(101, 'lb', 'rs1', 'new 1'), receipt(102, 'rs1', 'new 1')],
          ...[line(125, 'client', 'lb', 'stream 1'), receipt(126, 'rs2', 'stream 1')],
        ],
        110,
      ),
    ).toEqual([[['new', 1, 2]], [['stream', 1, 1]]]));
  it('reports an unacknowledged datagram as lost only after the timeout, even if it was forwarded', () =>
    expect(
      read(
        [line(100, 'client', 'lb', 'new 1'), line(101, 'lb', 'rs1', 'new 1'), line(800, 'client', 'lb', 'new 2')],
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
    const behind = line(100, 'client', 'lb', 'new 1');
    const packets = [line(400, 'client', 'lb', 'new 2'), receipt(401, 'rs1', 'new 2'), receipt(1300, 'rs1', 'new 3')];
    const early = { newest: 0, since: (at: number) => packets.filter((p) => p.at >= at && p.at <= early.newest) };
    const own = new ReceiptTracker({ lab, wire: early } as never, logs, 'client', 800);
    early.newest = 410_000;
    expect(own.next().map((s) => [s.n, s.ok])).toEqual([[2, true]]);
    packets.push(behind, receipt(101, 'rs2', 'new 1'), line(450, 'client', 'lb', 'new 3'));
    early.newest = 1_400_000;
    expect(own.next().map((s) => [s.n, s.ok])).toEqual([
      [1, true],
      [3, false],
    ]);
  });
  it('ignores datagrams that the probe did not send', () =>
    expect(read([line(100, 'client', 'lb', 'ask 1'), line(101, 'rs1', 'lb', 'new 1')], 500)).toEqual([[], []]));
});
