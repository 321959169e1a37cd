import fc from 'fast-check';
import { expect, it } from 'vitest';
import { minimize } from '../../../src/verify/scenario/search-causes.ts';

const CANDIDATES = [0, 1, 2, 3, 4, 5, 6];

it('finds exactly the corrections that are needed together', () =>
  fc.assert(
    fc.asyncProperty(fc.subarray(CANDIDATES, { minLength: 1 }), async (needed) => {
      expect(await minimize(CANDIDATES, async (tried) => needed.every((one) => tried.includes(one)))).toEqual(needed);
    }),
  ));

it('prefers the likelier of two corrections that each suffice', async () =>
  expect(await minimize(CANDIDATES, async (tried) => tried.includes(2) || tried.includes(5))).toEqual([2]));
