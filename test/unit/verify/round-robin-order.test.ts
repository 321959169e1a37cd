import { expect, it } from 'vitest';
import { readTraffic } from '../../../src/verify/analysis/traffic.ts';
import { buildRoundRobinChecks, countRotationBreaks } from '../../../src/verify/checks/scheduling/scheduler.ts';
import { evaluateFirstCheck, expectVerdicts, withNode } from '../../support/check-cases.ts';
import { buildRecording, tcpPacket } from '../../support/recording.ts';
import { buildPool, buildServedBatch, getHopMacs } from '../../support/scheduling.ts';

it.each([
  ['aaaa', 1, 0],
  ['abababab', 2, 0],
  ['abaabab', 2, 1], // Another client's connection went to b.
  ['aabbab', 2, 2],
  ['abcabcabc', 3, 0],
  ['abcacabc', 3, 1],
  ['abcdabdabcd', 4, 1],
  ['aaabbbccc', 3, 3],
  ['aaaaaaaabc', 3, 4],
])('sequence %s over %i servers has %i round-robin violations', (order, serverCount, expected) =>
  expect(countRotationBreaks([...order], serverCount)).toBe(expected),
);

it.each([
  ['abababababababababab', 'a: 1, b: 1', 1, 'passed'],
  ['abaabab', 'a: 1, b: 1', 1, 'passed'],
  ['aabbaabbabaababababa', 'a: 1, b: 1', 1, 'failed'],
  ['aabbaabbabaababababa', 'a: 1, b: 1', 2, 'passed'],
  ['aaaaaaaaaaaabbbbbbbb', 'a: 1, b: 1', 2, 'failed'],
  ['abcabc', 'a: 1, b: 1, c: 0', 1, 'failed'],
  ['aaa', 'a: 1', 1, 'measured'],
  ['---', 'a: 1', 1, 'failed'],
])('sequence %s over %s with %i workers is %s', (order, reals, workers, verdict) => {
  const { lab: base, service } = buildPool('scheduler: rr', reals);
  const lab = { ...base, nodes: base.nodes.map((n) => (n.kind === 'director' ? { ...n, workers } : n)) };
  const [check] = buildRoundRobinChecks(lab, service, (r) => readTraffic(r, service, [buildServedBatch(order)]));
  expect(check?.evaluate(buildRecording(lab)).verdict).toBe(verdict);
});

it('judges the rotation of each active director', () => {
  const { lab: base, service } = buildPool('scheduler: rr', 'a: 1, b: 1');
  const lab = withNode(base, 'c', { kind: 'director' });
  /** The directors lb and c forward the connections in turn. */
  const run = (order: string, { variant = lab, isCaptured = true, isMasked = false } = {}) => {
    const batch = buildServedBatch(order);
    const requests = batch.requests.map((r, port) =>
      isMasked ? { ...r, peerEndpoint: `10.0.0.9:${port}` } : { ...r, port },
    );
    const packets = [...order].map((server, i) =>
      tcpPacket(1, { ...getHopMacs(lab, i % 2 ? 'c' : 'lb', server), srcPort: i }),
    );
    const checks = buildRoundRobinChecks(variant, service, (r) =>
      readTraffic(r, service, [{ ...batch, requests, directors: ['lb', 'c'] }]),
    );
    return evaluateFirstCheck(variant, { checks }, [], isCaptured ? packets : []);
  };
  expectVerdicts({
    passed: { 'both rotate': run('aabbaabb'), 'ports reported by the servers': run('aabbaabb', { isMasked: true }) },
    failed: {
      'one does not': run('aabaaaba'),
      'one of its workers does not': run('aabaaaba', { variant: withNode(lab, 'c', { workers: 2 }) }),
    },
    inconclusive: { 'not captured': run('aabb', { isCaptured: false }) },
  });
});

it.each(['scheduler: lc', 'persistence: 9s', 'app: banner'])('is not checked with %s', (keys) => {
  const { lab, service } = buildPool(keys);
  expect(buildRoundRobinChecks(lab, service, () => expect.unreachable())).toEqual([]);
});
