import { expect, it } from 'vitest';
import type { CheckSpec } from '../../../src/verify/checks/check.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { contractStepHandler } from '../../../src/verify/scenario/contract-step.ts';
import type { StepContext } from '../../../src/verify/scenario/step-context.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

it('a contract waits for routers to peer with the directors before checking routes', async () => {
  const lab = labFromYaml(`lab: x
segments: { net: 10.0.0.0/24, l1: 10.1.0.0/30, l2: 10.2.0.0/30, lan: 172.16.0.0/24 }
nodes:
  c: { kind: client, net: 10.0.0.9, routes: { default: 10.0.0.1 } }
  gw: { kind: switch, net: 10.0.0.1, l1: 10.1.0.1, l2: 10.2.0.1, lan: 172.16.0.254 }
  lb1: { kind: director, l1: 10.1.0.2, lan: 172.16.0.1, routes: { default: 10.1.0.1 } }
  lb2: { kind: director, l2: 10.2.0.2, lan: 172.16.0.2, routes: { default: 10.2.0.1 } }
  rs: { kind: realserver, lan: 172.16.0.3, routes: { default: 172.16.0.254 } }
services:
  web: { vip: 192.0.2.1, port: 80, mode: dr, reals: { rs: 1 } }
bgp:
  b: { on: [l1, l2], as: 64512, addresses: [web] }
`);
  let pollCount = 0;
  const testbed = {
    lab,
    signal: new AbortController().signal,
    capture: { latestTimeUs: 0 },
    stalls: { watch: async () => undefined },
    tryRun: async () => ({ code: 0, stdout: '' }),
    // The second director is late.
    run: async () => {
      pollCount++;
      const gateways = pollCount < 5 ? ['10.1.0.2'] : ['10.1.0.2', '10.2.0.2'];
      return JSON.stringify([{ nexthops: gateways.map((gateway) => ({ gateway })) }]);
    },
  } as unknown as Testbed;
  const outcomes: boolean[] = [];
  const stopError = new Error('the first checks are enough');
  const context = {
    testbed,
    reportWaiting: () => undefined,
    runChecks: async (specs: readonly CheckSpec[]) => {
      const routes = specs.find((s) => s.id === 'bgp.nexthops');
      if (routes) outcomes.push((await routes.observe(testbed)).ok);
      throw stopError;
    },
  } as unknown as StepContext;
  await expect(contractStepHandler.run(context, { kind: 'contract', service: 'web' } as never)).rejects.toBe(stopError);
  expect(outcomes).toEqual([true]);
});
