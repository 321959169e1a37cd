import { describe, expect, it } from 'vitest';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import type { LabDeployment } from '../../../src/deploy/lab-state.ts';
import { findDeploymentProblems } from '../../../src/deploy/observe.ts';
import type { Container } from '../../../src/runtime/engine/engine.ts';
import { getContainerName } from '../../../src/runtime/engine/labels.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const lab = fnatLab();

function makeContainer(node: string | undefined, state: Container['state'] = 'running'): Container {
  const labels = { [LABEL.lab]: lab.name, [LABEL.node]: node ?? '' };
  return {
    id: node ?? 'fabric',
    name: getContainerName(lab.name, node),
    state,
    running: state === 'running',
    createdAtSeconds: 0,
    labels,
  };
}

/** An intact running lab with the given overrides. */
function makeRunningLab(overrides: Partial<LabDeployment> = {}): LabDeployment {
  const nodes = new Map(lab.nodes.map((n) => [n.name, makeContainer(n.name)]));
  const fabric = makeContainer(undefined);
  return {
    name: lab.name,
    lab,
    fabric,
    createdBy: 'process 1 on here',
    nodes,
    containers: [fabric, ...nodes.values()],
    ...overrides,
  };
}

/** A running lab with the given properties omitted. */
function runningLabWithout<K extends keyof LabDeployment>(...names: readonly K[]): LabDeployment {
  return Object.fromEntries(
    Object.entries(makeRunningLab()).filter(([k]) => !names.includes(k as K)),
  ) as unknown as LabDeployment;
}

describe('broken lab detection', () => {
  it('reports nothing for an intact lab', () => expect(findDeploymentProblems(makeRunningLab())).toEqual([]));

  it.each([
    ['its fabric container was removed', runningLabWithout('fabric', 'lab')],
    ['it was created by another version of lvslab', runningLabWithout('lab')],
    ['its fabric container has exited', makeRunningLab({ fabric: makeContainer(undefined, 'exited') })],
  ] as const)('suggests a repair when %s', (problem, broken) =>
    expect(findDeploymentProblems(broken)).toEqual([
      {
        problem: expect.stringContaining(problem),
        fix: expect.stringMatching(/`lab up .* to recreate the lab.*`lab down/),
      },
    ]),
  );

  it('reports an interrupted start', () => {
    expect(findDeploymentProblems(makeRunningLab(), 'all')[0]?.problem).toBe(
      'its start-up did not finish: process 1 on here started it and then exited',
    );
    expect(findDeploymentProblems(makeRunningLab(), ['rs1']).map((b) => b.problem)).toEqual([
      'node rs1 was interrupted during start-up',
    ]);
  });

  it('reports each stopped or missing node', () => {
    const nodes = new Map(makeRunningLab().nodes);
    nodes.delete('rs2');
    nodes.set('rs1', makeContainer('rs1', 'exited'));
    expect(findDeploymentProblems(makeRunningLab({ nodes, name: 'second' }))).toEqual([
      {
        problem: 'node rs1 is not running',
        fix: expect.stringContaining('`lab logs second rs1` shows its last output'),
      },
      {
        problem: 'the container of node rs2 was removed',
        fix: 'run `lab up fnat-keepalived --name second` to recreate it',
      },
    ]);
  });
});
