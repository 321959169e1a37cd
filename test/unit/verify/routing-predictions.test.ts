import { describe, expect, it } from 'vitest';
import { getRoutingDomains, getService, requireDefined } from '../../../src/core/model/lookup.ts';
import { planRoutingChecks } from '../../../src/verify/checks/redundancy/routes.ts';
import { buildTransitionChecks } from '../../../src/verify/checks/redundancy/transitions.ts';
import { getOutageBudget } from '../../../src/verify/prediction/allowances.ts';
import { evaluateFirstCheck, expectVerdicts } from '../../support/check-cases.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { getPhases } from '../../support/phases.ts';
import { routeEntry } from '../../support/recording.ts';

describe('a standby', () => {
  it('must announce the VIP, and must not be a next hop', () => {
    const lab = getCatalogueLab('dr-bgp-standby');
    const stage = planRoutingChecks(lab, requireDefined(getRoutingDomains(lab)[0], 'domain'));
    const run = (hops: string[], silent: string[] = []) =>
      evaluateFirstCheck(lab, stage, [0, 0, 0, silent], [], [routeEntry('switch', '198.51.100.7', hops, 0)]);
    expectVerdicts({
      passed: { primary: run(['172.20.0.2']) },
      failed: {
        'same MED': run(['172.20.0.2', '172.20.0.6']),
        'standby preferred': run(['172.20.0.6']),
        'standby announces nothing': run(['172.20.0.2'], ['lb2']),
      },
    });
  });
});

it.each([
  ['dr-bgp-standby', 'withdraw:lb1', 110, /to lb2 within 110 ms/],
  ['dr-bgp-standby', 'kill:lb2', 0, /^$/],
  ['dr-bgp-restart', 'kill:lb1/bgpd', 110, /to lb2 within 10.11 s/],
  ['dr-bgp-restart', 'stop:lb1', 10_110, /restart time/],
  ['dr-bgp-restart', 'drop-egress:lb1', 13_110, /hold time 3.00 s \+ restart time/],
  ['dr-bgp-restart', 'withdraw:lb1', 110, /within 110 ms/],
  ['dr-static', 'kill:lb1', undefined, /^$/],
  ['dr-static-bfd', 'stop:lb1', 1210, /to lb2 .*BFD 2 × 600 ms/],
  ['dr-static-bfd', 'delete-vip:lb1=198.51.100.7', undefined, /^$/],
  ['dr-bird', 'kill:lb1/bird', 110, /to lb2/],
])('in %s, %s permits an outage of %s ms', (name, fault, outageMs, nextHops) => {
  const lab = getCatalogueLab(name);
  const phase = requireDefined(getPhases(lab, fault)[0], 'phase');
  expect(getOutageBudget(phase, getService(lab, 'web'))?.ms).toBe(outageMs);
  expect(
    buildTransitionChecks(phase)
      .map(({ expected }) => expected)
      .join(),
  ).toMatch(nextHops);
});
