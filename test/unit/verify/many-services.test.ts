import { describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { withServerPools } from '../../../src/cluster/server-pools.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getHostName, getNode, listServices, requireDefined } from '../../../src/core/model/lookup.ts';
import { ALIKE_SERVICES, isServiceContract } from '../../../src/core/model/service-classes.ts';
import type { FaultStep, Step } from '../../../src/core/model/step.ts';
import { withSharedKernel } from '../../../src/deploy/virtual-lab.ts';
import { maxUnknownRecoveryMs } from '../../../src/verify/actions/outage.ts';
import { waitForFailingServers } from '../../../src/verify/actions/proxies.ts';
import { toHops } from '../../../src/verify/analysis/hops.ts';
import type { Testbed } from '../../../src/verify/collect/testbed.ts';
import {
  describeSamplingGaps,
  getProbeIntervalMs,
  listProbeSeries,
  listSampledServices,
  needsConnectionToEachServer,
} from '../../../src/verify/prediction/probe-series.ts';
import { declareStepChecks, planStep } from '../../../src/verify/steps/plan.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderManyServices, renderManyVips, renderPair } from '../../support/keepalived-configs.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getPhases, listPhaseChecks } from '../../support/phases.ts';
import { buildRecording, tcpPacket } from '../../support/recording.ts';

/** Builds a lab whose services differ only in their port, except that the last has another server. */
function createLab(count: number, stepKey = '') {
  const formatService = (_: unknown, i: number) =>
    `  s${i}: { vip: 10.0.0.100, port: ${80 + i}, mode: dr, reals: { rs1: 1, ${i === count - 1 ? 'rs3' : 'rs2'}: 1 } }`;
  return labFromYaml(`lab: many
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
  rs2: { kind: realserver, lan: 10.0.0.3 }
  rs3: { kind: realserver, lan: 10.0.0.4 }
services:
${Array.from({ length: count }, formatService).join('\n')}
scenario:
  - fault: { inject: drain:rs1, ${stepKey} }
`);
}

describe('a lab with many services', () => {
  it.each([
    [4, 100, undefined],
    [8, 200, 'shorter than 200 ms: 8 services share the probe'],
    [9, 900, 'shorter than 900 ms: 9 services share the probe'],
    [40, 2000, 'shorter than 2.00 s: 40 services share the probe'],
  ])('probes each of %i every %i ms, and states a longer gap', (count, intervalMs, gap) => {
    const lab = createLab(count);
    const all = listProbeSeries(lab);
    expect(new Set(all.map((series) => getProbeIntervalMs(lab, all, [], series)))).toEqual(new Set([intervalMs]));
    expect(describeSamplingGaps(lab)[0]).toEqual(gap && expect.stringContaining(gap));
  });

  it.each([
    [8, '', []],
    [9, '', ['s1', 's2', 's3', 's4', 's5', 's6', 's7']],
    [9, 'service: s3', ['s1', 's2', 's4', 's5', 's6', 's7']],
    [9, 'flow: survives', []],
  ])('of %i samples in a step with "%s" the services %j', (count, key, expected) => {
    const lab = createLab(count, key);
    expect(lab.scenario.flatMap((step) => listSampledServices(lab, step))).toEqual(expected);
  });

  it('requests every service during a fault, and tests one of each shape in full', () => {
    const lab = createLab(9);
    const listSubjects = (id: string) =>
      listPhaseChecks(lab).map((checks) => checks.flatMap((check) => (check.id === id ? check.subject : [])));
    const all = lab.services.map(({ name }) => name);
    expect(listSubjects('service.servers')).toEqual([all, all]);
    expect(listSubjects('service.integrity')).toEqual([
      ['s0', 's8'],
      ['s0', 's8'],
    ]);
    expect(describeSamplingGaps(lab)[1]).toContain('7 of 9 services during faults');
  });
});

describe('a derived scenario with many services', () => {
  const importLab = (files: Readonly<Record<string, string>>) =>
    withSharedKernel(withServerPools(importFixture(files).lab));
  const listSubjects = (lab: Lab, id: string, matches: (step: Step) => boolean) =>
    lab.scenario
      .filter(matches)
      .flatMap((step) => declareStepChecks(lab, step).flatMap((check) => (check.id === id ? check.subject : [])));
  const injects = (text: string) => (step: Step) => step.kind === 'fault' && step.faults[0].text === text;

  it('has the same steps and checks, however many services are alike', () => {
    const countChecks = (lab: Lab) => lab.scenario.map((step) => declareStepChecks(lab, step).length);
    expect(countChecks(importLab(renderManyVips(36)))).toEqual(countChecks(importLab(renderManyVips(12))));
  });

  it('checks the table, the health checks and the servers of every service at the start', () => {
    const lab = importLab(renderManyServices(21));
    for (const id of ['table.servers', 'table.weight', 'health.result', 'service.responds', 'service.servers'])
      expect(listSubjects(lab, id, isServiceContract), id).toEqual(['tcp8000', ALIKE_SERVICES]);
  });

  it('has one full contract of each class, and says so', () => {
    const lab = importLab(renderManyServices(21));
    expect(listSubjects(lab, 'service.integrity', isServiceContract)).toEqual(['tcp8000']);
    expect(describeSamplingGaps(lab).join()).toContain('20 of 21 services');
    expect(listSubjects(importLab(renderManyServices(8)), 'service.integrity', isServiceContract)).toHaveLength(8);
  });

  it('requests every service on the backup, and after the failback', () => {
    const subjects = listSubjects(importLab(renderManyServices(21)), 'service.responds', injects('kill:lb1'));
    expect(subjects).toEqual(['tcp8000', ALIKE_SERVICES, 'tcp8000', ALIKE_SERVICES]);
  });

  it('measures the failover of another service if the representative does not work', () => {
    const lab = importLab(renderManyVips(12));
    const step = requireDefined(lab.scenario.find(injects('kill:lb1')), 'failover');
    const checks = planStep(lab, step, ['tcp80-12']).stages.flatMap((stage) => stage.checks);
    expect(checks.filter(({ id }) => id === 'failover.outage').map(({ subject }) => subject)).toEqual(['tcp80-11']);
  });

  it('requests the alike services before it asks for their VIPs, which would correct a stale neighbour entry', () => {
    const lab = importLab(renderManyVips(12));
    const step = requireDefined(lab.scenario.find(injects('kill:lb1')), 'failover');
    const ids = declareStepChecks(lab, step).flatMap(({ id, subject }) => (subject === ALIKE_SERVICES ? id : []));
    expect(ids.slice(0, 3)).toEqual(['service.responds', 'vip.arp', 'service.servers']);
  });

  it('serves the real servers of a pool from one process, and gives each the frames with its address', () => {
    const lab = importLab(renderManyServices(21));
    const pool = getNode(lab, 'rs4');
    expect(Object.keys(buildNodeConfig(lab, pool).programs)).toHaveLength(1);
    const mac = pool.interfaces[0]?.mac ?? '';
    const frames = [tcpPacket(0, { srcMac: mac, src: '10.41.0.29', dstMac: mac, dst: '10.41.0.30' })];
    expect(toHops(buildRecording(lab), frames)).toMatchObject([{ from: 'rs9', to: 'rs10' }]);
  });

  it('pools the servers of DR services, but never two of one service', () => {
    const lab = importLab(renderManyVips(36));
    expect(lab.nodes.filter(({ kind }) => kind === 'realserver')).toHaveLength(4);
    for (const { realServers } of lab.services)
      expect(new Set(realServers.map(({ node }) => getHostName(lab, node))).size).toBe(2);
  });
});

describe('an outage that no tracker ends', () => {
  const createProxyLab = (otherProgram: string) => ({
    ...labFromYaml(`lab: proxy
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb1: { kind: director, lan: 10.0.0.11, programs: { proxy: { command: proxy, ready: "tcp:80" }${otherProgram} } }
  lb2: { kind: director, lan: 10.0.0.12 }
  rs1: { kind: host, lan: 10.0.0.21, serve: [80/tcp] }
vrrp: { VI: { on: lan, id: 1, priorities: { lb1: 100, lb2: 90 }, addresses: [10.0.0.100] } }
`),
    proxyTimers: { removalMs: 36_000, timeoutMs: 66_000, recoveryMs: 36_000 },
  });

  it.each([
    ['hang:lb1/proxy', '', [5000, 86_000]],
    ['hang:lb1/proxy', ', watchdog: { command: watchdog }', [20_000, 86_000]],
    ['kill:rs1', '', [86_000, 86_000]],
  ])('of %s%s waits only for the timers that still run', (fault, otherProgram, expectedMs) => {
    const lab = createProxyLab(otherProgram);
    const nodes = lab.nodes.map(({ programs, ...node }) => ({
      ...node,
      ...(programs && { programs: programs.map((program) => ({ ...program, configPaths: ['/etc/proxy.conf'] })) }),
    }));
    expect(getPhases({ ...lab, nodes }, fault).map(maxUnknownRecoveryMs)).toEqual(expectedMs);
  });
});

it.each([
  [['UP', 'UP 2/3'], 1, 0],
  [['UP 2/3', 'UP 1/3', 'DOWN', 'DOWN'], 3, 3000],
])('with the statuses %j, HAProxy is asked %i times, and then watched for %i ms', async (statuses, count, watchMs) => {
  const seen = { count: 0, watchMs: 0 };
  const testbed = {
    lab: { proxies: [{ node: 'lb1', program: 'haproxy' }] },
    tryRun: async () => ({ stdout: `# status,addr,\n${statuses[seen.count++]},10.40.0.21:80,\n` }),
    poll: async (isDone: () => Promise<boolean>) => {
      while (!(await isDone()));
    },
    sleep: async (ms: number) => {
      seen.watchMs += ms;
    },
  };
  await waitForFailingServers(testbed as unknown as Testbed, []);
  expect(seen).toEqual({ count, watchMs });
});

describe('a pair of proxies with several listeners', () => {
  const renderListener = (port: number) => {
    const hosts = port < 82 ? [21, 22] : [23, 24];
    const servers = hosts.map((host) => `  server s${host} 10.40.0.${host}:${port} check\n`).join('');
    return `listen web${port}\n  bind :${port}\n  mode http\n${servers}`;
  };
  const importPorts = (...ports: number[]) =>
    importFixture({ ...renderPair(renderInstance), 'haproxy.cfg': ports.map(renderListener).join('') }).lab;
  const findStep = (lab: Lab, fault: string) =>
    requireDefined(
      lab.scenario.find((step): step is FaultStep => step.kind === 'fault' && step.faults[0].text === fault),
      fault,
    );
  const listChecked = (lab: Lab, fault: string, id: string) => [
    ...new Set(declareStepChecks(lab, findStep(lab, fault)).flatMap((check) => (check.id === id ? check.subject : []))),
  ];
  const ALL = ['port80', 'port81', 'port82', 'port83'];

  it.each([
    ['kill:lb1', ALL, ALL],
    ['stop:lb1/haproxy', ['port80'], ALL],
    ['stop:rs3/responder', ['port82'], ['port82', 'port83']],
  ])('checks in full during %s the services %j, and requests %j', (fault, inFull, requested) => {
    const lab = importPorts(80, 81, 82, 83);
    expect(listChecked(lab, fault, 'service.integrity')).toEqual(inFull);
    expect(listChecked(lab, fault, 'service.servers')).toEqual(requested);
    expect(describeSamplingGaps(lab).join()).toContain('other than the loss of a director');
  });

  it('checks a few services in full in every step', () => {
    expect(listChecked(importPorts(80, 81, 82), 'stop:rs3/responder', 'service.integrity')).toHaveLength(3);
  });

  it.each([
    ['kill:lb1', [false, false]],
    ['stop:rs3/responder', [false, true]],
    ['reload:lb1/haproxy', [true, true]],
  ])('holds a connection to each server during %s: %j', (fault, expected) => {
    const lab = importPorts(80, 82);
    const step = findStep(lab, fault);
    expect(listServices(lab).map((service) => needsConnectionToEachServer(lab, step, service))).toEqual(expected);
  });
});
