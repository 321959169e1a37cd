import { describe, expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getService } from '../../../src/core/model/lookup.ts';
import { hasRecovered, readSeries } from '../../../src/verify/analysis/samples.ts';
import { findProbePause } from '../../../src/verify/checks/availability/doubts.ts';
import { getLossTiming } from '../../../src/verify/checks/verdict.ts';
import { getProbeIntervalMs, listProbeSeries } from '../../../src/verify/prediction/probe-series.ts';
import type { ProbeSample } from '../../../src/verify/recording/entries.ts';
import { parseProbeSample } from '../../../src/verify/recording/entries.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { buildSample, probedLab, sampleEntry } from '../../support/probe-samples.ts';
import { buildRecording } from '../../support/recording.ts';

const lab = probedLab('contract: web');
const timeout = (atMs: number) => buildSample(atMs, { ok: false, why: 'timeout' });

it.each([
  ['+-++', 0, false],
  ['+-+++', 0, true],
  ['+-+++', 401, false],
  ['+++-', 0, false],
  ['+-+-+++++', 0, false],
  ['+-+-++++++', 0, true],
  ['+-++--++++++++', 0, false],
  [`-${'+'.repeat(20)}-${'+'.repeat(29)}`, 0, false],
  [`-${'+'.repeat(20)}-${'+'.repeat(30)}`, 0, true],
])(
  'a recovery outlasts the timers and three times any lull, from 250 ms to 3 s: %s after %d ms is %s',
  (text, settledMs, expected) => {
    const requests = [...text].map((c, i) => (c === '-' ? timeout(100 * i) : buildSample(100 * i)));
    expect(hasRecovered(requests, 1000 * settledMs)).toBe(expected);
  },
);

describe('a series', () => {
  const read = (...entries: ReturnType<typeof sampleEntry>[]) =>
    readSeries(
      buildRecording(lab, { entries }),
      { service: getService(lab, 'web'), client: 'client' },
      { startUs: 25_000, endUs: 200_000 },
    );

  it('has only the samples of its client, service and period', () => {
    const others = [{ node: 'other' }, { service: 'api' }].map((series) => sampleEntry(buildSample(50), series));
    expect(read(...others, sampleEntry(buildSample(0)), sampleEntry(buildSample(200))).samples).toEqual([]);
  });
  it('has requests up to the first that is still open', () =>
    expect(read(...[50, 25, 100].map((ms) => sampleEntry(buildSample(ms)))).requests.map(({ n }) => n)).toEqual([
      2, 3,
    ]));

  it.each([
    ['banner', 3, 25],
    ['banner', 60, 300],
    ['banner', 250, 500],
    ['http', 250, 25],
  ] as const)('of %s with a latency of %d ms is probed every %d ms', (app, latencyMs, intervalMs) => {
    const all = listProbeSeries(probedLab('contract: web')).map(({ service, client }) => ({
      service: { ...service, app, latencyMs },
      client,
    }));
    expect(all.map((series) => getProbeIntervalMs(probedLab('contract: web'), all, all, series))).toEqual([intervalMs]);
  });

  it.each([
    [8, true, 25],
    [9, true, 100],
    [9, false, 25],
  ])(
    'that is the first urgent one of %i, behind a proxy: %s, is probed every %i ms',
    (count, reachesStandIns, intervalMs) => {
      const all = listProbeSeries(probedLab('contract: web')).flatMap(({ service, client }) =>
        Array.from({ length: count }, (_, i) => ({ service: { ...service, name: `s${i}`, reachesStandIns }, client })),
      );
      expect(all.map((series) => getProbeIntervalMs(probedLab('contract: web'), all, all, series))[0]).toBe(intervalMs);
    },
  );

  it('is probed at full rate only while it is the first urgent one of its client', () => {
    const all = listProbeSeries(probedLab('contract: web', { hasSecondSeries: true }));
    expect(all.map(({ service, client }) => `${service.name} ${client}`)).toEqual([
      'web client',
      'web other',
      'api client',
      'api other',
    ]);
    expect(all.map((series) => getProbeIntervalMs(probedLab('contract: web'), all, all.slice(2, 3), series))).toEqual([
      100, 100, 25, 100,
    ]);
  });
});

describe('a probe', () => {
  it('may leave an incomplete line', () => expect(parseProbeSample('{"kind":"new","at":1')).toBeUndefined());

  it.each([
    [800_000, undefined],
    [900_000, { timing: { startUs: 1.1e6, endUs: 2e6, nodes: ['client'], delayMs: 100 } }],
  ])('hangs if it is late (%d µs)', (lag, pause) =>
    expect({ pause: findProbePause('client', [buildSample(2000, { lag })]) }).toMatchObject({ pause }),
  );

  const refused = buildSample(5000, { ok: false, why: 'refused' });
  const getTiming = (tested: Lab, ...lost: ProbeSample[]) =>
    getLossTiming(buildRecording(tested), getService(tested, 'web'), 'client', lost);

  it('loses requests to a stall only if they all timed out', () =>
    expect([[], [timeout(0), refused], [timeout(0)]].map((lost) => getTiming(lab, ...lost)?.nodes)).toEqual([
      undefined,
      undefined,
      ['client', 'lb', 'rs1', 'rs2'],
    ]));

  it('is also refused if an earlier stall causes a failover', () =>
    expect(getTiming(getCatalogueLab('fnat-ospf-bfd'), refused)).toMatchObject({
      startUs: 4.1e6,
      delayMs: 900,
      needsSingleStall: true,
    }));
});
