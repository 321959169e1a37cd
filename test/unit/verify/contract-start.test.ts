import { expect, it } from 'vitest';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

it('a contract waits for routers to peer with the directors before checking routes', () => {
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
  const order = planStep(lab, { kind: 'contract', service: 'web' }).stages.flatMap(({ actions = [], checks = [] }) => [
    ...actions.map((a) => a.name),
    ...checks.map((c) => c.id),
  ]);
  const expected = ['wait for the lab', 'bgp.nexthops', 'send requests'];
  expect(order.filter((name) => expected.includes(name))).toEqual(expected);
});
