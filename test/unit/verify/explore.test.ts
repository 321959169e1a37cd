import { describe, expect, it } from 'vitest';
import { listSingleFaults, parseFaultOrThrow } from '../../../src/cluster/faults/enumerate.ts';
import { readLab } from '../../../src/config/read.ts';
import { type CheckResult, countResults } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import type { FaultStep } from '../../../src/core/model/step.ts';
import { listDisconnectedClients } from '../../../src/verify/prediction/probe-series.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { explore, listFaultPairs } from '../../../src/verify/scenario/explore.ts';

function load(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`);
  if (!lab.ok) throw new Error(`${name} is invalid`);
  return lab.value;
}

it.each([
  ['fnat-keepalived', ['kill:lb1'], false],
  ['fnat-keepalived', ['kill:lb1', 'kill:rs1'], false],
  ['fnat-keepalived', ['kill:lb1', 'hang:lb2/keepalived'], true],
  ['fnat-keepalived', ['kill:rs1', 'cut:rs2'], true],
  ['fnat-ospf', ['cut:lb1@lan'], false],
  ['fnat-ospf', ['cut:lb1@lan', 'cut:switch@link2'], true],
  ['fnat-ospf', ['cut:switch@net'], true],
  ['dr-one-arm', ['pause:lb'], true],
])('%s with %j is disconnected: %s', (name, texts, expected) => {
  const lab = load(name);
  const faults = texts.map((text) => parseFaultOrThrow(lab, text));
  expect(listDisconnectedClients(lab, faults).length > 0).toBe(expected);
});

describe('explore', () => {
  const lab = load('fnat-keepalived');
  const singles = listSingleFaults(lab);

  it('kills, hangs and cuts everything but clients', () => {
    expect(singles.map(({ text }) => text).filter((text) => /lb1|client/.test(text))).toEqual([
      'kill:lb1',
      'pause:lb1',
      `cut:lb1@${lab.segments[0]?.name}`,
      'kill:lb1/keepalived',
      'hang:lb1/keepalived',
    ]);
  });

  it('orders pairs by the seed', () => {
    expect(listFaultPairs(lab, singles, 1)).toEqual(listFaultPairs(lab, singles, 1));
    expect(listFaultPairs(lab, singles, 1)).not.toEqual(listFaultPairs(lab, singles, 2));
  });

  it('pairs only faults that pass alone, and lists lasting outages first', async () => {
    const runStep = async ({ faults }: FaultStep) => {
      const isDown = ['hang:rs2/nginx', 'kill:lb1,kill:rs1'].includes(faults.map(({ text }) => text).join());
      const outcome = isDown
        ? { verdict: 'failed', metrics: { lost: 9 } }
        : { verdict: 'passed', metrics: { outageMs: 5 } };
      const results = [{ id: 'fault.outage', subject: 'web', actual: 'down', ...outcome }] as unknown as CheckResult[];
      return { report: { results: results as Report['results'], counts: countResults(results) } as Report, folder: '' };
    };
    const { trials, untriedPairs } = await explore(lab, {
      runStep,
      forEach: (items, work) => Promise.all(items.map(work)),
      pairsBudgetMs: Infinity,
      seed: 1,
      emit: () => undefined,
    });
    expect(trials.filter(({ verdict }) => verdict === 'failed')).toEqual(trials.slice(0, 2));
    expect(trials.slice(0, 2).map(({ step }) => step)).toEqual([
      '- fault: { inject: hang:rs2/nginx }',
      '- fault: { inject: [ kill:lb1, kill:rs1 ] }',
    ]);
    expect(trials.filter(({ faults }) => faults.includes('hang:rs2/nginx'))).toHaveLength(1);
    expect(untriedPairs).toBe(0);
  });
});

it('expects a sorry server to take the place of the last real server', () => {
  const lab = load('dr-one-arm');
  const faults = ['kill:rs1'].map((text) => parseFaultOrThrow(lab, text));
  const withSorry = (hasSorry: boolean): Lab => ({
    ...lab,
    services: lab.services.map(({ realServers: [first, second], ...service }) => ({
      ...service,
      realServers: first ? [first] : [],
      ...(hasSorry && second && { sorry: second }),
    })),
  });
  expect(listDisconnectedClients(withSorry(false), faults)).toHaveLength(1);
  expect(listDisconnectedClients(withSorry(true), faults)).toEqual([]);
});
