import { describe, expect, it } from 'vitest';
import { CHANCE, enoughFor, mostOf, tail } from '../../src/checks/chance.ts';
import { hashesTo, MH_CLIENTS, MH_MOVES } from '../../src/checks/hashing.ts';
import { HASH_ENTRIES, leastShares } from '../../src/model/hash-shares.ts';

describe('probability', () => {
  it('finds the minimum number of connections needed to reach every server', () => {
    for (const n of [2, 3, 4]) {
      const even = Array(n).fill(1);
      const missed = (count: number) => n * (1 - 1 / n) ** count;
      expect(missed(enoughFor(even))).toBeLessThanOrEqual(CHANCE);
      expect(missed(enoughFor(even) - 1)).toBeGreaterThan(CHANCE);
    }
    expect(enoughFor([3, 2, 1])).toBe(Math.ceil(Math.log(CHANCE) / Math.log(5 / 6)));
    expect(enoughFor([1, 0])).toBe(1);
  });
  it('computes the binomial tail', () => {
    expect(tail(10, 0.5, 9)).toBeCloseTo(0.5 ** 10, 12);
    expect(tail(4, 0.25, 0)).toBeCloseTo(1 - 0.75 ** 4, 12);
    expect(tail(4, 0.25, 4)).toBe(0);
  });
  it('bounds the number of clients that a consistent hash may move', () => {
    for (const servers of [2, 3, 4]) {
      const others = Math.round(MH_CLIENTS * (1 - 1 / servers));
      const most = mostOf(others, MH_MOVES);
      expect(tail(others, MH_MOVES, most)).toBeLessThanOrEqual(CHANCE);
      // A full rehash moves at least half of the clients.
      expect(1 - tail(others, 0.5, most)).toBeLessThan(1e-3);
    }
  });
  it('uses enough clients to reach every server of a hashing scheduler', () => {
    const reals = [1, 1, 1].map((weight) => ({ weight }));
    expect(3 * (2 / 3) ** hashesTo({ reals } as never)).toBeLessThanOrEqual(CHANCE);
  });
  it('computes the minimum number of sh table entries per server, regardless of order', () => {
    const shares = (...weights: number[]) =>
      leastShares({ reals: weights.map((weight) => ({ weight })) } as never).map((s) => s * HASH_ENTRIES);
    expect(shares(1, 1)).toEqual([128, 128]);
    expect(shares(1, 1, 1)).toEqual([85, 85, 85]);
    expect(shares(100, 100, 100)).toEqual([56, 56, 56]);
    expect(shares(300, 300)).toEqual([0, 0]);
    expect(shares(3, 0)).toEqual([192, 64]);
  });
});
