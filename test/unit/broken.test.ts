import { describe, expect, it } from 'vitest';
import type { Container } from '../../src/engine/engine.ts';
import { containerName } from '../../src/engine/labels.ts';
import { LABEL } from '../../src/model/docker-labels.ts';
import { brokenOf } from '../../src/plan/broken.ts';
import type { LabDeployment } from '../../src/plan/lab-state.ts';
import { fnatLab } from './lab.ts';

const lab = fnatLab();

function container(node: string | undefined, state: Container['state'] = 'running'): Container {
  const labels = { [LABEL.lab]: lab.name, [LABEL.node]: node ?? '' };
  return {
    id: node ?? 'fabric',
    name: containerName(lab.name, node),
    state,
    running: state === 'running',
    created: 0,
    labels,
  };
}

/** An intact running lab with the given overrides. */
function running(change: Partial<LabDeployment> = {}): LabDeployment {
  const nodes = new Map(lab.nodes.map((n) => [n.name, container(n.name)]));
  const fabric = container(undefined);
  return {
    name: lab.name,
    lab,
    fabric,
    by: 'process 1 on here',
    nodes,
    containers: [fabric, ...nodes.values()],
    ...change,
  };
}

/** A running lab with the given properties omitted. */
function without<K extends keyof LabDeployment>(...names: readonly K[]): LabDeployment {
  return Object.fromEntries(
    Object.entries(running()).filter(([k]) => !names.includes(k as K)),
  ) as unknown as LabDeployment;
}

describe('broken lab detection', () => {
  it('reports nothing for an intact lab', () => expect(brokenOf(running())).toEqual([]));

  it.each([
    ['its fabric is gone', without('fabric', 'lab')],
    ['it was created by another version of lvslab', without('lab')],
    ['its fabric has ended', running({ fabric: container(undefined, 'ended') })],
  ] as const)('suggests a repair when %s', (what, broken) =>
    expect(brokenOf(broken)).toEqual([
      {
        problem: expect.stringContaining(what),
        fix: expect.stringMatching(/`lab up .* starts the lab over.*`lab down/),
      },
    ]),
  );

  it('reports an interrupted start', () => {
    expect(brokenOf(running(), 'all')[0]?.problem).toBe(
      'it was never finished: process 1 on here started it, and has ended',
    );
    expect(brokenOf(running(), ['rs1']).map((b) => b.problem)).toEqual(['the start of node rs1 was interrupted']);
  });

  it('reports each stopped or missing node', () => {
    const nodes = new Map(running().nodes);
    nodes.delete('rs2');
    nodes.set('rs1', container('rs1', 'ended'));
    expect(brokenOf(running({ nodes, name: 'second' }))).toEqual([
      {
        problem: 'node rs1 is not running',
        fix: expect.stringContaining('`lab logs second rs1` shows its last output'),
      },
      {
        problem: 'node rs2 is gone: its container was removed',
        fix: '`lab up fnat-keepalived --name second` recreates it',
      },
    ]);
  });
});
