import { expect, it } from 'vitest';
import { buildRoundRobinChecks, countRotationBreaks } from '../../../src/verify/checks/scheduler.ts';
import { readTraffic } from '../../../src/verify/checks/traffic.ts';
import { buildRecording } from '../../support/recording.ts';
import { buildPool, buildServedBatch } from '../../support/scheduling.ts';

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
