import { describe, expect, it } from 'vitest';
import { type CheckResult, countResults, type Diagnosis } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { findRoutingDomain, getServiceVrrpInstances, listServices } from '../../../src/core/model/lookup.ts';
import type { Service } from '../../../src/core/model/service.ts';
import type { Step } from '../../../src/core/model/step.ts';
import { formatTestResult } from '../../../src/report/terminal/result.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { selectOmittedServices } from '../../../src/verify/scenario/failing-services.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../support/keepalived-configs.ts';
import { observeAsHinted } from '../../support/proxy-observations.ts';

/** Imports a pair with the services tcp80 and tcp81, which have servers of their own. */
function importTwoServices(): Lab {
  const second = renderVirtualServer('', '10.40.0.100', ['10.40.0.23', '10.40.0.24']).replaceAll(' 80 ', ' 81 ');
  return importFixture({ 'a.conf': renderInstance(150) + renderVirtualServer() + second }).lab;
}

function createResult(id: CheckResult['id'], subject: string, verdict: CheckResult['verdict'], step = ''): CheckResult {
  return { id, subject, verdict, step, expected: '', actual: 'no response', evidence: [], ms: 0 };
}

function createResponses(first: CheckResult['verdict'], second: CheckResult['verdict']): readonly CheckResult[] {
  return [createResult('service.responds', 'tcp80', first), createResult('service.responds', 'tcp81', second)];
}

function findFailover({ scenario }: Lab): Step {
  return scenario.find((step) => step.kind === 'fault' && step.hazard === 'lost director') as Step;
}

describe('the services that faults leave out', () => {
  it.each([
    ['failed', 'passed', 'files', ['tcp80']],
    ['blocked', 'passed', 'files', ['tcp80']],
    ['inconclusive', 'inconclusive', 'files', ['tcp80', 'tcp81']],
    ['failed', 'failed', 'unknown', ['tcp80', 'tcp81']],
    ['failed', 'failed', 'files', []],
  ] as const)('after %s and %s requests with the cause %s are %j', (first, second, cause, expected) => {
    const diagnoses = [{ cause } as Diagnosis];
    expect(selectOmittedServices(importTwoServices(), createResponses(first, second), diagnoses)).toEqual(expected);
  });

  it('do not include one that has worked before', () => {
    const results = [...createResponses('passed', 'passed'), ...createResponses('failed', 'passed')];
    expect(selectOmittedServices(importTwoServices(), results, [])).toEqual([]);
  });

  it('are none without a master, or in a written scenario', () => {
    const lab = importTwoServices();
    const { hasDerivedScenario: _, ...written } = lab;
    const results = createResponses('failed', 'passed');
    expect(selectOmittedServices(lab, [...results, createResult('vrrp.master', 'FRONT', 'failed')], [])).toEqual([]);
    expect(selectOmittedServices(written, results, [])).toEqual([]);
  });
});

describe('a fault step without some services', () => {
  const listChecks = (lab: Lab, step: Step, omitted: readonly string[]) =>
    planStep(lab, step, omitted).stages.flatMap(({ checks }) => checks);
  const listInjectedNodes = (lab: Lab, omitted: readonly string[]) =>
    lab.scenario.flatMap((step) =>
      step.kind === 'fault' && listChecks(lab, step, omitted).some(({ id }) => id === 'fault.effect')
        ? step.faults[0].node
        : [],
    );

  it('has one check for each of them, and no other depends on them', () => {
    const lab = importTwoServices();
    const concerned = listChecks(lab, findFailover(lab), ['tcp81']).filter((check) =>
      [check, ...(check.requires ?? [])].some(({ subject }) => subject === 'tcp81'),
    );
    expect(concerned.map(({ id }) => id)).toEqual(['fault.ready']);
  });

  it('does not fail a server that only they have', () =>
    expect([...new Set(listInjectedNodes(importTwoServices(), ['tcp81']))].sort()).toEqual(['lb1', 'rs1', 'rs2']));

  it('is only the loss of the master if no service is left', () =>
    expect(listInjectedNodes(importTwoServices(), ['tcp80', 'tcp81'])).toEqual(['lb1']));
});

describe('a VIP that is not up', () => {
  function importRoutedVips(vips: readonly string[]): Lab {
    const routes = vips.map((vip) => `route ${vip} next-hop self;`).join(' ');
    const conf = `neighbor 2001:db8:8::1 {
  router-id 10.8.0.11; local-address 2001:db8:8::11; local-as 64512; peer-as 64513;
  family { ipv4 unicast; ipv6 unicast; }
  static { ${routes} }
}`;
    return importFixture({ 'exabgp.conf': conf }).lab;
  }

  function importTwoInstances(): Lab {
    const second = (renderInstance(150) + renderVirtualServer())
      .replace(/vrrp_instance \w+/, 'vrrp_instance OTHER')
      .replace(/virtual_router_id \d+/, 'virtual_router_id 77')
      .replaceAll('10.40.0.100', '10.40.0.101');
    return importFixture({ 'a.conf': renderInstance(150) + renderVirtualServer() + second }).lab;
  }

  it.each([
    ['of another family', 'bgp.nexthops', () => importRoutedVips(['192.0.2.7/32', '2001:db8::7/128'])],
    ['of the same family', 'bgp.nexthops', () => importRoutedVips(['192.0.2.7/32', '192.0.2.8/32'])],
    ['of another instance', 'vrrp.master', importTwoInstances],
  ] as const)('does not stop the faults for one %s', (_, id, importLab) => {
    const lab = importLab();
    const [down, up] = listServices(lab) as [Service, Service];
    const group = findRoutingDomain(lab, down.name) ?? getServiceVrrpInstances(lab, down)[0];
    const results = [
      createResult(id, group?.name ?? '', 'failed'),
      createResult('service.responds', down.name, 'failed'),
      createResult('service.responds', up.name, 'passed'),
    ];
    expect(selectOmittedServices(lab, results, [])).toEqual([down.name]);

    const checks = planStep(lab, findFailover(lab), [down.name]).stages.flatMap((stage) => stage.checks);
    const takeovers = checks.filter((check) => ['failover.nexthops', 'failover.master'].includes(check.id));
    expect(takeovers).toHaveLength(1);
    expect(takeovers[0]?.expected).not.toContain(down.vip);
  });
});

describe('the table of faults', () => {
  function format(lab: Lab, ofFailover: readonly CheckResult[]): string {
    const results = ofFailover.map((result) => ({ ...result, step: planStep(lab, findFailover(lab)).title }));
    const report = { ms: 1, nodes: [], diagnoses: [], results, counts: countResults(results) } as unknown as Report;
    return formatTestResult({ lab, report, roles: [], lintWarnings: [], exitCode: 1 }).join('\n');
  }

  it('has no row for a fault that was never injected', () => {
    const lab = importTwoServices();
    const output = format(lab, [
      ...createResponses('failed', 'failed'),
      createResult('fault.ready', lab.lab, 'blocked'),
    ]);
    expect(output).not.toContain('lb1 loses power');
    expect(output).toContain('error: ');
  });

  it.each([
    ['failover.master', { firstAdvertMs: 3600 }, 'the backup takes over after 3.6 s'],
    ['failover.nexthops', { convergenceMs: 900 }, 'the route is withdrawn after 0.9 s'],
  ] as const)('shows %s without requests as neither a pass nor a failure', (id, metrics, text) => {
    const output = format(importTwoServices(), [
      ...createResponses('failed', 'failed'),
      ...['tcp80', 'tcp81'].map((name) => createResult('fault.ready', name, 'blocked')),
      createResult('fault.effect', 'kill:lb1', 'passed'),
      { ...createResult(id, 'FRONT', 'passed'), metrics },
    ]);
    expect(output).toContain(`? lb1 loses power  not measured; ${text}`);
    expect(output).toMatch(/\n\nThe faults were tested without 10.40.0.100:80 and 10.40.0.100:81,[^?]*\n +When /);
  });

  it('names an omitted service by its address and protocol if another has the same port', () => {
    const udp = renderVirtualServer().replace('protocol TCP', 'protocol UDP');
    const { lab } = importFixture({ 'a.conf': renderInstance(150) + renderVirtualServer() + udp });
    const output = format(lab, [
      createResult('service.responds', 'tcp80', 'passed'),
      createResult('service.responds', 'udp80', 'failed'),
      createResult('fault.ready', 'udp80', 'blocked'),
      createResult('fault.effect', 'kill:lb1', 'passed'),
    ]);
    expect(output).toContain('The faults were tested without 10.40.0.100:80/udp,');
  });
});

it.each([
  ['stats enable\n  stats uri /stats', '/stats'],
  ['stats enable', '/haproxy?stats'],
  ['monitor-uri /up', '/up'],
  ['http-request use-service prometheus-exporter if { path /metrics }', '/metrics'],
])('measures the failover of a proxy that has only `%s` at %s', (lines, path) => {
  const proxy = `defaults\n  mode http\nlisten stats\n  bind :8404\n  ${lines}\n`;
  const lab = observeAsHinted(importFixture({ 'a.conf': renderInstance(150), 'haproxy.cfg': proxy }), {});
  expect(listServices(lab)).toMatchObject([{ port: 8404, request: { path } }]);
  expect(lab.findings).toMatchObject([{ subject: 'haproxy', verdict: 'inconclusive' }]);
});
