import { expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import type { Step } from '../../../src/core/model/step.ts';
import { describeBlocker } from '../../../src/verify/checks/verdict.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { declareStepChecks, planStep } from '../../../src/verify/steps/plan.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import {
  buildProbedTable,
  buildProbeEntries,
  loseRequests as lose,
  renderProbedLab,
  type SampleEdit,
} from '../../support/probe-samples.ts';
import { buildRecording, collectorEntry, tableEntry } from '../../support/recording.ts';

const RUN = 'run: { on: lb, command: date }';
const PROBE = 'probe background';

/** Evaluates the second step, which runs from 1 s to 5 s. */
function evaluate(scenario: string, edit: SampleEdit, nowMs = 9000, extra: readonly RecordingEntry[] = []) {
  const lab = labFromYaml(renderProbedLab(scenario));
  const checks = planStep(lab, requireDefined(lab.scenario[1], 'step')).stages.flatMap((stage) => stage.checks);
  const entries = [tableEntry('lb', buildProbedTable(1, 1)), ...buildProbeEntries(PROBE, nowMs, edit), ...extra];
  return checks
    .find((c) => c.id === 'service.available')
    ?.evaluate(buildRecording(lab, { entries, nowMs, stepStartMs: 1000, stageStartMs: 5000 }));
}

it('fails if requests are lost during a command', () =>
  expect(evaluate(`${RUN}, ${RUN}`, lose(2000, 2100))).toMatchObject({
    verdict: 'failed',
    actual: expect.stringMatching(/^web: 4 of 360 requests lost \(.*timeout.*\), starting 1.00 s into the step$/),
    timing: { startUs: 2e6, delayMs: 850 },
  }));

it('counts from the first response, unless an earlier step required one', () => {
  expect(evaluate(`${RUN}, ${RUN}`, lose(0, 2000))).toMatchObject({
    verdict: 'passed',
    value: '0 of 280 requests lost',
  });
  expect(evaluate(`${RUN}, ${RUN}`, lose(0))).toMatchObject({
    verdict: 'measured',
    actual: 'web has not responded yet',
  });
  expect(evaluate(`contract: web, ${RUN}`, lose(0))?.verdict).toBe('failed');
});

it('waits for a request to each real server after the step', () =>
  expect([5025, 5050].map((ms) => evaluate(`${RUN}, ${RUN}`, lose(0, 0), ms)?.verdict)).toEqual([
    'inconclusive',
    'passed',
  ]));

it('does not judge the losses again that a stall caused during a recovery', () => {
  const lab = labFromYaml(renderProbedLab('fault: "delay:rs1"'));
  const checks = planStep(lab, requireDefined(lab.scenario[0], 'step')).stages.flatMap((stage) => stage.checks);
  const outage = { id: 'heal.outage', subject: 'web', verdict: 'inconclusive', actual: '' } as const;
  const listBlocked = (prior: Parameters<typeof describeBlocker>[1]) =>
    checks.filter(({ requires = [] }) => describeBlocker(requires, prior)).map(({ id }) => id);
  expect(listBlocked([{ ...outage, stalled: true }])).toEqual(['return.requests', 'service.available']);
  expect(listBlocked([outage])).toEqual([]);
});

it('is inconclusive if the probe ended', () =>
  expect(evaluate(`${RUN}, ${RUN}`, lose(0, 0), 9000, [collectorEntry(PROBE, 'client', 'exited')])).toMatchObject({
    verdict: 'inconclusive',
    actual: 'the probe on client ended',
  }));

it.each([
  [1000, 'failed'],
  [3000, 'passed'],
  [4500, 'failed'],
])('leaves only the losses between a fault and its recovery to the outage checks (%d ms)', (ms, verdict) => {
  const entries: RecordingEntry[] = [
    { kind: 'fault', timeUs: 2e6, text: '', healed: false },
    { kind: 'checkpoint', startUs: 3e6, timeUs: 4e6, checks: ['heal.outage web'] },
  ];
  expect(evaluate('contract: web, fault: "drain:rs1"', lose(ms, ms + 50), 9000, entries)?.verdict).toBe(verdict);
});

it.each([
  [`contract: web, ${RUN}, check: { responds: web }`, [false, true, true]],
  [`{ ${RUN}, probe: false }, check: { responds: web }, ${RUN}`, [false, false, true]],
  [`${RUN}, check: { unreachable: web }, ${RUN}, check: { responds: web }, ${RUN}`, [false, false, false, false, true]],
  [`${RUN}, check: { responds: web }, ${RUN}, check: { weight: 0, real: rs1 }`, [true, true, false, false]],
])('watches the right steps of %s', (scenario, expected) => {
  const lab = labFromYaml(renderProbedLab(scenario));
  expect(lab.scenario.map((step) => declareStepChecks(lab, step).some((c) => c.id === 'service.available'))).toEqual(
    expected,
  );
});

it.each([
  [`${RUN}, ${RUN}`, [false, true]],
  [`{ ${RUN}, probe: false }, ${RUN}`, [false, false]],
  [`check: { unreachable: web }, ${RUN}`, [false, false]],
  [`check: { unreachable: web }, check: { responds: web }, ${RUN}`, [false, false, true]],
])('ends %s with requests only if the service should be up', (scenario, expected) => {
  const lab = labFromYaml(renderProbedLab(scenario));
  expect(lab.scenario.map((step) => declareStepChecks(lab, step).at(-1)?.id === 'service.responds')).toEqual(expected);
});

it.each([
  ['rr', 'fault: "reload:lb/keepalived"', false],
  ['sh', 'fault: "reload:lb/keepalived"', true],
  ['sh', 'fault: { inject: "kill:rs1", outage: partial }', false],
  ['sh', 'cut: { service: web, node: rs1, links: [lan], expect: responds }', true],
  ['sh', 'cut: { service: web, node: lb, links: [lan], expect: unreachable }', false],
])('tests the real servers that %s hides from the probe in %s', (scheduler, scenario, expected) => {
  const lab = labFromYaml(
    renderProbedLab(scenario, `scheduler: ${scheduler}, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s }`),
  );
  const checks = lab.scenario.flatMap((step) => declareStepChecks(lab, step));
  expect(checks.some((c) => c.id === 'failover.requests')).toBe(expected);
});

function listActionNames(lab: Lab, step: Step): readonly string[] {
  return planStep(lab, step).stages.flatMap(({ actions = [] }) => actions.map(({ name }) => name));
}

it.each([
  [`${RUN}, ${RUN}`, [false, true]],
  [`${RUN}, check: { responds: web }, contract: web, check: { responds: web }`, [false, true, false, false]],
  [`${RUN}, fault: "drain:rs1", contract: web`, [false, false, false]],
])('waits for delayed effects of the commands in %s', (scenario, expected) => {
  const lab = labFromYaml(renderProbedLab(scenario));
  expect(lab.scenario.map((step) => listActionNames(lab, step).includes('wait for timers'))).toEqual(expected);
});

it.each([
  ['fault: "kill:rs1"', true],
  [`${RUN}, cut: { service: web, node: rs1, links: [lan], expect: responds }`, true],
  ['contract: web, fault: "kill:rs1"', false],
  [`${RUN}, check: { weight: none, real: rs1 }, fault: "kill:rs1"`, false],
])('checks the health of the real servers before the fault in %s: %s', (scenario, expected) => {
  const lab = labFromYaml(renderProbedLab(scenario, 'reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s }'));
  const checks = declareStepChecks(lab, requireDefined(lab.scenario.at(-1), 'step'));
  expect(checks[0]?.id === 'health.result').toBe(expected);
});
