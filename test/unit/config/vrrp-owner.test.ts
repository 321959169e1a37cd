import { expect, it } from 'vitest';
import { importFixture } from '../../support/import-fixtures.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';

const labYaml = (vrrp: string) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  lb1: { kind: director, lan: 10.0.0.11 }
  lb2: { kind: director, lan: 10.0.0.12 }
vrrp: { V: { on: lan, id: 1, addresses: [10.0.0.100], ${vrrp} } }
`;

it('accepts an address owner with priority 255', () =>
  expect(labFromYaml(labYaml('priorities: { lb1: 100, lb2: 255 }')).vrrp[0]?.members).toMatchObject([
    { node: 'lb2', priority: 255 },
    { node: 'lb1', priority: 100 },
  ]));

it.each([
  ['priorities: { lb1: 255, lb2: 255 }', /"lb1" already has priority 255, and there can be only one address owner/],
  ['priorities: { lb1: 255, lb2: 9 }, preempt: false', /"lb1" has priority 255, so it always preempts immediately/],
  ['priorities: { lb1: 255, lb2: 9 }, preempt: 5s', /"lb1" has priority 255, so it always preempts immediately/],
  ['priorities: { lb1: 255, lb2: 9 }, track: [{ script: "true", weight: -50 }]', /which weights do not affect/],
])('rejects settings that conflict with an address owner: %s', (vrrp, expected) =>
  expect(collectLabErrors(labYaml(vrrp)).join('\n')).toMatch(expected),
);

it('an imported address owner preempts despite nopreempt', () => {
  const conf = (priority: number) =>
    `vrrp_instance V {\n  interface eth0\n  nopreempt\n  virtual_router_id 1\n  priority ${priority}\n  virtual_ipaddress { 10.0.0.37/24 }\n}\n`;
  const { lab } = importFixture({ 'a.conf': conf(255), 'b.conf': conf(90) });
  expect(lab.vrrp[0]).toMatchObject({ preempt: true, members: [{ priority: 255 }, { priority: 90 }] });
});
