import { expect, it } from 'vitest';
import { getBinomialTail, getTwoSidedNormalTail } from '../../../src/core/util/distributions.ts';

// Computed with exact fractions.
it.each([
  [10, 0.5, 9, 9.765625e-4],
  [4, 0.25, 0, 6.8359375e-1],
  [400, 0.9, 300, 1.0],
  [400, 0.9, 360, 4.75625952726e-1],
  [400, 0.9, 399, 4.97741412294e-19],
  [2000, 0.5, 1000, 4.91080494427e-1],
  [2000, 0.5, 1500, 2.45243889197e-116],
  [100, 0.001, 0, 9.52078528863e-2],
  [5000, 0.99, 9, 1],
  [100, 0.01, 50, 6.10281551299e-74],
])('computes the tail of Binomial(%d, %d) above %d', (n, probability, k, expected) =>
  expect(getBinomialTail(n, probability, k) / expected).toBeCloseTo(1, 9),
);

// Computed with the erfc of the C library.
it.each([
  [0.5, 6.17075077452e-1],
  [1.96, 4.99957902964e-2],
  [5, 5.73303143758e-7],
  [10, 1.52397060483e-23],
  [30, 9.8134278543e-198],
])('computes the normal tails beyond %d', (z, expected) =>
  expect(getTwoSidedNormalTail(z) / expected).toBeCloseTo(1, 9),
);

it('returns 0 or 1 at the ends', () => {
  expect([getBinomialTail(4, 0.25, 4), getBinomialTail(4, 0.25, 9), getBinomialTail(4, 0, 0)]).toEqual([0, 0, 0]);
  expect([getBinomialTail(4, 0.25, -1), getBinomialTail(4, 1, 0), getBinomialTail(4, 1, 3)]).toEqual([1, 1, 1]);
  expect([getBinomialTail(5000, 0.01, 4000), getBinomialTail(5000, 0.99, 0)]).toEqual([0, 1]);
  expect([getTwoSidedNormalTail(0), getTwoSidedNormalTail(40)]).toEqual([1, 0]);
});
