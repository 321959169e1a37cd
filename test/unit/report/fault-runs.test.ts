import { expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { findFaultRuns } from '../../../src/report/page/fault-runs.ts';
import { buildTimeline } from '../../../src/report/page/timeline.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import type { ProbeSample } from '../../../src/verify/recording/probe-sample.ts';
import { proxyPairLab } from '../../support/lab-fixtures.ts';

const [HTTP, HTTPS] = ['10.20.0.10:80', '10.20.0.10:443'];

/** Records one request every 100 ms, which is lost where `pattern` has an x. */
function recordSamples(node: string, service: string, pattern: string, fields: Partial<ProbeSample> = {}) {
  return [...pattern].map((mark, n): RecordingEntry => {
    const at = 100_000 * (n + 1);
    const sample = { kind: 'new', n, at, end: at, lag: 0, ok: mark !== 'x', ...fields } as const;
    return { kind: 'sample', timeUs: at, node, service, sample };
  });
}

const recordFault = (timeMs: number, text: string): RecordingEntry => ({
  kind: 'fault',
  timeUs: 1000 * timeMs,
  spec: text,
  text,
  healed: false,
});

const measure = (subject: string, outageMs: number, timeMs = 1000, verdict = 'passed') => ({
  result: { id: 'fault.outage', subject, verdict, metrics: { outageMs } } as unknown as CheckResult,
  timeUs: 1000 * timeMs,
});

/** Returns the timeline of a step whose first fault strikes at 100 ms. */
function draw(recorded: readonly RecordingEntry[], verdicts: readonly ReturnType<typeof measure>[]) {
  const entries: RecordingEntry[] = [
    { kind: 'step', timeUs: 0, step: 0 },
    recordFault(100, 'lb1 is killed'),
    ...recorded,
    ...verdicts.map(({ timeUs }) => ({ kind: 'checkpoint', timeUs, startUs: 0, checks: [''] }) as const),
  ];
  const checks = verdicts.map(({ result }, i) => ({ key: `fault.outage:${i}`, result }));
  const run = requireDefined(
    findFaultRuns(
      proxyPairLab(),
      entries,
      checks.map(({ result }) => result),
    )[0],
    'run',
  );
  const events = entries.filter((entry) => entry.kind === 'fault');
  return requireDefined(
    buildTimeline(undefined, { ...run, checks }, events, { announcements: [], health: [] }, 100),
    'timeline',
  );
}

it('gives each client and service its own row and outage', () => {
  const { probes, outages } = draw(
    [
      ...recordSamples('near', HTTP, '.x...'),
      ...recordSamples('far', HTTP, '..xx.'),
      ...recordSamples('near', HTTPS, '.....'),
      ...recordSamples('far', HTTPS, '...x.'),
    ],
    [measure(`${HTTP}, near`, 100), measure(`${HTTP}, far`, 200)],
  );
  expect(probes.map((p) => [p.service, p.client, p.newConnections.lostIndexes])).toEqual([
    [HTTP, 'near', [1]],
    [HTTP, 'far', [2, 3]],
    [HTTPS, 'far', [3]],
  ]);
  expect(outages.map(({ startMs }) => startMs)).toEqual([100, 200]);
});

it('shows a response that differs from the baseline as a failure', () => {
  const baseline = { kind: 'baseline', timeUs: 0, service: HTTP, status: 200, servers: [] } as const;
  const { probes } = draw([baseline, ...recordSamples('client', HTTP, '..', { status: 302 })], []);
  expect(probes[0]?.newConnections.lostIndexes).toEqual([0, 1]);
});

it('shows idle connections among the held ones, and when the probe was paused', () => {
  const pause = { kind: 'pause', directors: [], startUs: 150_000, timeUs: 180_000 } as const;
  expect(draw([...recordSamples('client', HTTP, '.x', { kind: 'idle' }), pause], [])).toMatchObject({
    probes: [{ heldConnections: { lostIndexes: [1] } }],
    pauses: [{ startMs: 50, endMs: 80 }],
  });
});

it('attributes each outage to its own fault', () => {
  const timeline = draw(
    [recordFault(450, 'lb2 is killed'), ...recordSamples('client', HTTP, '.x..xx.')],
    [measure(HTTP, 100, 400), measure(HTTP, 200, 700)],
  );
  expect(timeline).toMatchObject({
    title: 'lb1 is killed, then lb2 is killed',
    outages: [
      { change: 'lb1 is killed', startMs: 100 },
      { change: 'lb2 is killed', startMs: 400 },
    ],
  });
});

it('limits the rows of a large lab, and keeps those that failed', () => {
  const clients = Array.from({ length: 12 }, (_, i) => `c${i}`);
  const { probes, outages, omittedRows } = draw(
    clients.flatMap((client) => recordSamples(client, HTTP, '.x.')),
    clients.map((client) => measure(`${HTTP}, ${client}`, 100, 1000, client === 'c11' ? 'failed' : 'passed')),
  );
  expect([probes[0]?.client, probes.length, outages.length, omittedRows]).toEqual(['c11', 8, 8, 4]);
});
