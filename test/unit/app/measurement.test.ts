import { expect, it } from 'vitest';
import { buildMeasurementStep, selectService, summarizeMeasurement } from '../../../src/app/library/measurement.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { proxyPairLab } from '../../support/lab-fixtures.ts';

it.each([
  [undefined, 80],
  ['10.20.0.10', 80],
  ['10.20.0.10:443', 443],
])('selects a black-box service with --service %s', (requested, port) =>
  expect(selectService(proxyPairLab(), requested).port).toBe(port),
);

it('summarizes only the outages of the measured service', () => {
  const lab = proxyPairLab();
  const step = buildMeasurementStep(lab, { fault: 'kill:lb1', runs: 1, flows: 1, service: '10.20.0.10:443' });
  const results = [80, 443].map((port) => ({
    id: 'failover.outage',
    service: `10.20.0.10:${port}`,
    client: step.clients[0],
    metrics: { outageMs: port },
  }));
  expect(summarizeMeasurement(step, { results } as unknown as Report).measured).toMatchObject([
    { name: 'outage', distribution: { min: 443, max: 443 } },
  ]);
});
