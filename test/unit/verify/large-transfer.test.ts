import { describe, expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { Packet, TcpPacket } from '../../../src/core/net/packet.ts';
import { findLossyTransfers, findTransfers } from '../../../src/verify/analysis/transfers.ts';
import { planIsolatedModeChecks } from '../../../src/verify/checks/forwarding/mode.ts';
import { planLargeTransferCheck, planPathMtuCheck } from '../../../src/verify/checks/forwarding/mtu.ts';
import { createHealthyState } from '../../../src/verify/prediction/state.ts';
import { evaluateFirstCheck, withNode } from '../../support/check-cases.ts';
import { tcpPacket } from '../../support/recording.ts';
import { buildPool, buildServedBatch, describeStageResult, getHopMacs } from '../../support/scheduling.ts';

const { lab, service } = buildPool('scheduler: rr', 'a: 1', 'tun');
const payloadBytes = 60_000;
const payload = Buffer.from('x');
const sent = (timeMs: number, fields: Partial<TcpPacket>) =>
  tcpPacket(timeMs, { ...getHopMacs(lab, 'client', 'lb'), syn: false, ...fields });
const REPLY = { ...getHopMacs(lab, 'a', 'client'), src: service.vip, dst: '10.0.0.9', srcPort: 80, dstPort: 40_000 };
const received = (timeMs: number, fields: Partial<TcpPacket>) => sent(timeMs, { ...REPLY, ...fields });
/** The round trip takes 2 ms, and the sequence numbers wrap right afterwards. */
const HANDSHAKE = [sent(1, { syn: true, seq: 2 ** 32 - 1 }), received(3, { syn: true, seq: 2 ** 32 - 1 })];
const COMPLETE = [...HANDSHAKE, received(50, { ackSeq: payloadBytes })];
const downloads = buildServedBatch('a', { bytes: payloadBytes, port: 1 });
const upload = buildServedBatch('a');
const round = { payloadBytes, downloads: [downloads], uploads: [upload] };
const planIntegrity = (variant = lab, tested = service) =>
  planLargeTransferCheck(variant, tested, ['client'], createHealthyState(variant));
const planStages = () => [
  ...planIsolatedModeChecks(lab, service),
  planPathMtuCheck(lab, service, payloadBytes),
  planIntegrity(),
];

describe.each([
  ['upload', sent, received],
  ['download', received, sent],
])('packet loss: %s', (_direction, data, ack) => {
  const gap = ack(10, { ackSeq: 100, sack: 'gap' });
  const late = data(11, { seq: 100, payload });
  const twoGaps = [gap, late, ack(11, { ackSeq: 101, sack: 'gap' }), data(12, { seq: 101, payload })];
  const duplicate = (start: number, end: number) => ack(13, { sack: 'duplicate', sackBlock: { start, end } });
  it.each([
    ['one D-SACK covers both retransmissions', 0, [...twoGaps, duplicate(100, 102)]],
    ['a D-SACK covers only the first retransmission', 1, [...twoGaps, duplicate(0, 101)]],
    ['a D-SACK covers only the second retransmission', 1, [...twoGaps, duplicate(101, 200)]],
    ['a reported gap is filled', 1, [gap, late]],
    ['the gap closes faster than a retransmission', 0, [gap, data(10.9, { seq: 100, payload })]],
    ['the retransmission was spurious', 0, [gap, late, ack(12, { sack: 'duplicate' })]],
    ['the late segment was sent first', 0, [gap, { ...late, ipId: 65_535 }]],
    ['the late segment was sent last', 1, [gap, { ...late, ipId: 1 }]],
    ['the gap is elsewhere', 0, [{ ...gap, ackSeq: 99 }, late]],
    ['the late packet has no data', 0, [gap, data(11, { seq: 100 })]],
    ['two duplicate ACKs', 0, [...Array(3).fill(ack(10, { ackSeq: 100 })), late]],
    ['three duplicate ACKs', 1, [...Array(4).fill(ack(10, { ackSeq: 100 })), late]],
    ['three segments of the other direction', 0, [...Array(4).fill(ack(10, { ackSeq: 100, payload })), late]],
    ['another connection', 0, [gap, { ...late, srcPort: 2, dstPort: 2 }]],
    ['the port is reused', 0, [gap, sent(10.5, { syn: true }), late]],
  ])('%s', (_name, count, packets) => {
    const transfers = findTransfers(lab, upload, [...HANDSHAKE, data(10, { seq: 200, payload, ipId: 0 }), ...packets]);
    expect(findLossyTransfers(transfers)).toHaveLength(count);
  });

  const toSctp = (p: TcpPacket, tsn?: number): Packet => ({ ...p, kind: 'sctp', chunk: 'data', ...(tsn && { tsn }) });
  it.each([
    ['is sent twice', 1, toSctp(data(12, {}), 2 ** 32 - 1)],
    ['follows a later one', 1, toSctp(data(12, {}), 2 ** 32 - 2)],
    ['is reordered', 0, toSctp(data(10.9, {}), 2 ** 32 - 2)],
    ['is in order', 0, toSctp(data(12, {}), 1)],
    ['is captured on another segment', 0, toSctp(data(12, { segment: 'other' }), 2 ** 32 - 1)],
  ])('an SCTP chunk %s', (_name, count, packet) => {
    const packets = [...HANDSHAKE.map((p) => toSctp(p)), toSctp(data(10, {}), 2 ** 32 - 1), packet];
    const transfers = findTransfers({ ...lab, services: [{ ...service, protocol: 'sctp' }] }, upload, packets);
    expect(findLossyTransfers(transfers)).toHaveLength(count);
  });
});

describe('service.integrity', () => {
  const evaluate = (rounds: readonly unknown[], packets: readonly Packet[]) =>
    describeStageResult(lab, planStages(), 'service.integrity', rounds, packets);

  it('needs complete responses and acknowledged uploads', () => {
    expect(evaluate([round], COMPLETE)).toBe('passed: 1 of 1 responses intact; 1 of 1 POSTs intact; no packet loss');
    expect(evaluate([round], [...HANDSHAKE, received(50, { ackSeq: payloadBytes - 1 })])).toMatch(
      /^failed.*0 of 1 POSTs/,
    );
    expect(evaluate([round], COMPLETE.slice(1))).toMatch(/^failed.*0 of 1 POSTs/);
    expect(evaluate([{ ...round, uploads: [buildServedBatch('-')] }], COMPLETE)).toMatch(/^failed.*0 of 1 POSTs/);
    expect(evaluate([{ ...round, downloads: [buildServedBatch('a')] }], COMPLETE)).toMatch(/^failed: 0 of 1 responses/);
    expect(evaluate([round], [])).toMatch(/^inconclusive.*no packets were captured/);
  });

  it('ignores an earlier upload from the same port', () =>
    expect(evaluate([{ ...round, uploads: [{ ...upload, startUs: 1001 }] }], COMPLETE)).toMatch(
      /^failed.*0 of 1 POSTs/,
    ));

  it.each([
    [0, 'passed'],
    [1, 'failed'],
  ])('an SCTP upload with %i unacknowledged chunks has %s', (unsent, verdict) => {
    const sctp = { ...service, protocol: 'sctp' as const };
    const stage = planIntegrity(lab, sctp);
    const values = [{ ...round, uploads: [buildServedBatch('a', { unsent })] }];
    expect(evaluateFirstCheck({ ...lab, services: [sctp] }, stage, values, COMPLETE.slice(1)).verdict).toBe(verdict);
  });

  it('does not count a response with an error status', () => {
    const failed = buildServedBatch('a', { bytes: payloadBytes, ok: false, status: 500 });
    expect(evaluate([{ ...round, downloads: [failed] }], COMPLETE)).toMatch(/^failed: 0 of 1 responses/);
  });

  it.each([
    [{ kind: 'bond', mode: 0 }, 'tcp', false],
    [{ kind: 'bond', mode: 1 }, 'tcp', true],
    [{ kind: 'vlan' }, 'tcp', true],
    [{ kind: 'vlan' }, 'sctp', true],
  ] as const)('with the device %j and %s, looks for loss: %s', (device, protocol, expected) => {
    const variant = withNode(lab, 'b', { devices: [device as never] });
    const stage = planIntegrity(variant, { ...service, protocol });
    const { actual, final } = evaluateFirstCheck(lab, stage, [round], COMPLETE);
    expect([actual, stage.checks?.[0]?.expected].map((text) => text?.includes('packet loss'))).toEqual([
      expected,
      expected,
    ]);
    expect(final).toBe(true);
  });

  it.each([
    ['a', 1400, 'passed', undefined],
    ['a', 1399, 'passed', ['full-size packets from web to its clients: it has no large response']],
    ['a-', 1400, 'failed', undefined],
  ])('with custom servers and responses from %s of %i bytes has %s', (servers, bytes, verdict, untested) => {
    const stage = planIntegrity(lab, { ...service, hasCustomServers: true });
    const variant = { ...lab, services: [{ ...service, hasCustomServers: true as const }] };
    const padded = { payloadBytes: 3000, downloads: [], uploads: [buildServedBatch(servers, { bytes })] };
    const result = evaluateFirstCheck(variant, stage, [padded], COMPLETE);
    expect([result.verdict, result.untested]).toEqual([verdict, untested]);
  });

  it('allows loss in one of four rounds', () => {
    const clean = { ...round, uploads: [buildServedBatch('a', { port: 2 })] };
    const loss = [
      sent(10, { seq: 200, payload }),
      received(11, { ackSeq: 100, sack: 'gap' }),
      sent(12, { seq: 100, payload }),
    ];
    const packets = [...COMPLETE, ...loss, ...COMPLETE.map((p) => ({ ...p, srcPort: 2, dstPort: 2 }))];
    expect(evaluate([round, clean, clean], packets)).toMatch(/^inconclusive/);
    expect(evaluate([round, clean, clean, clean], packets)).toMatch(/^passed/);
    expect(evaluate([round, round], packets)).toMatch(/^failed.*packet loss in 1 of 2 requests; then /);
  });
});

const tooBig = (from: string, to: string, dst: string, mtu: number): Packet => ({
  ...sent(20, getHopMacs(lab, from, to)),
  kind: 'icmp',
  family: 4,
  type: 3,
  code: 4,
  src: '10.0.0.7',
  dst,
  mtu,
});
const tunnelled = (length: number) =>
  sent(30, {
    ...getHopMacs(lab, 'lb', 'a'),
    length: length - 20,
    outer: { kind: 'ipip', src: '10.0.0.1', dst: '10.0.0.2', ttl: 64, length },
  });
const response = (length: number) => received(30, { length, payload });

it.each([
  ['tun.mtu', /^passed.*its packets already fit/, [tunnelled(1500)]],
  ['tun.mtu', /^passed.*was 1401 bytes/, [tunnelled(1401)]],
  ['tun.mtu', /^failed.*was 1400 bytes/, [tunnelled(1400)]],
  ['tun.mtu', /^passed.*was 1400 bytes/, [tunnelled(1400), tooBig('c', 'lb', '10.0.0.1', 1400)]],
  ['tun.mtu', /^failed.*no path MTU reported to the client;/, [tunnelled(1500), sent(9, { length: 1481 })]],
  [
    'tun.mtu',
    /^passed.*reported: 1480 bytes by 10.0.0.7/,
    [tunnelled(1500), sent(9, { length: 1500 }), tooBig('lb', 'client', '10.0.0.9', 1480)],
  ],
  ['tun.mtu', /^failed.*no packet was encapsulated/, []],
  ['path.mtu', /^passed.*1500 bytes \(path MTU 1500\); no ICMP/, [response(1500)]],
  ['path.mtu', /^failed.*1400 bytes \(path MTU 1500\)/, [response(1400)]],
  ['path.mtu', /^failed.*too large: 1501 bytes on lan ×1/, [response(1500), tunnelled(1501)]],
  ['path.mtu', /^failed.*did not reach a/, [response(1300), tooBig('c', 'lb', service.vip, 1300)]],
  [
    'path.mtu',
    /^passed.*reached a/,
    [response(1300), tooBig('c', 'lb', service.vip, 1300), tooBig('lb', 'a', service.vip, 1300)],
  ],
])('%s is %s', (id, expected, packets) =>
  expect(describeStageResult(lab, planStages(), id, [round], [...COMPLETE, ...packets])).toMatch(expected),
);

it.each([
  ['client', /^failed.*path MTU 1300/],
  ['b', /^passed.*path MTU 1500/],
])('path.mtu counts the MTU of %s only if responses pass through it', (name, expected) => {
  const variant = withNode(lab, name, { interfaces: getNode(lab, name).interfaces.map((i) => ({ ...i, mtu: 1300 })) });
  const stages = [planPathMtuCheck(variant, service, payloadBytes)];
  expect(describeStageResult(variant, stages, 'path.mtu', [round], [...COMPLETE, response(1500)])).toMatch(expected);
});

it.each([
  ['aa', 0, 'passed: lb: 0 connections found no free port, 2 of 2 succeeded'],
  ['aa', 1, 'failed: lb: 1 connections found no free port, 2 of 2 succeeded'],
  ['a-', 0, 'failed: lb: 0 connections found no free port, 1 of 2 succeeded'],
])('fnat.ports with responses from %s and %i drops', (servers, dropped, expected) => {
  const realServers = service.realServers.map((r) => ({ ...r, mode: 'fnat' as const }));
  const planned = planIsolatedModeChecks(lab, { ...service, mode: 'fnat', realServers });
  expect(describeStageResult(lab, planned, 'fnat.ports', [{ batch: buildServedBatch(servers), dropped }])).toBe(
    expected,
  );
});
