import { expect, it } from 'vitest';
import { planAllowances } from '../../../src/verify/prediction/allowances.ts';
import { describePhase } from '../../../src/verify/prediction/phases.ts';
import { createHealthyState, predictState } from '../../../src/verify/prediction/state.ts';
import { getPhases } from '../../support/phases.ts';
import { faultLab } from '../../support/probe-samples.ts';

const createLab = (step: string) => faultLab(step, { vrrp: '' });

it.each([
  ['kill:lb', ['+kill:lb [kill:lb] lb2', '-kill:lb [] lb2']],
  [
    '[kill:rs1, kill:lb]',
    ['+kill:rs1 [kill:rs1]', '+kill:lb [kill:rs1,kill:lb] lb2', '-kill:lb [kill:rs1] lb2', '-kill:rs1 []'],
  ],
  // The backup is gone, so nothing can take over.
  [
    '[kill:lb2, kill:lb]',
    ['+kill:lb2 [kill:lb2]', '+kill:lb [kill:lb2,kill:lb]', '-kill:lb [kill:lb2]', '-kill:lb2 []'],
  ],
  [
    'kill:lb, during_recovery: { inject: kill:rs1 }',
    ['+kill:lb [kill:lb] lb2', '+kill:rs1 [kill:rs1] interrupts -kill:lb', '-kill:rs1 []'],
  ],
])('lists the changes, active faults and successors of %s', (step, expected) => {
  const phases = getPhases(createLab(step));
  const describeChange = ({ heals, fault }: (typeof phases)[0]) => `${heals ? '-' : '+'}${fault.text}`;
  const lines = phases.map((phase) => [
    describeChange(phase),
    `[${phase.active.map(({ fault }) => fault.text)}]`,
    ...phase.failovers.map(({ to }) => to.name),
    ...(phase.interrupted ? ['interrupts', describeChange(phase.interrupted)] : []),
  ]);
  expect(lines.map((words) => words.join(' '))).toEqual(expected);
  expect(new Set(phases.map(({ key }) => key)).size).toBe(phases.length);
});

it.each([
  ['[kill:rs1, kill:lb]', ['', 'master', '', 'responds']],
  ['kill:lb, during_recovery: { inject: kill:rs1 }', ['master', '', 'responds']],
])('checks the expectations of %s once all faults are active, and once none is', (step, expected) => {
  const phases = getPhases(createLab(`${step}, during: [master: lb2], healed: [responds: web]`));
  expect(phases.map(({ expectations }) => expectations.map(({ kind }) => kind).join())).toEqual(expected);
});

it('describes the state after each phase', () =>
  expect(getPhases(createLab('[kill:rs1, kill:lb]')).map(describePhase)).toEqual([
    'while rs1 is killed',
    'while rs1 is killed and lb is killed',
    'after lb is restarted, while rs1 is killed',
    'after rs1 is restarted',
  ]));

it.each([
  ['kill:rs1', { lab: { services: [{ realServers: [{ node: 'rs2' }] }] }, degraded: [], isAsDeclared: true }],
  ['kill:lb', { lab: { vrrp: [{ members: [{ node: 'lb2' }] }] }, hasSplitBrain: false }],
  ['kill:lb/keepalived, split_brain: true', { hasSplitBrain: true }],
  ['kill:rs1, outage: partial', { degraded: [{ client: 'client' }] }],
  ['kill:client', { degraded: [{ client: 'client' }] }],
  ['kill:rs1, during: [{ weight: none, real: rs2 }]', { isAsDeclared: false }],
  ['delay:rs1=100ms', { addedLatencyMs: expect.toSatisfy((ms) => ms >= 100) }],
])('predicts the state during %s, and a healthy one afterwards', (step, expected) => {
  const lab = createLab(step);
  const healthy = createHealthyState(lab);
  const [during, after] = getPhases(lab).map((phase) => predictState(healthy, phase, planAllowances(phase)));
  expect(during).toMatchObject(expected);
  expect({ ...after, description: '', keepsServers: false, isRecovered: false, checksEveryServer: true }).toEqual(
    healthy,
  );
});
