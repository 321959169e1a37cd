import { expect, it } from 'vitest';
import { planAllowances } from '../../../src/verify/prediction/allowances.ts';
import { getPhases, listPhaseChecks } from '../../support/phases.ts';
import { faultLab } from '../../support/probe-samples.ts';

const HEALTH = 'health: { tcp: 1s, interval: 2s, retry: 1, retry_delay: 1s }';
const UDP = 'protocol: udp, health: { tcp: 1s, port: 81, interval: 2s }';

it.each<[fault: string, service: string, vrrp?: string]>([
  ['kill:lb', '', ''],
  ['kill:lb', `alpha: true, ${HEALTH}`, 'startup: 2s, preempt: 3s'],
  ['kill:lb', '', 'preempt: false'],
  ['kill:lb, outage: 2s, flow: survives', '', ''],
  ['kill:lb, flow: survives, flows: 3', '', ''],
  ['kill:lb, outage: until-healed', '', ''],
  ['partition:lb+lb2', '', ''],
  ['loss:lb2=20%', '', 'advert: 2s'],
  ['loss:client=20%', HEALTH, 'advert: 2s'],
  ['loss:rs1=20%', '', 'advert: 2s'],
  ['delay:lb2=1ms', '', 'advert: 2s'],
  ['drop-ingress:lb2, outage: 1s', '', ''],
  ['flap:lb2=1s', '', ''],
  ['flap:rs1=1s', '', ''],
  ['reload:lb/keepalived', HEALTH],
  ['drain:rs1', HEALTH],
  ['drain:rs1', 'scheduler: sh'],
  ['kill:rs1', UDP],
  ['kill:rs1', UDP.replace(' }', ', inhibit: true }')],
  ['kill:rs1, outage: 9s', UDP],
  ['kill:rs1, outage: partial', 'scheduler: sh'],
  ['kill:rs1, outage: partial', 'scheduler: rr'],
  ['kill:lb, outage: partial', 'scheduler: sh', ''],
])('plans the limits of %s with { %s } (%#)', (fault, service, vrrp) => {
  const checks = listPhaseChecks(faultLab(fault, { service, vrrp })).flat();
  expect(
    checks
      .filter(({ id }) => /\.(outage|impact|unreachable)$/.test(id))
      .map(({ id, expected }) => `${id}: ${expected}`),
  ).toMatchSnapshot();
});

/** Describes the allowance of each series, with a line for each phase. */
function describeAllowances(...args: Parameters<typeof faultLab>): string[] {
  return getPhases(faultLab(...args)).map((phase) =>
    planAllowances(phase)
      .map(({ afterwards, limit, connections }) => {
        const outage = afterwards === 'all' ? (limit?.ms ?? 'unbounded') : afterwards;
        return [outage, connections ?? []].flat().join(' ');
      })
      .join(', '),
  );
}

it.each([
  ['', '3500', '1000'],
  ['outage: 2s, flow: survives', '2000 survives', '2000 survives'],
  ['flow: breaks', '3500 breaks', '1000'],
  ['outage: 2s, flow: survives, failback: { outage: 5s }', '2000 survives', '5000 survives'],
  ['outage: 2s, flow: survives, failback: { flow: breaks }', '2000 survives', '2000 breaks'],
  ['outage: 2s, failback: { outage: 0s }', '2000', '0 survives'],
  ['outage: until-healed, failback: { outage: 5s }', 'none', '5000'],
])('limits a failover with { %s } to %s, and its failback to %s', (keys, ...expected) =>
  expect(describeAllowances(`kill:lb, ${keys}`, { vrrp: '' })).toEqual(expected),
);

// The series are web from client and other, then api from both.
it.each([
  ['kill:lb, outage: { web: 1s, api: partial }', '1000, 1000, some, some'],
  ['kill:lb, outage: { api: 9s }', '3500, 3500, 9000, 9000'],
  ['kill:lb, service: api, outage: 9s, flow: survives', '3500, 3500, 9000 survives, 9000 survives'],
  ['kill:lb, vip: 10.0.0.100, clients: other, outage: until-healed', '3500, none, 3500, 3500'],
  ['kill:lb, during: [unreachable: api]', '3500, 3500, none, none'],
  ['kill:lb2', '0 survives, 0 survives, 0 survives, 0 survives'],
  ['kill:rs1', '5000, 5000, 0 survives, 0 survives'],
  ['kill:rs2', '5000, 5000, none, none'],
  ['loss:other', '0 survives, most, 0 survives, most'],
  ['kill:other', '0 survives, 0 survives'],
])('permits each series its own outage during %s', (step, expected) =>
  expect(describeAllowances(step, { service: HEALTH, vrrp: '', hasSecondSeries: true })[0]).toBe(expected),
);

it.each([
  ['[kill:rs1, kill:rs2]', ['5000', 'none', '5000', '0']],
  ['[kill:lb, kill:lb2], outage: until-healed', ['3500', 'none', '8500', '1000']],
  ['[kill:rs1, kill:lb]', ['5000', '3500', '6000', '0']],
  ['kill:lb, during_recovery: { inject: kill:lb2 }', ['3500', 'unbounded', '0 survives']],
])('follows the overlapping faults of %s', (step, expected) =>
  expect(describeAllowances(step, { service: HEALTH, vrrp: '' })).toEqual(expected),
);

it.each([
  ['drop-ingress:lb', 'some'],
  ['stop:lb/nginx', 'any'],
])('after %s on a director that is also a real server of an sh service, the allowance is %s', (fault, expected) =>
  expect(
    describeAllowances(`${fault}, outage: partial`, { reals: 'lb: 1, rs1: 1, rs2: 1', service: 'scheduler: sh' })[0],
  ).toBe(expected),
);
