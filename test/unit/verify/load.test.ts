import { expect, it } from 'vitest';
import { getService } from '../../../src/core/model/lookup.ts';
import { planLoad } from '../../../src/verify/checks/availability/load.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { getPlannedCheck } from '../../support/check-cases.ts';
import { fnatLab, labFromYaml } from '../../support/lab-fixtures.ts';
import { actionEntry, buildRecording } from '../../support/recording.ts';

const lab = fnatLab();

/** One request of a connection every 500 ms, from 1 s on. Each takes 2 ms. */
function buildBatches(connection: number, statuses: readonly number[]): RecordingEntry[] {
  return statuses.map((status, i) => {
    const startUs = 1e6 + 5e5 * i;
    return { kind: 'load', timeUs: startUs + 2000, connection, requests: [[startUs, 2000, status]] };
  });
}
const ok = (count: number) => Array.from({ length: count }, () => 200);

/** Evaluates a load on two connections that runs from 1 s to 6.25 s. An outage begins with it. */
function evaluate(batches: readonly RecordingEntry[], { outageEndMs = 0, wasRunning = true } = {}) {
  const { stop } = planLoad(
    getService(lab, 'web'),
    'client',
    { requestsPerSecond: 4, connections: 2 },
    outageEndMs ? () => [{ startUs: 1e6, endUs: 1000 * outageEndMs }] : undefined,
  );
  const actions = [actionEntry('start the load', undefined, 900, 1010), actionEntry('stop the load', wasRunning, 6250)];
  return stop.checks?.[0]?.evaluate(buildRecording(lab, { entries: [...batches, ...actions] }));
}

it('reports the rate, the latency and each second of a load', () => {
  expect(evaluate([...buildBatches(1, ok(10)), ...buildBatches(2, ok(10))])).toMatchObject({
    verdict: 'passed',
    metrics: { requestsPerSecond: 4, responses: 20, errors: 0, p50Ms: 2, maxMs: 2 },
    series: Array.from({ length: 5 }, () => ({ responses: 4, errors: 0, p50Ms: 2, p99Ms: 2 })),
  });
});

it.each([
  ['an error status', [...ok(8), 503, 200], 'status 503 ×1'],
  ['a failed connection', [0, ...ok(9)], 'connection failed ×1'],
  ['a connection that hangs', ok(3), 'no response ×1'],
  ['a connection that never opens', [], 'no response ×1'],
])('fails for %s, and only counts it during an outage', (_, statuses, error) => {
  const batches = [...buildBatches(1, ok(10)), ...buildBatches(2, statuses)];
  expect(evaluate(batches)).toMatchObject({ verdict: 'failed', actual: expect.stringContaining(error) });
  expect(evaluate(batches, { outageEndMs: 6250 })).toMatchObject({ verdict: 'passed', metrics: { errors: 1 } });
});

it.each([
  ['continues after the recovery', [...ok(9), 503], 'failed'],
  ['is the last response before a fault makes the connection hang', [200, 503], 'passed'],
])('evaluates an error status that %s', (_, statuses, verdict) => {
  const batches = [...buildBatches(1, ok(10)), ...buildBatches(2, statuses)];
  expect(evaluate(batches, { outageEndMs: 4500 })?.verdict).toBe(verdict);
});

it('fails without any response, even during a fault', () => {
  expect(evaluate([], { outageEndMs: 6250 })?.verdict).toBe('failed');
});

it('is inconclusive if wrk ended early', () => {
  expect(evaluate(buildBatches(1, ok(10)), { wasRunning: false })?.verdict).toBe('inconclusive');
});

it('does not trust the times that the client reports', () => {
  const forged: RecordingEntry = { kind: 'load', timeUs: 2e6, connection: 1, requests: [[-1e18, 1e18, 200]] };
  expect(evaluate([forged])?.series).toHaveLength(5);
});

it.each([
  ['load: web', 'load.requests'],
  ['idle: { service: web, for: 1s, flow: survives }', 'service.idle'],
])('does not pass the step { %s } if it has no service to use', (step, id) => {
  const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.2 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
scenario: [{ ${step} }]
`);
  const empty = { ...lab, services: [] };
  expect(getPlannedCheck(empty, id).evaluate(buildRecording(empty))).toEqual({
    verdict: 'inconclusive',
    actual: 'no suitable service responds on any VIP',
  });
});
