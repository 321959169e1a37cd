import { describe, expect, it } from 'vitest';
import { listLabNames } from '../../../src/config/discovery.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { listPhaseChecks, runPhase } from '../../support/phases.ts';
import { editRequest, faultLab, loseRequests } from '../../support/probe-samples.ts';

function withUnknownTimers(lab: Lab): Lab {
  const unknownTimers = { recoveryMs: 5000, balancers: ['lb'], checksServers: true };
  return { ...lab, services: lab.services.map((service) => ({ ...service, unknownTimers })) };
}

describe('a service with unknown timers', () => {
  const lab = withUnknownTimers(faultLab('cut:lb'));

  it.each([
    [5000, 'passed'],
    [7000, 'failed'],
  ])('with losses until %d ms is %s, and shows its limit', async (endMs, verdict) => {
    const { outage } = await runPhase(lab, { settledMs: 2000, edits: [loseRequests(1000, endMs)] });
    expect(outage).toMatchObject({ verdict, metrics: { budgetMs: 5000 } });
  });

  it('may lose no request once it has recovered', async () => {
    const edits = [loseRequests(1000, 1500), editRequest(4000, { ok: false, why: 'timeout' })];
    const { evaluate } = await runPhase(lab, { settledMs: 2000, edits });
    expect(evaluate('service.available').verdict).toBe('failed');
  });

  it('has the invariants in every phase', () => {
    for (const checks of listPhaseChecks(lab))
      expect(checks.map(({ id }) => id)).toEqual(expect.arrayContaining(['service.available', 'cluster.stable']));
  });

  it('keeps the limit of a timer that is known', () => {
    const pair = withUnknownTimers(faultLab('kill:lb', { vrrp: '' }));
    const outage = listPhaseChecks(pair)[0]?.find(({ id }) => id === 'failover.outage');
    expect(outage?.expected).toContain('at most 3.50 s');
  });
});

it('gives no lab of the catalogue the limit for unknown timers', () => {
  const checks = listLabNames()
    .map(getCatalogueLab)
    .flatMap((lab) => lab.scenario.flatMap((step) => planStep(lab, step).stages.flatMap((stage) => stage.checks)));
  expect(checks.filter(({ expected }) => expected.includes('cannot read the timers'))).toEqual([]);
});
