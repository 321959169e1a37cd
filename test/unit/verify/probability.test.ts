import { describe, expect, it } from 'vitest';
import { HASH_ENTRIES, minSourceHashShares } from '../../../src/core/model/scheduling.ts';
import { getBinomialTail } from '../../../src/core/util/distributions.ts';
import {
  binomialUpperBound,
  FALSE_FAILURE_PROBABILITY,
  minSamplesToReachAll,
} from '../../../src/verify/checks/scheduling/probability.ts';
import { hashSampleSize, MH_CLIENTS, MH_REMAP_PROBABILITY } from '../../../src/verify/checks/scheduling/scheduler.ts';

describe('probability', () => {
  it('finds the minimum number of connections needed to reach every server', () => {
    for (const n of [2, 3, 4]) {
      const equalWeights = Array(n).fill(1);
      const missProbability = (count: number) => n * (1 - 1 / n) ** count;
      expect(missProbability(minSamplesToReachAll(equalWeights))).toBeLessThanOrEqual(FALSE_FAILURE_PROBABILITY);
      expect(missProbability(minSamplesToReachAll(equalWeights) - 1)).toBeGreaterThan(FALSE_FAILURE_PROBABILITY);
    }
    expect(minSamplesToReachAll([3, 2, 1])).toBe(Math.ceil(Math.log(FALSE_FAILURE_PROBABILITY) / Math.log(5 / 6)));
    expect(minSamplesToReachAll([1, 0])).toBe(1);
  });
  // Computed with exact fractions.
  it.each([
    [400, 0.9, 385],
    [2000, 0.5, 1106],
    [100, 0.01, 8],
    [10, 0.5, 10],
    [10, 0, 0],
    [10, 1, 10],
  ])('bounds %d trials with the probability %d at %d', (n, share, bound) =>
    expect(binomialUpperBound(n, share)).toBe(bound),
  );
  it('bounds the number of clients that a consistent hash may move', () => {
    for (const servers of [2, 3, 4]) {
      const others = Math.round(MH_CLIENTS * (1 - 1 / servers));
      const max = binomialUpperBound(others, MH_REMAP_PROBABILITY);
      expect(getBinomialTail(others, MH_REMAP_PROBABILITY, max)).toBeLessThanOrEqual(FALSE_FAILURE_PROBABILITY);
      // A full rehash moves at least half of the clients.
      expect(1 - getBinomialTail(others, 0.5, max)).toBeLessThan(1e-3);
    }
  });
  it('uses enough clients to reach every server of a hashing scheduler', () => {
    const realServers = [1, 1, 1].map((weight) => ({ weight }));
    expect(3 * (2 / 3) ** hashSampleSize({ realServers } as never)).toBeLessThanOrEqual(FALSE_FAILURE_PROBABILITY);
  });
  it('computes the minimum number of sh table entries per server, regardless of order', () => {
    const shares = (...weights: number[]) =>
      minSourceHashShares({ realServers: weights.map((weight) => ({ weight })) } as never).map((s) => s * HASH_ENTRIES);
    expect(shares(1, 1)).toEqual([128, 128]);
    expect(shares(1, 1, 1)).toEqual([85, 85, 85]);
    expect(shares(100, 100, 100)).toEqual([56, 56, 56]);
    expect(shares(300, 300)).toEqual([0, 0]);
    expect(shares(3, 0)).toEqual([192, 64]);
  });
});
