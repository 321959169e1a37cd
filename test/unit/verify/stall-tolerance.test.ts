import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { getService } from '../../../src/core/model/lookup.ts';
import { minFailureDetectionMs } from '../../../src/verify/scenario/budget.ts';
import { maxOutageObservationMs, OVERTIME_MS } from '../../../src/verify/scenario/fault-run.ts';
import { getBrokenFlowStallCriteria, getOverrunStallCriteria } from '../../../src/verify/scenario/outage-verdict.ts';

const budget = { ms: 3000, description: '' };
const budgetUs = 1000 * maxOutageObservationMs(budget);

describe('outage over budget', () => {
  it('can be explained by stalls within one budget before recovery', () =>
    expect(getOverrunStallCriteria({ recovered: true, recoveredAtUs: 50_000_000 }, budget, 90_000_000)).toEqual({
      sinceUs: 50_000_000 - budgetUs,
    }));
  it('if still ongoing, can only be explained by stalls as long as the grace period', () => {
    const expected = { sinceUs: 90_000_000 - budgetUs, minTotalMs: OVERTIME_MS };
    expect(getOverrunStallCriteria({ recovered: false, recoveredAtUs: undefined }, budget, 90_000_000)).toEqual(
      expected,
    );
    // A single response is not a recovery.
    expect(getOverrunStallCriteria({ recovered: false, recoveredAtUs: 50_000_000 }, budget, 90_000_000)).toEqual(
      expected,
    );
  });
});

describe('stalled director', () => {
  it.each([
    ['dr-ospf', 'mh', 900], // BFD 3 × 300 ms
    ['fnat-ospf', 'web', 40_000], // the dead interval
    ['vrrp-equal', 'web', 1805], // 3 adverts of 500 ms and the skew of priority 100
    ['dr-one-arm', 'web', Number.POSITIVE_INFINITY],
  ])('has the expected minimum detection time in lab %s', (name, service, expectedMs) => {
    const lab = readLab(`labs/${name}/lab.yaml`);
    if (!lab.ok) throw new Error(`labs/${name} is invalid`);
    expect(minFailureDetectionMs(lab.value, getService(lab.value, service))).toBeCloseTo(expectedMs, 0);
  });
});

describe('broken connection', () => {
  const lab = readLab('labs/dr-ospf/lab.yaml');
  if (!lab.ok) throw new Error('labs/dr-ospf is invalid');
  const step = lab.value.scenario.find((s) => s.kind === 'fault' && s.flow === 'survives');
  if (step?.kind !== 'fault') throw new Error('labs/dr-ospf has no such step');
  const faultCase = { lab: lab.value, service: getService(lab.value, 'mh'), step };
  const flows = { open: 64, survived: 59, broken: 5, firstBreak: undefined };
  it('during the fault, can only be explained by a stall long enough for peers to detect', () =>
    expect(getBrokenFlowStallCriteria(faultCase, 'fault', { flows })).toEqual({ minSingleStallMs: 900 }));
  it('during healing, is not expected to survive and does not affect stall tolerance', () =>
    expect(getBrokenFlowStallCriteria(faultCase, 'heal', { flows })).toBeUndefined());
});
