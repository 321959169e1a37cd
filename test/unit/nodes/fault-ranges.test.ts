import { expect, it } from 'vitest';
import { FAULT_KINDS, faultDefinitions } from '../../../src/cluster/faults/definitions.ts';
import { parseFault } from '../../../src/cluster/faults/parse.ts';
import { buildRandomDrop } from '../../../src/deploy/faults/injectors.ts';
import { buildPool, FAULT_RANGES } from '../../support/scheduling.ts';

const { lab } = buildPool('scheduler: rr');

it('covers every numeric fault parameter', () => {
  const kinds = FAULT_KINDS.filter((kind) => faultDefinitions[kind].amount?.defaultValue);
  expect(new Set(FAULT_RANGES.map(([kind]) => kind))).toEqual(new Set(kinds));
});

it.each(FAULT_RANGES)('%s accepts %s to %s', (kind, min, max, below, above) => {
  for (const amount of [min, max]) expect(parseFault(`${kind}:a=${amount}`, lab).ok).toBe(true);
  for (const amount of [below, above, '5'])
    expect(parseFault(`${kind}:a=${amount}`, lab)).toMatchObject({
      error: expect.stringContaining(`(${min} to ${max})`),
    });
});

it.each([
  ['0%', 'numgen random mod 1000000000 < 0 counter drop'],
  ['0.001%', 'numgen random mod 1000000000 < 10000 counter drop'],
  ['99.999%', 'numgen random mod 1000000000 < 999990000 counter drop'],
  ['99.99999999%', 'counter drop'],
  ['100%', 'counter drop'],
])('builds the rule for %s loss', (amount, rule) => expect(buildRandomDrop(amount)).toBe(rule));
