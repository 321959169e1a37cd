import { describe, expect, it } from 'vitest';
import { getNode, getNodeMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import type { IcmpPacket, Packet, TcpPacket } from '../../../src/core/net/packet.ts';
import type { ServiceTable } from '../../../src/programs/drivers/table-entry.ts';
import type { RequestBatch, RequestResult } from '../../../src/verify/analysis/requests.ts';
import { toRequestResult } from '../../../src/verify/analysis/requests.ts';
import { readBatchPackets } from '../../../src/verify/analysis/traffic.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import { createHealthyState } from '../../../src/verify/prediction/state.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { planSteadyState } from '../../../src/verify/steps/steady-state.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getFault } from '../../support/phases.ts';
import { actionEntry, buildRecording, tableEntry, tcpPacket } from '../../support/recording.ts';
import { buildRequestLine } from '../../support/scheduling.ts';

const [CLIENT, VIP, OTHER] = ['10.0.0.9', '10.0.0.100', '10.0.0.77'];
const createLab = (keys = 'mode: dr', weight = 1) =>
  labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: ${CLIENT} }
  lb: { kind: director, lan: 10.0.0.11 }
  rs1: { kind: realserver, lan: 10.0.0.1 }
  rs2: { kind: realserver, lan: 10.0.0.2 }
  c2: { kind: client, lan: 10.0.0.8 }
services:
  web: { vip: ${VIP}, port: 80, reals: { rs1: 1, rs2: ${weight} }, ${keys} }
`);
const LAB = createLab();
const mac = (node: string) => getNodeMacs(getNode(LAB, node))[0] ?? '';
const hop = (from: string, to: string) => ({ srcMac: mac(from), dstMac: mac(to) });
type Fields = Partial<TcpPacket>;

/** Connection `n` goes to real server `n`. */
const syn = (n: number, fields: Fields = {}) =>
  tcpPacket(100 + n, { ...hop('c', 'lb'), srcPort: n, seq: n * 1e6, ...fields });
const forwarded = (n: number, fields: Fields = {}) => syn(n, { ...hop('lb', `rs${n}`), ...fields });
const reply = (n: number, fields: Fields = {}) =>
  syn(n, { ...hop(`rs${n}`, 'c'), src: VIP, srcPort: 80, dst: CLIENT, dstPort: n, ack: true, seq: n * 1e8, ...fields });
const connection = (n: number) => [syn(n), forwarded(n), reply(n)];
const INTACT = [...connection(1), ...connection(2)];

const request = (n: number, fields: Partial<RequestResult> = {}): RequestResult => ({
  ...toRequestResult(buildRequestLine({ port: n, status: fields.status ?? 200 })),
  server: `rs${n}`,
  ...fields,
});
const TIMEOUT = request(2, { status: 0, server: '', ms: 1999, command: 'curl', error: 'curl: (28) timed out' });
const batch = (requests = [request(1), request(2)], fields: Partial<RequestBatch> = {}): RequestBatch => ({
  service: 'web',
  description: 'directly',
  client: 'c',
  count: requests.length,
  timeoutMs: 2000,
  startUs: 100_000,
  endUs: 900_000,
  directors: ['lb'],
  requests,
  ...fields,
});

const getChecks = (lab = LAB) => planStep(lab, requireDefined(lab.scenario[0], 'step')).stages.flatMap((s) => s.checks);

function evaluate(
  id: string,
  packets: readonly Packet[],
  { lab = LAB, sent = batch(), resent = [] as RequestBatch[] } = {},
) {
  const entries = [
    actionEntry('send requests', [sent], 50),
    actionEntry('send requests from c2', { ...sent, client: 'c2' }),
    actionEntry('send requests to missed servers', []),
    actionEntry('send more requests', resent),
  ];
  const check = requireDefined(
    getChecks(lab).find((c) => c.id === id),
    id,
  );
  return evaluateCheck(check, buildRecording(lab, { entries, packets, nowMs: 2000 }));
}

const failed = (actual: string) => ({ verdict: 'failed', actual: expect.stringContaining(actual) });

it.each([
  ['service.responds', '2 of 2 requests succeeded (rs1 ×1, rs2 ×1)', undefined],
  ['service.clients', 'c2: 2 of 2 requests succeeded (rs1 ×1, rs2 ×1)', undefined],
  ['service.servers', 'directly: 2 of 2 requests succeeded (rs1 ×1, rs2 ×1)', undefined],
  ['dr.source', `${CLIENT} to ${VIP} from lb ×2; client: ${CLIENT}`, '2,5'],
  ['dr.bypass', `${VIP} to ${CLIENT} via c ×2`, '3,6'],
  ['dr.reply', `${VIP}:80 from rs1 ×1, ${VIP}:80 from rs2 ×1`, '3,6'],
  ['traffic.errors', 'none in 6 packets', '1..6'],
  ['traffic.retransmissions', 'none in 6 packets', '1..6'],
])('%s passes for intact traffic and cites only the frames that it judged', (id, actual, frames) => {
  const result = evaluate(id, [...INTACT, syn(1, { timeUs: 900_001 })]);
  expect(result).toMatchObject({ verdict: 'passed', actual });
  expect(result.evidence).toEqual(frames && [`lan.pcap (frame.number in {${frames}})`]);
  expect(evaluate(id, [], { sent: batch([]) }).verdict).not.toBe('passed');
});

it('blocks isolated checks if the service does not respond, and all traffic if health checks fail', () => {
  const checks = getChecks(createLab('mode: dr, health: { tcp: 1s, interval: 1s }'));
  const requires = (id: string) => checks.find((c) => c.id === id)?.requires?.map((r) => r.id);
  expect(['nodes.config', 'dr.source', 'service.integrity'].map(requires)).toEqual([
    [],
    ['health.result'],
    ['health.result', 'service.responds'],
  ]);
});

it.each([
  ['mode: dr', 0],
  ['mode: dr, protocol: udp, app: syslog', 1],
  ['mode: nat, masquerade: true', 1],
])('describes the traffic that { %s } must show if rs2 has weight %i', (keys, weight) =>
  expect(
    getChecks(createLab(keys, weight))
      .filter((c) => !/^(nodes|table|traffic)/.test(c.id))
      .map((c) => `${c.id}: ${c.expected}`),
  ).toMatchSnapshot(),
);

describe('failed requests', () => {
  const respond = (...requests: RequestResult[]) => evaluate('service.responds', [], { sent: batch(requests) });
  it('have a command and the timing of their timeouts', () =>
    expect(respond(request(1), TIMEOUT, TIMEOUT)).toEqual({
      verdict: 'failed',
      actual: '1 of 3 requests succeeded (rs1 ×1), no response ×2; curl: (28) timed out',
      value: '1 of 3 requests',
      reproduce: 'curl',
      timing: { startUs: 100_000, endUs: 900_000, nodes: ['c', 'lb', 'rs1', 'rs2'], delayMs: 4000 },
    }));
  it.each([{ ms: 1998 }, { status: 500 }])('have no timing if one did not time out: %o', (fields) =>
    expect(respond(TIMEOUT, { ...TIMEOUT, ...fields }).timing).toBeUndefined(),
  );
  it.each([
    [{ status: 503 }, 'status 503 from rs1'],
    [{ server: '' }, 'status 200 from an unknown server'],
    [{ status: 0, bytes: 1 }, 'incomplete response'],
  ])('include %o', (fields, text) =>
    expect(respond(request(1, fields))).toMatchObject(failed(`0 of 1 requests succeeded, ${text} ×1`)),
  );
  it.each(['service.responds', 'service.servers', 'service.clients'])('fail %s, as does a short batch', (id) => {
    for (const sent of [batch([request(1), TIMEOUT]), batch(undefined, { count: 3 })])
      expect(evaluate(id, INTACT, { sent }).verdict).toBe('failed');
  });
  it('fail even if no director is active', () => {
    const sent = batch([TIMEOUT], { directors: [] });
    expect(['service.responds', 'dr.source'].map((id) => evaluate(id, INTACT, { sent }).verdict)).toEqual([
      'failed',
      'inconclusive',
    ]);
  });
});

describe('forwarding', () => {
  const outer = { kind: 'ipip', src: '10.0.0.11', dst: '10.0.0.2', ttl: 64, length: 80 } as const;
  const stray = reply(2, { syn: false, seq: 2e8 + 1, dst: OTHER });
  it.each([
    ['service.servers', '; no request reached rs2', []],
    ['dr.source', ', no request reached rs2', []],
    ['dr.source', `${OTHER} to ${VIP}`, [forwarded(2, { src: OTHER })]],
    ['dr.source', 'to 10.0.0.2 from lb', [forwarded(2, { dst: '10.0.0.2' })]],
    ['dr.source', 'from c ×1', [forwarded(2, hop('c', 'rs2'))]],
    ['dr.source', 'inside ipip 10.0.0.11 to 10.0.0.2', [forwarded(2, { outer })]],
    ['dr.bypass', ', rs2 received requests but did not reply', [forwarded(2)]],
    ['dr.bypass', 'via lb ×1', [forwarded(2), reply(2, hop('rs2', 'lb'))]],
    ['dr.bypass', `to ${OTHER} via c ×1`, [...connection(2), stray]],
    ['dr.reply', `to ${OTHER} from rs2 ×1`, [...connection(2), stray]],
    ['dr.reply', 'from lb ×1', [forwarded(2), reply(2, hop('lb', 'c'))]],
    ['dr.reply', '10.0.0.2:80 from rs2', [forwarded(2), reply(2, { src: '10.0.0.2' })]],
  ])('%s fails with "%s"', (id, actual, packets) =>
    expect(evaluate(id, [...connection(1), ...packets])).toMatchObject(failed(actual)),
  );
  it('fails if a server reports another source than the capture shows', () =>
    expect(
      evaluate('dr.source', INTACT, { sent: batch([request(1, { peerEndpoint: '[fd00::1]:12' })]) }),
    ).toMatchObject(failed('real servers reported the source fd00::1 ×1')));
  it('requires that a server with weight 0 gets no connections', () => {
    const lab = createLab('mode: dr', 0);
    expect(evaluate('service.servers', INTACT, { lab })).toMatchObject(failed('rs2 received connections'));
    expect(evaluate('service.servers', connection(1), { lab }).verdict).toBe('passed');
  });
  it('lets a stall explain missing packets, but not wrong ones', () => {
    const timing = (packets: Packet[]) => evaluate('dr.bypass', packets, { sent: batch([TIMEOUT]) }).timing?.delayMs;
    expect([timing([forwarded(2)]), timing([...INTACT, stray])]).toEqual([2000, undefined]);
  });
});

describe('a packet that matches no connection of the batch', () => {
  const isRetained = (fields: Fields, earlier: Packet[] = []) => {
    const packets = [...earlier, ...connection(1), reply(1, { syn: false, dst: OTHER, ...fields })];
    return readBatchPackets(buildRecording(LAB, { packets }), batch()).length === 4;
  };
  it.each([
    [{ seq: 1e8 + 65_535, dstPort: 9 }, true],
    [{ seq: 5, syn: true }, true],
    [{ seq: 0, rst: true }, true],
    [{ seq: 1e8 + 65_536 }, false],
    [{ seq: 1e8 - 1 }, false],
    [{ seq: 5, syn: true, dstPort: 9 }, false],
  ])('is retained only if it continues a handshake: %o', (fields, expected) =>
    expect(isRetained(fields)).toBe(expected),
  );
  it('is dropped if its connection was captured earlier', () =>
    expect(isRetained({ syn: true }, [syn(1, { src: OTHER, timeUs: 99_999 })])).toBe(false));
});

describe('traffic.errors', () => {
  const icmp = (type: number, code: number, timeUs = 200_000, family = 4) =>
    ({ ...reply(1), kind: 'icmp', family, type, code, timeUs }) as IcmpPacket;
  const reset = reply(2, { syn: false, rst: true });
  const serverFin = reply(2, { syn: false, fin: true });
  const clientFin = syn(2, { syn: false, fin: true });
  it.each([
    ['a reset', `reset from rs2: ${VIP}:80 to ${CLIENT}:2 ×1`, [reset]],
    ['a reset of a half-closed connection', 'reset', [serverFin, serverFin, reset]],
    ['a reset of a reopened connection', 'reset', [serverFin, clientFin, syn(2), reset]],
    ['a redirect', `ICMP redirect from rs1 (${VIP}) to ${CLIENT} ×1`, [icmp(5, 1)]],
    ['a redirect for an earlier request', 'redirect', [icmp(5, 1, 50_000)]],
    ['no route for an earlier request', 'unreachable', [icmp(3, 0, 50_000)]],
    ['an MTU that no link has', 'unreachable (MTU 900)', [{ ...icmp(3, 4), src: '10.0.0.1', mtu: 900 }]],
  ])('reports %s', (_, actual, packets) =>
    expect(evaluate('traffic.errors', [...INTACT, ...packets])).toMatchObject(failed(actual)),
  );
  it.each([
    ['a reset of a closed connection', [serverFin, clientFin, reset]],
    ['a health check', [syn(3, { src: '10.0.0.11' }), syn(3, { src: '10.0.0.11', syn: false, rst: true })]],
    ['a ping and an IPv6 redirect', [icmp(8, 0), icmp(137, 0, 200_000, 6)]],
    ['unrelated earlier errors', [icmp(5, 1, 49_999), icmp(3, 3, 50_000)]],
  ])('allows %s', (_, packets) => expect(evaluate('traffic.errors', [...INTACT, ...packets]).verdict).toBe('passed'));
  it.each([
    ['https', '1703030013', 'passed'],
    ['https', '150303001a', 'passed'],
    ['https', '1703030014', 'failed'],
    ['http', '1703030013', 'failed'],
  ])('allows a reset only after a TLS alert: %s %s', (app, hex, verdict) => {
    const packets = [...INTACT, reply(2, { syn: false, payload: Buffer.from(hex, 'hex') }), reset];
    expect(evaluate('traffic.errors', packets, { lab: createLab(`mode: dr, app: ${app}`) }).verdict).toBe(verdict);
  });
});

describe('traffic.retransmissions', () => {
  const lossy = [...INTACT, syn(1, { timeUs: 301_000 })];
  const actual = `${CLIENT}:1 to ${VIP}:80 retransmitted by c on lan ×1`;
  it('cites the repeated frame', () =>
    expect(evaluate('traffic.retransmissions', lossy)).toMatchObject({
      ...failed(actual),
      evidence: ['lan.pcap (frame.number in {7})'],
      timing: { startUs: 101_000, endUs: 301_000, nodes: ['c', 'lb', 'rs1', 'rs2'], delayMs: 100 },
    }));
  const data = { syn: false, payload: Buffer.from('x') };
  it.each([
    ['data reported as a duplicate', 'passed', data, 199_999, { sack: 'duplicate' }],
    ['data for a closed socket', 'passed', data, 5000, { rst: true }],
    ['an acknowledged FIN', 'passed', { syn: false, fin: true }, 5000, { ackSeq: 1e6 + 1 }],
    ['data that arrived once', 'failed', data, 5000, { ackSeq: 1e6 + 1 }],
    ['data after a timeout', 'failed', data, 200_000, { sack: 'duplicate' }],
    ['a duplicate on another connection', 'failed', data, 5000, { sack: 'duplicate', dstPort: 2 }],
    ['a SYN', 'failed', {}, 5000, { rst: true }],
  ] as const)('allows only needless tail loss probes: %s', (_, verdict, sent, gapUs, response) => {
    const timeUs = 101_000 + gapUs;
    const packets = [syn(1, sent), syn(1, { ...sent, timeUs }), reply(1, { syn: false, timeUs, ...response })];
    expect(evaluate('traffic.retransmissions', [...INTACT, ...packets]).verdict).toBe(verdict);
  });
  it('passes if a later batch has none', () => {
    const resent = [batch(undefined, { startUs: 1e6, endUs: 2e6 })];
    expect(evaluate('traffic.retransmissions', [...lossy, syn(3, { timeUs: 1e6 })], { resent })).toMatchObject({
      verdict: 'passed',
      actual: `${actual}; then none in 1 packets`,
    });
  });
  it.each([
    ['data', 'failed', syn(1, { syn: false, payload: Buffer.from('x') })],
    ['FIN', 'failed', syn(1, { syn: false, fin: true })],
    ['ACK', 'passed', syn(1, { syn: false })],
    ['health check', 'passed', syn(3, { src: '10.0.0.11' })],
    ['FIN of an earlier connection', 'passed', syn(3, { syn: false, fin: true })],
  ])('repeated %s: %s', (_, verdict, p) =>
    expect(evaluate('traffic.retransmissions', [...INTACT, p, p]).verdict).toBe(verdict),
  );
});

describe('requests in a later steady state', () => {
  const table = (weights: number[], timeMs = 0) => {
    const realServers = weights.map((weight, i) => ({
      address: `10.0.0.${i + 1}`,
      port: 80,
      forward: 'Route',
      weight,
    }));
    const services = [{ protocol: 'tcp', address: VIP, port: 80, realServers }];
    return tableEntry('lb', { services } as unknown as ServiceTable, timeMs);
  };
  /** Evaluates the steady state while the real server `faulty` is stopped, or else after the recovery. */
  const judge = (tables: RecordingEntry[], { scheduler = 'rr', faulty = '', requests = [request(1)] } = {}) => {
    const lab = createLab(`mode: dr, scheduler: ${scheduler}`);
    const state = { ...createHealthyState(lab), faults: faulty ? [getFault(lab, `stop:${faulty}/nginx`)] : [] };
    const check = planSteadyState(lab, lab.services, state)
      .flatMap(({ checks = [] }) => checks)
      .find(({ id }) => id === 'service.servers');
    const sent = [actionEntry('send requests', [batch(requests)]), actionEntry('send requests to missed servers', [])];
    return check?.evaluate(buildRecording(lab, { entries: [...tables, ...sent], packets: connection(1) }));
  };
  it.each(['rr', 'wrr', 'dh'])('must reach every listed server with %s', (scheduler) =>
    expect(judge([table([1]), table([1, 1], 100)], { scheduler })).toMatchObject({
      verdict: 'failed',
      actual: 'directly: 1 of 1 requests succeeded (rs1 ×1); no request reached rs2',
    }),
  );
  it.each([
    ['removed', [table([1])]],
    ['drained', [table([1, 0])]],
    ['added meanwhile', [table([1]), table([1, 1], 101)]],
  ])('need not reach a server that was %s, but only if a fault explains that', (_, tables) => {
    expect(judge(tables, { faulty: 'rs2' })?.verdict).toBe('passed');
    expect(judge(tables)).toMatchObject(failed('rs2 is out of service'));
  });
  it('must all succeed', () =>
    expect(judge([table([1])], { faulty: 'rs2', requests: [request(1), TIMEOUT] })).toMatchObject({
      verdict: 'failed',
      reproduce: 'curl',
    }));
});
