import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { buildRoundRobinChecks, countRotationBreaks } from '../../../src/verify/checks/scheduler.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import type { Traffic } from '../../../src/verify/checks/traffic.ts';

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

it('expects an even distribution with multiple workers, allowing one incomplete round per worker', async () => {
  const file = readLab('labs/fnat-two-arm/lab.yaml', { driver: 'dpvs' });
  if (!file.ok) throw new Error('the lab file is invalid');
  const [service] = file.value.services;
  if (!service) throw new Error('no service');
  /** Returns whether a response sequence passes with the given number of workers. */
  const passes = async (order: string, workers: number) => {
    const lab = { ...file.value, nodes: file.value.nodes.map((n) => (n.kind === 'director' ? { ...n, workers } : n)) };
    const requests = [...order].map((c) => ({ server: c === 'a' ? 'rs1' : 'rs2', status: 200 }));
    const traffic = { batches: [{ requests }], directors: [{}], evidence: [] } as unknown as Traffic;
    const [check] = buildRoundRobinChecks(lab, service, async () => traffic);
    return (await check?.observe({ lab } as unknown as Testbed))?.ok;
  };
  expect(await passes('abababababababababab', 1)).toBe(true);
  expect(await passes('aabbaabbabaababababa', 1)).toBe(false);
  expect(await passes('aabbaabbabaababababa', 2)).toBe(true);
  expect(await passes('aaaaaaaaaaaabbbbbbbb', 2)).toBe(false);
});
