import { expect, it } from 'vitest';
import { planAllowances } from '../../../src/verify/prediction/allowances.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getPhases } from '../../support/phases.ts';

/** Returns the outage allowed for a fault step. */
function predictOutage(fault: string, { reals: realServers = '{ rs1: 1, rs2: 0 }', more = '' } = {}): unknown {
  const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
  rs2: { kind: realserver, lan: 10.0.0.3 }
  sorry: { kind: realserver, lan: 10.0.0.4, serve: [80/tcp] }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: ${realServers}${more} }
scenario:
  - fault: ${fault}
`);
  const [allowance] = planAllowances(getPhases(lab)[0]);
  if (allowance?.laterLosses) return allowance.afterwards;
  return allowance?.limit?.exact ? allowance.limit.ms : 'budget';
}

it.each(['kill:rs1', 'cut:rs1', 'stop:rs1/nginx', 'drain:rs1', '{ inject: kill:rs1, outage: until-healed }'])(
  'expects an outage until healed when %s removes the only real server',
  (fault) => expect(predictOutage(fault)).toBe('none'),
);

it('otherwise derives the allowed outage from timers unless the lab sets it', () => {
  for (const fault of ['kill:rs2', 'kill:lb', 'slow:rs1', 'kill:lb/keepalived'])
    expect(predictOutage(fault)).toBe('budget');
  expect(predictOutage('kill:rs1', { reals: '{ rs1: 1, rs2: 1 }' })).toBe('budget');
  expect(predictOutage('kill:rs1', { more: ', health: { tcp: 1s, interval: 1s }, sorry: sorry' })).toBe('budget');
  expect(predictOutage('{ inject: kill:rs1, outage: 3s }')).toBe(3000);
});
