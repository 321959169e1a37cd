import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { makespanMs, minMakespanMs } from '../../../bench/fleet/policy.ts';

const fleet = (machines: number, slots = 1, overheadMs = 0) => ({ machines, slots, overheadMs });

describe('job duration', () => {
  it('is determined by the slot that finishes last', () => {
    expect(makespanMs([5, 4, 3, 3, 3], fleet(2))).toBe(10);
    expect(makespanMs([5, 4, 3, 3, 3], fleet(1, 2))).toBe(10);
    expect(makespanMs([4, 4], fleet(1, 1, 1))).toBe(10);
    expect(makespanMs([], fleet(3))).toBe(0);
  });

  it('is bounded below by the longest task and the average work per slot', () => {
    expect(minMakespanMs([10, 1, 1], fleet(3))).toBe(10);
    expect(minMakespanMs([4, 4, 4], fleet(2))).toBe(6);
  });

  it('lies between the lower bound and the lower bound plus the longest task', () => {
    const tasks = fc.array(fc.integer({ min: 1, max: 1000 }), { minLength: 1, maxLength: 60 });
    fc.assert(
      fc.property(tasks, fc.integer({ min: 1, max: 8 }), (durationsMs, machines) => {
        const took = makespanMs(durationsMs, fleet(machines));
        const lowerBoundMs = minMakespanMs(durationsMs, fleet(machines));
        expect(took).toBeGreaterThanOrEqual(lowerBoundMs);
        expect(took).toBeLessThan(lowerBoundMs + Math.max(...durationsMs));
      }),
    );
  });
});
