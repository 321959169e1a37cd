import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { declareStepChecks, planStep } from '../../../src/verify/steps/plan.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const FAILOVER = 'fault: { inject: "kill:lb1", service: web }';

function listChecks(yaml: string): readonly string[] {
  const lab = labFromYaml(yaml);
  return lab.scenario.flatMap((step) => declareStepChecks(lab, step)).map(({ id, subject }) => `${id} ${subject}`);
}

const renderPair = (scenario: string, apiServer = '1') => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.11 }
  lb2: { kind: director, lan: 10.0.0.12 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs1: 1 } }
  api: { vip: 10.0.0.101, port: 80, mode: dr, reals: { rs1: ${apiServer} } }
vrrp:
  VI: { on: lan, id: 51, priorities: { lb1: 100, lb2: 90 }, addresses: [web, api] }
scenario: [${scenario}]
`;

it.each([
  [`${FAILOVER}, run: { on: lb1, command: date }`, 'failover.requests api'],
  ['cut: { service: web, node: lb1, links: [lan], expect: responds }', 'failover.requests api'],
  ['fault: { inject: "reload:lb1/keepalived", service: web }', 'failover.requests api'],
  ['fault: { inject: "delay:rs1", service: web }', 'service.responds api'],
  ['fault: { inject: "stop:lb2/keepalived", service: web }', 'table.servers web'],
])('%s includes %s', (scenario, check) => expect(listChecks(renderPair(scenario))).toContain(check));

it.each([
  ['', false],
  ['outage: 1s', true],
])('a split brain with "%s" must not reset any request: %s', (limit, expected) => {
  const step = `fault: { inject: "partition:lb1+lb2", service: web, ${limit} }`;
  const checks = listChecks(renderPair(step).replace('mode: dr,', '$& scheduler: sh,'));
  expect([checks.includes('failover.requests web'), checks.includes('return.requests web')]).toEqual([expected, true]);
});

it('does not require a response from a service that is expected to go down', () => {
  const step = 'fault: { inject: "reload:lb1/keepalived", service: web, during: [unreachable: api] }';
  expect(listChecks(renderPair(step))).not.toContain('failover.requests api');
});

it.each([
  [20_000, true],
  [20, false],
])('a service with a limit of %d connections is tested along with another: %s', (limit, expected) => {
  const checks = listChecks(renderPair(FAILOVER, `{ weight: 1, limit: ${limit} }`));
  expect(checks.includes('failover.requests api')).toBe(expected);
});

it.each([
  ['', false],
  ['sysctls: { net.ipv4.fib_multipath_hash_policy: 0 },', true],
])('a router with "%s" needs requests from other addresses during a fault: %s', (sysctls, expected) => {
  const yaml = readFileSync('labs/dr-bgp/lab.yaml', 'utf8')
    .replace('kind: switch,', `$& ${sysctls}`)
    .replace(/^scenario:[\s\S]*/m, 'scenario: [fault: "delay:lb2"]');
  expect(listChecks(yaml).includes('failover.requests web')).toBe(expected);
});

it('does not probe a new lab until its bonds have negotiated', () => {
  const lab = labFromYaml(readFileSync('labs/vlan/lab.yaml', 'utf8'));
  const [first] = planStep(lab, requireDefined(lab.scenario[0], 'step')).stages;
  expect(first?.actions?.map(({ name }) => name)).toContain('wait for the bonds of lb');
});
