import { describe, expect, it } from 'vitest';
import type { Lab } from '../../../../src/core/model/lab.ts';
import { listProbeSeries } from '../../../../src/verify/prediction/probe-series.ts';
import { declareStepChecks } from '../../../../src/verify/steps/plan.ts';
import { findFaultStep, importFixture, listImportedSteps } from '../../../support/import-fixtures.ts';
import {
  renderInstance,
  renderPair,
  renderTrackingPair,
  renderVirtualServer,
} from '../../../support/keepalived-configs.ts';

const renderService = (port: number, lines = '', servers?: string[]) =>
  renderVirtualServer(lines, undefined, servers).replaceAll(' 80 ', ` ${port} `);

/** Returns the `outage` of each fault step, by its fault. */
const listOutages = ({ scenario }: Lab) =>
  Object.fromEntries(scenario.flatMap((step) => (step.kind === 'fault' ? [[step.faults[0].text, step.outage]] : [])));

describe('a failover', () => {
  const PINNED = renderService(81, 'lb_kind NAT', ['10.41.0.21']);
  const importPair = (service: string, lines = '') =>
    importFixture(
      renderPair(
        (p) =>
          renderInstance(p, `mcast_src_ip 10.41.0.${p}\n${lines}`) + renderService(80) + service + renderService(82),
      ),
    );

  it.each([
    ['has its gateway on the master', PINNED],
    ['replies directly', renderService(81)],
  ])('must be survived by every service, even if one %s', (_, service) => {
    const { lab } = importPair(service);
    const checks = declareStepChecks(lab, findFaultStep({ lab }, 'kill:lb1') ?? expect.fail());
    expect(checks.filter(({ id }) => id === 'failover.outage').map(({ subject }) => subject)).toEqual([
      'tcp80',
      'tcp81',
      'tcp82',
    ]);
  });

  it.each(['', 'nopreempt'])('with %j does not excuse a service whose gateway is on the master', (lines) => {
    const imported = importPair(PINNED, lines);
    expect(listImportedSteps(imported)).toContain('kill:lb1');
    expect(Object.values(listOutages(imported.lab)).filter(Boolean)).toEqual([]);
    expect(imported.guesses.join()).toContain('which does not fail over');
  });
});

describe('stopping a real server', () => {
  const withCheck = (check: string, servers?: string[]) =>
    renderService(81, '', servers).replaceAll(/TCP_CHECK \{[^}]*\}/g, check);

  it.each([
    ['has no health check', withCheck(''), { tcp81: { id: 'no-health-check' } }],
    ['has no health check and no other server', withCheck('', ['10.40.0.21']), { tcp81: { id: 'no-health-check' } }],
    ['is checked on its port', renderService(81), undefined],
    ['has other real servers', withCheck('', ['10.40.0.23']), undefined],
  ])('may interrupt another service only if nothing can notice: it %s', (_, service, gaps) => {
    const { lab } = importFixture({ 'k.conf': renderService(80) + service });
    expect(findFaultStep({ lab }, 'stop:rs1/responder')?.gaps).toEqual(gaps);
  });

  it.each([
    // Only the missing script could notice the closed port.
    ['MISC_CHECK {\nmisc_path /opt/gone.sh\n}', false],
    ['TCP_CHECK {\nconnect_port 80\n}', true],
  ])('kills its host if another service has %j, and excuses neither', (check, closesPort) => {
    const { lab } = importFixture({ 'k.conf': renderService(80) + withCheck(check) });
    expect(findFaultStep({ lab }, 'kill:rs1')).not.toHaveProperty('gaps');
    expect(listImportedSteps({ lab }).includes('close:rs1=81')).toBe(closesPort);
  });
});

describe('a lab without virtual servers', () => {
  const listSeries = (files: Readonly<Record<string, string>>) =>
    listProbeSeries(importFixture(files).lab).map(({ client, service }) => `${client} ${service.vip}:${service.port}`);

  it('does not treat the port of a stand-in as a service', () =>
    expect(listSeries(renderTrackingPair('nc -z localhost 5432'))).toEqual(['client 10.40.0.100:80']));

  it('sends no request to a VIP with no_accept', () =>
    expect(listSeries(renderTrackingPair('nc -z localhost 5432', '', 'no_accept'))).toEqual([]));

  it('sends no request from the third node of a heartbeat link', () => {
    const render = (p: number) =>
      renderInstance(p, `interface eth1\nmcast_src_ip 10.99.0.${p}`, 'FRONT', '10.40.0.100/24 dev eth0');
    expect(listSeries(renderPair(render))).toEqual(['client2 10.40.0.100:80']);
  });
});

it('allows for the delay of a tracked process', () => {
  const definition = 'vrrp_track_process proxy {\nprocess haproxy\ndelay 12\n}\n';
  const files = renderPair((p) => definition + renderInstance(p, 'track_process {\nproxy\n}'));
  const [expectation] = importFixture(files).lab.scenario.flatMap((s) => (s.kind === 'fault' ? s.during : []));
  expect(expectation?.timeoutMs).toBeGreaterThan(12_000);
});
