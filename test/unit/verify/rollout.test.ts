import { describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { withSharedStandIns } from '../../../src/cluster/versions.ts';
import { getRequestLabel, mapVersions, type Snapshot } from '../../../src/core/model/change.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, requireDefined } from '../../../src/core/model/lookup.ts';
import { listRolloutStages } from '../../../src/report/change/rollout.ts';
import type { ChangedLine } from '../../../src/verify/change/lines.ts';
import { buildRolloutLab } from '../../../src/verify/change/rollout.ts';
import type { KeyedResult, VersionRun } from '../../../src/verify/change/runs.ts';
import { planComparison } from '../../../src/verify/change/scenarios.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderManyServices, renderVirtualServer } from '../../support/keepalived-configs.ts';

function createRun(lab: Lab, results: readonly object[] = []): VersionRun {
  return { lab, results, report: {} } as unknown as VersionRun;
}

/** Returns the rollout of another scheduler to a pair. */
function buildRollout(status = 200): Lab {
  const old = loadLab('nat-keepalived');
  const labs = { old, new: { ...old, services: old.services.map((s) => ({ ...s, scheduler: 'wlc' as const })) } };
  const planned = planComparison(labs, undefined);
  const getSnapshot = (version: string): Snapshot => {
    const responses = old.services.map((s) => [getRequestLabel(s), { status: version === 'new' ? status : 200 }]);
    return { responses: Object.fromEntries(responses), settings: {}, owners: {} };
  };
  const runs = mapVersions((version) => createRun(planned[version]));
  return buildRolloutLab(labs, runs, mapVersions(getSnapshot), []);
}

describe('the plan of a rollout', () => {
  it('has both invariants and an outage in every phase', () => {
    const lab = buildRollout();
    const phases = lab.scenario.map((step) => {
      const ids = declareStepChecks(lab, step).map(({ id }) => id);
      const count = (id: string) => ids.filter((one) => one === id).length;
      expect(ids.some((id) => id.endsWith('.outage'))).toBe(true);
      expect(count('cluster.stable')).toBe(count('service.available'));
      return `${'stage' in step && step.stage} ${count('service.available')}`;
    });
    expect(phases).toEqual([
      'install 1',
      'failover 2',
      'install 1',
      'compare 1',
      'install 1',
      'install 1',
      'compare 1',
    ]);
  });

  it('permits an update no loss', () => {
    const lab = buildRollout();
    const checks = lab.scenario.slice(0, 1).flatMap((step) => declareStepChecks(lab, step));
    expect(checks.find(({ id }) => id === 'fault.outage')?.expected).toMatch(/^no requests are lost/);
  });

  it('says so if no service works in both versions', () => {
    const lab = buildRollout(0);
    for (const step of lab.scenario)
      expect(declareStepChecks(lab, step).map(({ id }) => id)).toContain('rollout.traffic');
  });
});

describe('the report of a rollout', () => {
  const fail = (lab: Lab, index: number, id: string, more: Partial<KeyedResult> = {}) => {
    const definition = lab.scenario[index];
    return {
      id,
      verdict: 'failed',
      actual: id,
      step: `${index}`,
      stepKey: `${index}`,
      definition,
      isHealed: false,
      ...more,
    };
  };

  it('fails for a late transition, unless the old version is unstable without any change', () => {
    const lab = buildRollout();
    const flap = (...unstable: string[]) => createRun(lab, [fail(lab, 0, 'cluster.stable', { about: { unstable } })]);
    const old = createRun(lab, [
      fail(lab, 0, 'cluster.stable', {
        definition: { kind: 'contract', service: 'web' },
        about: { unstable: ['web'] },
      }),
    ]);
    expect(listRolloutStages(flap('web'), createRun(lab))).toMatchObject([{ kind: 'failed', names: ['rollout'] }]);
    expect(listRolloutStages(flap('web'), old)).toEqual([]);
    expect(listRolloutStages(flap('web', 'VI'), old)).toMatchObject([{ kind: 'failed' }]);
  });

  it('does not let `--accept restart` cover a service that stays down', () => {
    const lab = buildRollout();
    const getNames = (metrics: Record<string, number>) => {
      const results = [fail(lab, 0, 'fault.outage', { metrics }), fail(lab, 0, 'rollout.applied')];
      return listRolloutStages(createRun(lab, results), createRun(lab))[0]?.names;
    };
    expect(getNames({ lost: 5, outageMs: 100 })).toEqual(['restart']);
    expect(getNames({ lost: 5 })).toEqual(['rollout']);
  });
});

describe('the nodes of a rollout', () => {
  it('load only the firewall rules of their own version', () => {
    const conf = renderInstance(100) + renderVirtualServer();
    const old = importFixture({ 'k.conf': conf, rules: '*filter\n-A INPUT -j ACCEPT\nCOMMIT\n' }).lab;
    const current = importFixture({ 'k.conf': conf, rules: 'add table ip t\n' }).lab;
    const labs = withSharedStandIns({ old, new: current });
    const listLoaders = (lab: Lab) =>
      getNode(lab, 'lb1')
        .preparation?.join('\n')
        .match(/iptables-restore|nft/g);
    expect(listLoaders(labs.old)).toEqual(['iptables-restore']);
    expect(listLoaders(labs.new)).toEqual(['nft']);
  });

  it('serve a page with the texts that both versions look for', () => {
    const importExpecting = (text: string) => {
      const check = `HTTP_GET {\n url {\n path /health\n regex ${text}\n }`;
      return importFixture({ 'k.conf': renderVirtualServer().replaceAll('TCP_CHECK {', check) }).lab;
    };
    const labs = withSharedStandIns({ old: importExpecting('alive'), new: importExpecting('ready') });
    for (const lab of [labs.old, labs.new])
      expect(getNode(lab, 'rs1').pages).toMatchObject([{ content: expect.stringMatching(/alive\s+ready/) }]);
  });
});

it('tests only the service and the server that a line of a large lab affects', () => {
  const { lab } = importFixture(renderManyServices(9));
  const service = requireDefined(lab.services[4], 'service');
  const server = requireDefined(service.realServers[1], 'server').node;
  const line = { services: [getRequestLabel(service)], servers: [server] } as unknown as ChangedLine;
  const planned = planComparison({ old: lab, new: lab }, [line]).new;
  expect(planned.scenario).toMatchObject([
    { kind: 'change' },
    { kind: 'contract', service: service.name },
    { kind: 'fault', faults: [{ kind: 'stop', node: server }], services: [service.name] },
  ]);
});
