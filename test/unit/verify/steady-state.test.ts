import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { CheckId } from '../../../src/core/model/checks.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { evaluateCheck, evaluateStage } from '../../../src/verify/checks/verdict.ts';
import { declareStepChecks, planStep } from '../../../src/verify/steps/plan.ts';
import { getPlannedCheck } from '../../support/check-cases.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { getPhases, listPhaseChecks } from '../../support/phases.ts';
import { faultLab, probedLab } from '../../support/probe-samples.ts';
import { actionEntry, buildRecording, tcpPacket } from '../../support/recording.ts';
import { buildServedBatch, getHopMacs } from '../../support/scheduling.ts';

const KEYS = { service: 'scheduler: sh, health: { tcp: 1s, interval: 1s }', vrrp: '', hasSecondSeries: true };
const SERVICE_CHECKS = [
  'vip.arp',
  'service.responds',
  'service.clients',
  'dr.source',
  'dr.reply',
  'service.servers',
  'service.integrity',
];
const ALL = [
  ...SERVICE_CHECKS.flatMap((id) => [`${id} web`, `${id} api`]),
  'vrrp.standby VI',
  'cluster.stable x',
  'service.available x',
];

const listKeys = (lab: Lab) =>
  listPhaseChecks(lab).map((checks) => checks.map(({ id, subject }) => `${id} ${subject}`));

it.each([
  'fault: { inject: kill:lb, service: web }',
  'fault: { inject: reload:lb/keepalived, service: web }',
  'fault: { inject: delay:rs1, service: web }',
  'fault: { inject: stop:lb2/keepalived, service: web }',
  'fault: { inject: [kill:rs1, kill:lb] }',
  'fault: { inject: kill:lb, during_recovery: { inject: kill:rs1 } }',
  'fault: { inject: cut:lb@lan, service: web }',
  'fault: { inject: stop:rs1/nginx, service: web }',
])('checks every service and client in each state of %s', (step) => {
  const phases = listKeys(probedLab(step, KEYS));
  expect(phases.length).toBeGreaterThan(1);
  for (const keys of phases) expect(keys).toEqual(expect.arrayContaining(ALL));
});

it.each([
  ['kill:rs1, service: web, outage: partial', ['api']],
  ['reload:lb/keepalived, service: web, during: [unreachable: api]', ['web']],
  ['cut:lb, outage: until-healed', []],
  ['partition:lb+lb2', []],
  ['partition:lb+lb2, outage: 1s', []],
])('during %s, requires responses only from %j', (step, services) => {
  const [during, after] = listKeys(faultLab(step, KEYS));
  expect(during?.filter((key) => key.startsWith('service.responds'))).toEqual(
    services.map((name) => `service.responds ${name}`),
  );
  expect(after).toEqual(expect.arrayContaining(ALL));
});

it('does not ask who has the VIP during an expected split brain', () =>
  expect(
    listKeys(faultLab('kill:lb/keepalived, split_brain: true', KEYS)).map((keys) => keys.includes('vip.arp web')),
  ).toEqual([false, true]));

it('checks the table of a director that has restarted', () =>
  expect(listKeys(faultLab('stop:lb2/keepalived', KEYS)).map((keys) => keys.includes('table.servers web'))).toEqual([
    false,
    true,
  ]));

it('uses other client addresses if a router balances by them', () => {
  const yaml = readFileSync('labs/dr-bgp/lab.yaml', 'utf8').replace(
    /^scenario:[\s\S]*/m,
    'scenario: [fault: "delay:lb2"]',
  );
  expect(listKeys(labFromYaml(yaml))[0]).toContain('bgp.spread web');
});

it.each([
  [20_000, '', true],
  [20, '', false],
  [20, 'service: web', true],
])('a service with a limit of %d connections is probed in a step with "%s": %s', (limit, keys, expected) => {
  const [during] = listKeys(faultLab(`kill:lb, ${keys}`, { ...KEYS, reals: `rs1: { weight: 1, limit: ${limit} }` }));
  expect(during?.includes('failover.outage web, client')).toBe(expected);
  expect(during).toContain('service.responds web');
});

it.each([
  ['keepalived', true],
  ['kernel', false],
])('after a hang of %s, the master must announce its addresses: %s', (program, mustAnnounce) => {
  const lab = getCatalogueLab('faults');
  expect(
    declareStepChecks(lab, getPhases(lab, `hang:lb1/${program}`)[0].step).some((c) => c.id === 'return.garp'),
  ).toBe(mustAnnounce);
});

it.each([
  ['every reply passes the new master', 'lb2', 'passed'],
  ['one returns to the old master', 'lb', 'failed'],
])('after a NAT failover, %s', (_, gateway, verdict) => {
  const direct = faultLab('kill:lb', { vrrp: '' });
  const lab = { ...direct, services: direct.services.map((s) => ({ ...s, mode: 'nat' as const })) };
  const packets = ['lb2', gateway].flatMap((director, i) => {
    const [server, address, port] = [`rs${i + 1}`, `10.0.0.${i + 2}`, 40_000 + i];
    const reply = { srcPort: 80, dst: '10.0.0.9', dstPort: port, ack: true };
    return [
      tcpPacket(1, { ...getHopMacs(lab, 'client', 'lb2'), srcPort: port }),
      tcpPacket(1, { ...getHopMacs(lab, 'lb2', server), srcPort: port, dst: address }),
      tcpPacket(1, { ...getHopMacs(lab, server, director), ...reply, src: address }),
    ];
  });
  const entries = [
    actionEntry('send requests', [{ ...buildServedBatch('a'), directors: ['lb2'] }]),
    actionEntry('send requests to missed servers', []),
  ];
  const check = requireDefined(
    listPhaseChecks(lab)[0]?.find(({ id }) => id === 'nat.return'),
    'check',
  );
  expect(evaluateCheck(check, buildRecording(lab, { entries, packets })).verdict).toBe(verdict);
});

describe('fault.ready', () => {
  const failure = (id: CheckId, subject: string) => ({ id, subject, verdict: 'failed', actual: '' }) as const;

  it.each([
    ['', [], 'passed: probing web, api'],
    ['', [failure('service.responds', 'api')], 'blocked: blocked by service.responds api'],
    ['', [failure('health.result', 'web')], 'blocked: blocked by health.result web'],
    ['service: web', [failure('service.responds', 'api')], 'passed: probing web'],
  ])('needs the services of a step with "%s" to work (%#)', (keys, prior, expected) => {
    const lab = faultLab(`kill:lb, ${keys}`, KEYS);
    const [result] = evaluateStage([getPlannedCheck(lab, 'fault.ready')], buildRecording(lab), prior);
    expect(`${result?.verdict}: ${result?.actual}`).toBe(expected);
  });

  it('is inconclusive if the selected service cannot be probed', () => {
    const lab = faultLab('kill:lb, vip: 10.0.0.100', { reals: 'rs1: { weight: 1, limit: 20 }' });
    expect(evaluateCheck(getPlannedCheck(lab, 'fault.ready'), buildRecording(lab))).toEqual({
      verdict: 'inconclusive',
      actual: 'no service of 10.0.0.100 can be probed',
    });
  });

  it.each([
    [{}, 'passed'],
    [{ error: 'could not make lb master of VI' }, 'inconclusive'],
  ])('needs the intended master if the election does not choose it: %j', (result, verdict) => {
    const lab = faultLab('kill:lb', { vrrp: 'preempt: false' });
    const entries = [{ ...actionEntry('choose the master', undefined), ...result }];
    expect(evaluateCheck(getPlannedCheck(lab, 'fault.ready'), buildRecording(lab, { entries })).verdict).toBe(verdict);
  });

  it('keeps the fault from being injected if it is blocked', () => {
    const lab = faultLab('kill:lb');
    const stage = planStep(lab, getPhases(lab)[0].step).stages.find(({ actions }) =>
      actions?.some(({ name }) => name === 'inject kill:lb'),
    );
    expect(stage?.requires?.map(({ id }) => id)).toEqual(['fault.ready']);
  });
});

it.each([
  [{}, ['passed', 'failed']],
  [{ error: 'lb still runs' }, ['inconclusive', 'blocked']],
])('judges the consequences of a fault only if fault.effect has passed: %j', (result, verdicts) => {
  const lab = faultLab('partition:lb+lb2', { vrrp: '' });
  const entries = [{ ...actionEntry('inject partition:lb+lb2', { startUs: 0, endUs: 0 }), ...result }];
  const checks = ['fault.effect', 'expect.master'].map((id) => getPlannedCheck(lab, id));
  expect(evaluateStage(checks, buildRecording(lab, { entries }), []).map(({ verdict }) => verdict)).toEqual(verdicts);
});
