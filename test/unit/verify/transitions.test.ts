import { expect, it } from 'vitest';
import type { Transition } from '../../../src/verify/analysis/transitions.ts';
import { matchesAny, readTransitions } from '../../../src/verify/analysis/transitions.ts';
import { getTimerCycleMs, listPermittedTransitions } from '../../../src/verify/prediction/transitions.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { getPhases } from '../../support/phases.ts';
import { faultLab, probedLab } from '../../support/probe-samples.ts';
import { buildRecording, routeEntry } from '../../support/recording.ts';

const HEALTH = 'health: { tcp: 1s, interval: 2s }';

/** Names each transition after the director or real server that goes up (+) or down (-). */
const TRANSITIONS = ['lb', 'lb2', 'rs1', 'rs2'].flatMap((node) =>
  [true, false].map((isUp): Transition => {
    const base = { isUp, timeUs: 0, text: `${isUp ? '+' : '-'}${node}` };
    return node.startsWith('lb')
      ? { ...base, signal: 'master', subject: 'VI', director: node }
      : { ...base, signal: 'weight', subject: 'web', director: 'lb2', server: node };
  }),
);

it.each([
  ['kill:lb', '', '-lb +lb2', '+lb -lb2'],
  ['kill:lb', 'preempt: false', '-lb +lb2', ''],
  ['kill:lb, during: [master: lb2]', '', '-lb +lb2', '+lb -lb2'],
  ['kill:rs1', '', '-rs1', '+rs1'],
  ['kill:rs1', 'track: [{ script: check, interval: 1s }]', '+lb -lb +lb2 -lb2 -rs1', '+lb -lb +lb2 -lb2 +rs1'],
  ['kill:rs1, during: [{ weight: none, real: rs1 }]', '', '-rs1', '+rs1'],
  ['kill:rs1, during: [{ weight: none, real: rs2 }]', '', '-rs1 +rs2 -rs2', '+rs1 +rs2 -rs2'],
  ['reload:lb/keepalived', '', '', ''],
  ['loss:rs1', '', '+rs1 -rs1', '+rs1 -rs1'],
  ['loss:lb', '', '+lb -lb +lb2 -lb2', '+lb -lb +lb2 -lb2'],
  ['kill:client', '', '', ''],
  ['kill:lb, during_recovery: { inject: kill:rs1 }', '', '-lb +lb2', '+lb -lb +lb2 -lb2 +rs1 -rs1', '+rs1'],
])('%s with { %s } permits only its own transitions in each phase', (step, vrrp, ...expected) => {
  const permitted = getPhases(faultLab(step, { service: HEALTH, vrrp })).map((phase) =>
    TRANSITIONS.filter((t) => matchesAny(t, listPermittedTransitions(phase))).map(({ text }) => text),
  );
  expect(permitted.map((names) => names.join(' '))).toEqual(expected);
});

it.each([
  ['kill:lb1', [true, false]],
  ['kill:lb2', [false, false]],
  ['kill:rs1', [false, false]],
])('%s permits the removal of lb1 as a next hop, and its return: %j', (fault, expected) => {
  const lab = getCatalogueLab('dr-bgp');
  const both = ['172.20.0.2', '172.20.0.6'];
  const entries = [both, both.slice(1), both].map((hops, i) => routeEntry('switch', '198.51.100.7', hops, i));
  const transitions = readTransitions(buildRecording(lab, { entries }), 0);
  expect(transitions.map((t) => matchesAny(t, listPermittedTransitions(getPhases(lab, fault)[0])))).toEqual(expected);
});

it.each([
  ['', '', 0],
  [HEALTH, '', 3000],
  [HEALTH, 'track: [{ script: check, interval: 2s, fall: 3 }]', 12_000],
])('a state with { %s } and { %s } must last for %d ms', (service, vrrp, ms) =>
  expect(getTimerCycleMs(probedLab('', { service, vrrp }))).toBe(ms),
);
