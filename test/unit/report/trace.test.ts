import { expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { buildDiagram } from '../../../src/report/page/diagram.ts';
import { buildTrace } from '../../../src/report/page/trace.ts';
import type { ProbeSample, RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { fnatLab, proxyPairLab } from '../../support/lab-fixtures.ts';

const [HTTP, HTTPS] = ['10.20.0.10:80', '10.20.0.10:443'];

/** Records one request every 100 ms, which is lost where `pattern` has an x. */
function recordSamples(node: string, service: string, pattern: string, fields: Partial<ProbeSample> = {}) {
  return [...pattern].map((mark, n): RecordingEntry => {
    const at = 100_000 * (n + 1);
    const sample = { kind: 'new', n, at, end: at, lag: 0, ok: mark !== 'x', ...fields } as const;
    return { kind: 'sample', timeUs: at, node, service, sample };
  });
}

const recordFault = (timeMs: number, text: string, healed = false): RecordingEntry => ({
  kind: 'fault',
  timeUs: 1000 * timeMs,
  spec: text,
  text,
  healed,
});

const measure = (series: { service: string; client?: string }, outageMs: number, timeMs = 1000) => ({
  result: { id: 'fault.outage', ...series, verdict: 'passed', metrics: { outageMs } } as unknown as CheckResult,
  timeUs: 1000 * timeMs,
});

/** Traces a step of one second, whose first fault strikes at 100 ms. */
function draw(
  recorded: readonly RecordingEntry[],
  verdicts: readonly ReturnType<typeof measure>[] = [],
  { lab = proxyPairLab(), maxSamples = 1000 }: { lab?: Lab; maxSamples?: number } = {},
) {
  const entries: RecordingEntry[] = [
    { kind: 'step', timeUs: 0, step: 0 },
    recordFault(100, 'lb1 is killed'),
    ...recorded,
    ...verdicts.map(({ timeUs }) => ({ kind: 'checkpoint', timeUs, startUs: 0, checks: [''] }) as const),
    { kind: 'end', timeUs: 1e6, entries: 0, frames: {} },
  ];
  const results = verdicts.map(({ result }) => result);
  const run = requireDefined(buildTrace({ lab, entries, packets: [] }, buildDiagram(lab), results, maxSamples), 'run');
  const step = run.locateStep(results.map((result, i) => ({ key: `fault.outage:${i}`, result })));
  return { ...run.trace, ...run.trace.timeline, ...step };
}

it('gives each client and service its own row and outage', () => {
  const { probes, outages } = draw(
    [
      ...recordSamples('near', HTTP, '.x...'),
      ...recordSamples('far', HTTP, '..xx.'),
      ...recordSamples('near', HTTPS, '.....'),
    ],
    [measure({ service: HTTP, client: 'near' }, 100), measure({ service: HTTP, client: 'far' }, 200)],
  );
  expect(probes.map((p) => [p.service, p.client, p.newConnections.lostIndexes])).toEqual([
    [HTTP, 'far', [2, 3]],
    [HTTP, 'near', [1]],
    [HTTPS, 'near', []],
  ]);
  expect(outages.map(({ client, startMs }) => [client, startMs])).toEqual([
    ['near', 200],
    ['far', 300],
  ]);
});

it('shows a response that differs from the baseline as a lost request', () => {
  const baseline = { kind: 'baseline', timeUs: 0, service: HTTP, status: 200, servers: [] } as const;
  const { probes, lostRequests } = draw([baseline, ...recordSamples('client', HTTP, '..', { status: 302 })]);
  expect(probes[0]?.newConnections.lostIndexes).toEqual([0, 1]);
  expect(lostRequests.items[0]).toMatchObject({
    reason: 'status 302 instead of 200',
    outcome: 'The capture has no frame of this request.',
  });
});

it('shows idle connections among the held ones, and when the probe was paused', () => {
  const pause = { kind: 'pause', directors: [], startUs: 150_000, timeUs: 180_000 } as const;
  expect(draw([...recordSamples('client', HTTP, '.x', { kind: 'idle' }), pause])).toMatchObject({
    probes: [{ heldConnections: { lostIndexes: [1] } }],
    pauses: [{ startMs: 150, endMs: 180 }],
  });
});

it('attributes each outage to the injection or heal before it', () => {
  const { outages } = draw(
    [recordFault(450, 'lb1 is restarted', true), ...recordSamples('client', HTTP, '.x..xx.')],
    [measure({ service: HTTP }, 100, 400), measure({ service: HTTP }, 200, 700)],
  );
  expect(outages).toMatchObject([
    { change: 'lb1 is killed', startMs: 200 },
    { change: 'lb1 is restarted', startMs: 500 },
  ]);
});

it('limits the rows of a large lab, and keeps those with losses and every outage', () => {
  const clients = Array.from({ length: 16 }, (_, i) => `c${i}`);
  const { probes, outages, omittedRows } = draw(
    clients.flatMap((client) => recordSamples(client, HTTP, client === 'c15' ? '.x.' : '...')),
    clients.map((client) => measure({ service: HTTP, client }, 100)),
  );
  expect([probes[0]?.client, probes.length, outages.length, omittedRows]).toEqual(['c15', 12, 16, 4]);
});

it('puts a load on the time axis of the faults', () => {
  const series = [{ responses: 5, errors: 1 }];
  const load: RecordingEntry = { kind: 'load', timeUs: 300_000, connection: 1, requests: [[50_000, 900, 200]] };
  const { loads } = draw([load], [{ result: { series } as unknown as CheckResult, timeUs: 1e6 }]);
  expect(loads).toEqual([{ startMs: 50, seconds: series }]);
});

it('shows when each director was a next hop', () => {
  const route = (timeUs: number, ...hosts: number[]): RecordingEntry => {
    return {
      kind: 'route',
      timeUs,
      node: 'gw',
      destination: 'VIP',
      nextHops: hosts.map((n) => ({ gateway: `192.168.100.${n}`, device: 'eth0', weight: 1 })),
    };
  };
  const { lanes } = draw([route(0, 11, 12), route(200_000, 12), route(600_000, 11, 12)], [], { lab: fnatLab() });
  expect(
    lanes.filter(({ kind }) => kind === 'nexthop').map((l) => [l.node, l.intervals.map((i) => [i.startMs, i.endMs])]),
  ).toEqual([
    [
      'lb1',
      [
        [0, 200],
        [600, 1000],
      ],
    ],
    ['lb2', [[0, 1000]]],
  ]);
});

it('keeps the log lines closest to events if not all fit, and counts the others', () => {
  const lines = [110, 400, 700, 810].map(
    (timeMs): RecordingEntry => ({ kind: 'log', timeUs: 1000 * timeMs, node: 'lb1', text: '' }),
  );
  const { logs } = draw([...lines, recordFault(800, 'lb2 is killed')], [], { maxSamples: 16 });
  expect([logs.items.map(({ timeMs }) => timeMs), logs.total]).toEqual([[110, 810], 4]);
});

it('leaves out a weight that a check changed and restored, but not one that stayed or that a fault changed', () => {
  const read = (timeUs: number, weight: number) => {
    const services = [
      { protocol: 'tcp', address: '10.0.0.1', port: 80, realServers: [{ address: '10.0.0.2', port: 80, weight }] },
    ];
    return { kind: 'table', timeUs, node: 'lb1', table: { services } } as unknown as RecordingEntry;
  };
  const pause = { kind: 'pause', directors: ['lb1'], startUs: 200_000, timeUs: 500_000 } as const;
  const listWeights = (...entries: RecordingEntry[]) =>
    draw([read(0, 1), read(300_000, 0), ...entries, pause]).lanes.flatMap(({ intervals }) =>
      intervals.map(({ weight }) => weight),
    );
  expect(listWeights(read(400_000, 1))).toEqual([]);
  expect(listWeights()).toEqual([1, 0]);
  expect(listWeights(recordFault(250, 'rs1 is killed'), read(400_000, 1))).toEqual([1, 0, 1]);
});
