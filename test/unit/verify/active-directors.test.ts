import { describe, expect, it } from 'vitest';
import { createFaultStep } from '../../../src/config/derive/scenario.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import type { FaultStep } from '../../../src/core/model/step.ts';
import { createChangeAction } from '../../../src/verify/actions/faults.ts';
import {
  createOpenAction,
  createPeerSyncAction,
  createWakeAction,
} from '../../../src/verify/actions/moved-connections.ts';
import { buildMovedConnectionsCheck } from '../../../src/verify/checks/availability/moved-connections.ts';
import { evaluateHashTables, isStarvation } from '../../../src/verify/checks/scheduling/hash-tables.ts';
import { planSchedulerChecks } from '../../../src/verify/checks/scheduling/scheduler.ts';
import { listPhases } from '../../../src/verify/prediction/phases.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { heldEntry } from '../../support/probe-samples.ts';
import { actionEntry, buildRecording } from '../../support/recording.ts';

const { syncSegment: _, ...declared } = getCatalogueLab('dr-bgp-sync');
const lab = { ...declared, hasDerivedScenario: true } as const;
const service = requireDefined(lab.services[0], 'service');

type Group = readonly [count: number, from: string, to: string, failure?: string];

function evaluate(
  fault: string,
  options: Partial<FaultStep>,
  groups: readonly Group[],
  { syncs = false, heals = false, idleMs = 1, held = [] as readonly RecordingEntry[] } = {},
) {
  const step = requireDefined(createFaultStep(lab, fault, options)[0], 'step');
  const phase = requireDefined(listPhases(lab, step)[Number(heals)], 'phase');
  const connections = groups.flatMap((group) => Array.from({ length: group[0] }, () => group));
  const before = connections.map(([, director], port) => ({ port, director }));
  const after = connections.map(([, , director, failure], port) => ({ port, director, failure }));
  const syncDaemons = syncs ? [{ role: 'master', options: '' }] : [];
  const entries = [
    actionEntry(createOpenAction(phase, service), before),
    actionEntry(createPeerSyncAction(phase), [{ director: 'lb1', hasSloppyTcp: false, syncDaemons }]),
    actionEntry(createChangeAction(phase), { startUs: 0, endUs: 0 }),
    ...held,
    actionEntry(createWakeAction(phase, service), after, idleMs),
  ];
  return buildMovedConnectionsCheck(phase, service).evaluate(buildRecording(lab, { entries }));
}

describe('the count of moved connections', () => {
  const LOST = { hazard: 'lost director' } as const;
  const BREAKS = { flow: 'breaks' } as const;
  const RESETS: readonly Group[] = [
    [60, 'lb1', 'lb2', 'reset'],
    [40, 'lb2', 'lb3', 'reset'],
    [100, 'lb3', 'lb3'],
  ];
  const RETURN: readonly Group[] = [
    [60, 'lb2', 'lb1', 'reset'],
    [140, 'lb3', 'lb3'],
  ];

  it('tells the unavoidable ones from the others', () =>
    expect(evaluate('kill:lb1', LOST, RESETS)).toMatchObject({
      verdict: 'measured',
      value: '50% of 200 connections moved (least 30%), 50% broke (least 30%)',
    }));

  it.each<[string, string, ...Parameters<typeof evaluate>]>([
    ['failed', 'sync daemons lose connections', 'kill:lb1', LOST, RESETS, { syncs: true }],
    ['failed', 'they stay on the dead director', 'kill:lb1', LOST, [[200, 'lb1', 'lb1', 'timeout']], { syncs: true }],
    ['passed', 'sync daemons keep them', 'kill:lb1', LOST, [[200, 'lb1', 'lb2']], { syncs: true }],
    ['warning', 'a restarted director has missed the sync', 'kill:lb1', LOST, RETURN, { syncs: true, heals: true }],
    ['failed', 'a drained one has', 'drain:lb1', { hazard: 'drained director' }, RETURN, { syncs: true, heals: true }],
    ['failed', 'the step requires survival', 'kill:lb1', { flow: 'survives' }, RETURN, { heals: true }],
    [
      'failed',
      'a drain leaves one connection',
      'drain:lb1',
      {},
      [
        [199, 'lb1', 'lb2'],
        [1, 'lb1', 'lb1'],
      ],
      {},
    ],
    ['inconclusive', 'none used the director', 'kill:lb1', { flow: 'survives' }, [[200, 'lb2', 'lb2']], {}],
    ['passed', 'only idle ones break, as the step requires', 'kill:lb1', BREAKS, RESETS, {}],
    ['failed', 'none breaks, although the step requires it', 'kill:lb1', BREAKS, [[200, 'lb1', 'lb2']], {}],
    [
      'measured',
      'only an active one breaks',
      'kill:lb1',
      BREAKS,
      [[200, 'lb1', 'lb2']],
      { held: [heldEntry(0, 5, 'reset')] },
    ],
    ['inconclusive', 'none could have broken', 'kill:lb1', BREAKS, [[200, 'lb2', 'lb2']], {}],
    ['inconclusive', 'too few opened', 'kill:lb1', { flow: 'survives' }, [[199, 'lb1', 'lb2']], {}],
    ['inconclusive', 'they may have expired', 'kill:lb1', { flow: 'survives' }, RESETS, { idleMs: 900_000 }],
  ])('is %s if %s', (verdict, _title, ...args) => expect(evaluate(...args).verdict).toBe(verdict));
});

describe('hash tables of 500 clients', () => {
  it.each([
    ['passed', 'sh', [250, 250]],
    ['failed', 'sh', [250, 251]],
    ['measured', 'mh', [250, 251]],
    ['failed', 'mh', [250, 280]],
    ['failed', 'mh', [0, 0]],
  ] as const)('are %s with %s if the directors give rs1 %j', (verdict, scheduler, counts) => {
    const tables = counts.map((count, n) => ({
      director: `lb${n + 1}`,
      choices: Array.from({ length: 500 }, (_, i) => (i < count ? 'rs1' : 'rs2')),
    }));
    expect(evaluateHashTables({ ...service, scheduler }, tables, service.realServers).verdict).toBe(verdict);
  });
});

it.each([
  [69, true],
  [1, false],
])('with %d of 150 servers unused by 4000 clients, starvation is %s', (count, expected) => {
  const realServers = Array(75)
    .fill(service.realServers)
    .flatMap((servers) => servers.slice(0, 2));
  expect(isStarvation({ ...service, realServers }, realServers.slice(0, count), 4000)).toBe(expected);
});

it('fails conhash if a server gets none of many clients', () => {
  const [stage] = planSchedulerChecks(lab, { ...service, scheduler: 'conhash' });
  const requests = Array.from({ length: 128 }, (_, i) => ({ ok: true, source: `10.21.0.${i}`, server: 'rs1' }));
  const entries = [actionEntry('test scheduler.conhash', { batches: [{ count: 128, requests }], excluded: 'rs1' })];
  const result = stage?.checks?.[0]?.evaluate(buildRecording(lab, { entries }));
  expect(result).toMatchObject({ verdict: 'failed', actual: 'rs1 ×128; no client went to rs2' });
});
