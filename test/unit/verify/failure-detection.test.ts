import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { getService } from '../../../src/core/model/lookup.ts';
import { masterDownIntervalMs } from '../../../src/core/model/vrrp.ts';
import { minFailureDetectionMs } from '../../../src/verify/prediction/budget.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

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

describe('the VRRP budget', () => {
  it('is three advert intervals plus skew', () => {
    const [vrrp] = fnatLab().vrrp;
    expect(masterDownIntervalMs(vrrp as never, 80)).toBe(3687.5);
    expect(masterDownIntervalMs(vrrp as never, 100)).toBe(3609.375);
  });
});
