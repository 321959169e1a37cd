import { describe, expect, it } from 'vitest';
import { maxUnknownRecoveryMs } from '../../../src/verify/actions/outage.ts';
import {
  describeSamplingGaps,
  getProbeIntervalMs,
  listProbeSeries,
  listSampledServices,
} from '../../../src/verify/prediction/probe-series.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getPhases, listPhaseChecks } from '../../support/phases.ts';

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
    expect(new Set(all.map((series) => getProbeIntervalMs(all, [], series)))).toEqual(new Set([intervalMs]));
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
