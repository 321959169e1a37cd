import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { forEachContainer } from '../../../src/deploy/concurrency.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';

it.each([
  { count: 12, cpus: 1, isVirtual: false, expected: 12 },
  { count: 158, cpus: 2, isVirtual: false, expected: 12 },
  { count: 158, cpus: 16, isVirtual: false, expected: 64 },
  { count: 158, cpus: 16, isVirtual: true, expected: 12 },
])('runs $expected of $count operations at once on $cpus CPUs (virtual: $isVirtual)', async (row) => {
  const engine = { clock: { isVirtual: row.isVirtual }, info: async () => ({ cpus: row.cpus }) } as Engine;
  const items = Array.from({ length: row.count }, (_, i) => i);
  const started: number[] = [];
  let active = 0;
  let peak = 0;
  const run = forEachContainer(engine, items, async (item) => {
    started.push(item);
    peak = Math.max(peak, ++active);
    await setImmediate();
    active--;
    if (item % 5 === 3) throw new Error(`item ${item}`);
  });
  await expect(run).rejects.toThrow(/^item 3$/);
  expect({ started, active, peak }).toEqual({ started: items, active: 0, peak: row.expected });
});
