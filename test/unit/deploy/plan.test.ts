import { describe, expect, it } from 'vitest';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import type { LabDeployment } from '../../../src/deploy/lab-state.ts';
import { diffLabs, formatPlan, planRemoval, reconcile } from '../../../src/deploy/reconcile.ts';
import type { Container } from '../../../src/runtime/engine/engine.ts';
import { getContainerName } from '../../../src/runtime/engine/labels.ts';
import { buildLinkBatch, verifyWiring } from '../../../src/runtime/fabric/wiring.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const lab = fnatLab();
const kernels = new Map(lab.nodes.map((n) => [n.name, n.kind === 'director' ? ('uml' as const) : ('host' as const)]));

function fakeContainer(node: string | undefined, running = true): Container {
  const name = getContainerName(lab.name, node);
  return {
    id: `id-${node ?? 'fabric'}`,
    name,
    running,
    state: running ? 'running' : 'exited',
    createdAtSeconds: 0,
    labels: { [LABEL.lab]: lab.name, [LABEL.node]: node ?? '', ...(node ? { [LABEL.fabric]: 'id-fabric' } : {}) },
  };
}

function fakeRunningLab(
  nodes: readonly string[],
  options: { ended?: readonly string[]; fabric?: boolean; fabricEnded?: boolean } = {},
): LabDeployment {
  const fabric = options.fabric === false ? undefined : fakeContainer(undefined, !options.fabricEnded);
  const list = nodes.map((n) => [n, fakeContainer(n, !options.ended?.includes(n))] as const);
  return {
    name: lab.name,
    nodes: new Map(list),
    containers: [...(fabric ? [fabric] : []), ...list.map(([, c]) => c)],
    ...(fabric ? { fabric, lab } : {}),
  };
}

const ALL_NODES = lab.nodes.map((n) => n.name);

describe('deployment plan', () => {
  it('creates the fabric, then the nodes, then the links for a new lab', () => {
    expect(
      formatPlan(reconcile(lab, kernels, fakeRunningLab([], { fabric: false }))),
    ).toBe(`1 create-fabric lvslab.fnat-keepalived  (new)
2 lock lvslab.fnat-keepalived  (new)
2 create client kernel=host  (new)
2 create lb1 kernel=uml  (new)
2 create lb2 kernel=uml  (new)
2 create rs1 kernel=host  (new)
2 create rs2 kernel=host  (new)
3 start client  (new)
3 start lb1  (new)
3 start lb2  (new)
3 start rs1  (new)
3 start rs2  (new)
4 connect lvslab.fnat-keepalived client,lb1,lb2,rs1,rs2  (new)`);
  });

  it('is empty for a running lab', () => expect(reconcile(lab, kernels, fakeRunningLab(ALL_NODES))).toEqual([]));

  it('starts and reconnects only the node that exited', () => {
    expect(
      formatPlan(reconcile(lab, kernels, fakeRunningLab(ALL_NODES, { ended: ['lb1'] }))),
    ).toBe(`1 start lb1  (container exited)
2 connect lvslab.fnat-keepalived lb1  (links were lost with the network namespaces)`);
  });

  it('recreates a node whose container was removed', () => {
    expect(
      formatPlan(reconcile(lab, kernels, fakeRunningLab(ALL_NODES.filter((n) => n !== 'rs1')))),
    ).toBe(`1 create rs1 kernel=host  (container is missing)
2 start rs1  (new)
3 connect lvslab.fnat-keepalived rs1  (links were lost with the network namespaces)`);
  });

  it('recreates the lab when the fabric has exited, because its links are lost', () => {
    const plan = formatPlan(reconcile(lab, kernels, fakeRunningLab(ALL_NODES, { fabricEnded: true })));
    expect(plan).toContain('1 remove lvslab.fnat-keepalived.lb1  (fabric container exited)');
    expect(plan).toContain('3 create-fabric');
  });

  it('recreates nodes whose startup was interrupted', () => {
    expect(
      formatPlan(reconcile(lab, kernels, fakeRunningLab(ALL_NODES), { unfinished: ['rs1'] })),
    ).toBe(`1 remove lvslab.fnat-keepalived.rs1  (start-up was interrupted)
2 create rs1 kernel=host  (start-up was interrupted)
3 start rs1  (new)
4 connect lvslab.fnat-keepalived rs1  (links were lost with the network namespaces)`);
  });

  it('recreates the lab when its deployment was interrupted', () => {
    expect(formatPlan(reconcile(lab, kernels, fakeRunningLab(ALL_NODES), { unfinished: 'all' }))).toContain(
      '1 remove lvslab.fnat-keepalived.rs1  (start-up did not finish)',
    );
  });

  it('removes containers left over from another fabric with the same name', () => {
    const leftover = { ...fakeContainer('rs1'), id: 'id-left', labels: { [LABEL.fabric]: 'id-other' } };
    const existing = fakeRunningLab(ALL_NODES.filter((n) => n !== 'rs1'));
    const plan = reconcile(lab, kernels, { ...existing, containers: [...existing.containers, leftover] });
    expect(plan[0]).toEqual([expect.objectContaining({ op: 'remove', id: 'id-left' })]);
    expect(plan[1]).toEqual([expect.objectContaining({ op: 'create', target: 'rs1' })]);
  });

  it('recreates the lab with --recreate', () => {
    expect(formatPlan(reconcile(lab, kernels, fakeRunningLab(ALL_NODES), { recreate: true }))).toContain(
      '2 remove lvslab.fnat-keepalived  (--recreate)',
    );
  });

  it('removes nodes before their fabric', () => {
    expect(planRemoval(fakeRunningLab(['rs1']).containers).map((stage) => stage.map((op) => op.target))).toEqual([
      ['lvslab.fnat-keepalived.rs1'],
      ['lvslab.fnat-keepalived'],
    ]);
  });

  it('lists the differences from the running lab', () => {
    const modified = {
      ...lab,
      services: lab.services.map((s) => ({ ...s, scheduler: 'wrr' as const })),
      nodes: lab.nodes.slice(1),
      scenario: [],
    };
    expect(diffLabs(lab, modified)).toEqual([
      'node client was removed',
      'service web has changed',
      'the scenario has changed',
    ]);
    expect(diffLabs(lab, lab)).toEqual([]);
  });
});

describe('link setup', () => {
  const [client] = lab.nodes;
  const linkJson = (overrides: object) =>
    JSON.stringify([{ ifname: 'client.0', master: 'lan', flags: ['UP', 'LOWER_UP'], ...overrides }]);

  it('creates bridges and veth pairs with each peer in its node', () => {
    expect(
      buildLinkBatch(lab, [{ node: client as never, token: '', files: {} }], { bridges: true }),
    ).toBe(`link set lo up
link add name lan type bridge stp_state 0 forward_delay 0 mcast_snooping 0
link set dev lan up promisc on
link add client.0 type veth peer name eth0 address 02:00:c0:a8:64:92 netns /proc/self/fd/100
link set client.0 master lan up
`);
  });

  it.each([
    ['nothing for a correct link', linkJson({}), []],
    ['a missing link', '[]', ['client:eth0 is not connected']],
    ['a link on the wrong segment', linkJson({ master: 'wan' }), ['client:eth0 is connected to wan, not to lan']],
    [
      'a link whose peer is down',
      linkJson({ flags: ['UP'] }),
      ['client:eth0 is connected to lan, but the interface is down'],
    ],
  ])('reports %s', (_label, json, expected) => expect(verifyWiring([client as never], json)).toEqual(expected));
});
