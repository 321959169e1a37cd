import { describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getService } from '../../../src/core/model/lookup.ts';
import type { VirtualService } from '../../../src/core/model/service.ts';
import { hasRecovered } from '../../../src/verify/analysis/samples.ts';
import { findProbePause } from '../../../src/verify/checks/availability/outage.ts';
import { getLossTiming } from '../../../src/verify/checks/tolerance.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import type { ProbeSample } from '../../../src/verify/recording/probe-sample.ts';
import { expectVerdicts } from '../../support/check-cases.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import {
  buildProbedTable,
  buildProbeEntries,
  loseRequests as lose,
  renderProbedLab,
  type SampleEdit,
  sampleEntry,
} from '../../support/probe-samples.ts';
import { buildRecording, collectorEntry, tableEntry } from '../../support/recording.ts';

const lab = labFromYaml(renderProbedLab('contract: web'));
const web = getService(lab, 'web');
const probe = { name: 'probe', client: 'client', services: [web], intervalMs: 25 } as const;

const sample = (atMs: number, fields: Partial<ProbeSample> = {}): ProbeSample => ({
  kind: 'new',
  n: 1,
  at: 1000 * atMs,
  end: 1000 * atMs,
  lag: 0,
  ok: true,
  ...fields,
});
const timeout = (atMs: number) => sample(atMs, { ok: false, why: 'timeout' });
/** Builds a request every 100 ms for each character: a server's number, `?` for an anonymous response or `-` for a loss. */
const toRequests = (text: string) =>
  [...text].map((c, i) => (c === '-' ? timeout(100 * i) : sample(100 * i, { server: `rs${c}` })));

describe('a recovery', () => {
  it.each([
    ['1-12', true],
    ['1-11', false],
    ['1-2-12121', false],
    ['1-2-121212', true],
    ['1-21--12121212', false],
    [`-${'1'.repeat(20)}-${'12'.repeat(14)}`, false],
    [`-${'1'.repeat(20)}-${'12'.repeat(15)}`, true],
  ])('lasts three times as long as any lull, up to 3 s: %s is %s', (text, expected) =>
    expect(
      hasRecovered(
        buildRecording(lab, { entries: [tableEntry('lb', buildProbedTable(1, 1))] }),
        web,
        toRequests(text),
        0,
        2,
      ),
    ).toBe(expected),
  );

  it.each<[string, Partial<VirtualService>, number[], number]>([
    ['round-robin ignores weights', {}, [1, 3], 14],
    ['the smallest weight counts', { scheduler: 'wrr' }, [1, 3], 33],
    ['a drained server does not', { scheduler: 'wrr' }, [1, 0], 1],
    ['a hash of the source has one path', { scheduler: 'sh' }, [1, 1], 1],
  ])('needs enough anonymous responses: %s', (_, fields, weights, count) => {
    const recording = buildRecording(lab, { entries: [tableEntry('lb', buildProbedTable(...weights))] });
    const isProven = (n: number) => hasRecovered(recording, { ...web, ...fields }, toRequests('?'.repeat(n)), 0, 1);
    expect([count - 1, count].map(isProven)).toEqual([false, true]);
  });

  it('needs enough responses for each pair of ECMP director and real server', () => {
    const routed = getCatalogueLab('dr-bgp');
    const entries = ['lb1', 'lb2'].map((node) => collectorEntry('table', node, 'stopped'));
    const isProven = (n: number) =>
      hasRecovered(buildRecording(routed, { entries }), getService(routed, 'web'), toRequests('12'.repeat(n)), 0);
    expect([16, 17].map(isProven)).toEqual([false, true]);
  });
});

describe('a probe', () => {
  it('has only the samples of its client', () => {
    const entries = [
      collectorEntry('probe', 'client', 'started'),
      { ...sampleEntry('probe', sample(1)), node: 'other' },
    ];
    expect(readProbe(buildRecording(lab, { entries }), probe).samples).toEqual([]);
    expect(() => readProbe(buildRecording(lab), getFaultProbe(web, 'client'))).toThrow('did not start');
  });

  it.each([
    [[], { verdict: 'inconclusive', actual: 'the probe on client reported no results' }],
    [[sample(1000, { lag: 800_000 })], undefined],
    [[sample(999)], { final: false, timing: { startUs: 999_000, endUs: 4e6, nodes: ['client'], delayMs: 2201 } }],
    [[sample(2000, { lag: 900_000 })], { final: true, timing: { startUs: 1.1e6, endUs: 2e6, delayMs: 100 } }],
  ])('hangs if it is late or silent (%#)', (requests, pause) =>
    expect({ pause: findProbePause(buildRecording(lab, { nowMs: 4000 }), probe, requests) }).toMatchObject({ pause }),
  );

  const refused = sample(5000, { ok: false, why: 'refused' });
  const getTiming = (tested: Lab, ...lost: ProbeSample[]) =>
    getLossTiming(buildRecording(tested), getService(tested, 'web'), 'client', lost);

  it('loses requests to a stall only if they all timed out', () =>
    expect([[], [timeout(0), refused], [timeout(0)]].map((lost) => getTiming(lab, ...lost)?.nodes)).toEqual([
      undefined,
      undefined,
      ['client', 'lb', 'rs1', 'rs2'],
    ]));

  it('is also refused if an earlier stall causes a failover', () =>
    expect(getTiming(loadLab('fnat-ospf-bfd', {}), refused)).toMatchObject({
      startUs: 4.1e6,
      delayMs: 900,
      needsSingleStall: true,
    }));
});

describe('service.available', () => {
  const watched: WatchedService = { service: web, probe, sinceStep: 0, isEstablished: true, recoveryMs: undefined };
  const checkpoint = (startMs: number, endMs: number, ...checks: string[]): RecordingEntry => ({
    kind: 'checkpoint',
    startUs: 1000 * startMs,
    timeUs: 1000 * endMs,
    checks,
  });
  const fault = (timeMs: number): RecordingEntry => ({ kind: 'fault', timeUs: 1000 * timeMs, text: '', healed: false });
  const refuse =
    (atMs: number): SampleEdit =>
    (ms) =>
      ms === atMs ? { ok: false, why: 'refused' } : {};
  const onlyRs1: SampleEdit = () => ({ server: 'rs1' });

  /** The step starts at 1 s, and its last stage at 2 s. */
  function run(
    edit: SampleEdit,
    {
      services = [watched],
      extra = [] as RecordingEntry[],
      nowMs = 3000,
      isLast = false,
      sentMs = 0,
      latencyMs = 0,
    } = {},
  ) {
    const arrivalUs = ({ kind, timeUs }: RecordingEntry) => timeUs + (kind === 'sample' ? 1000 * latencyMs : 0);
    const entries = [
      tableEntry('lb', buildProbedTable(1, 1)),
      ...buildProbeEntries('probe', sentMs || nowMs, edit),
      ...extra,
    ].sort((a, b) => arrivalUs(a) - arrivalUs(b));
    return buildAvailabilityCheck('web', services, isLast).evaluate(
      buildRecording(lab, { entries, nowMs, stepStartMs: 1000, stageStartMs: 2000 }),
    );
  }

  it('covers the requests that no earlier check has seen', () => {
    const extra = [checkpoint(0, 900), checkpoint(1000, 1500)];
    const later = (fields: Partial<WatchedService>) => ({ services: [{ ...watched, sinceStep: 1, ...fields }] });
    expectVerdicts({
      passed: {
        'seen by the previous step': run(refuse(875), { extra }),
        'allowed in the previous step': run(lose(0, 1000), later({})),
        'before the first response of this step': run(lose(900, 1500), later({ isEstablished: false })),
      },
      failed: {
        'still open then': run(lose(125, 150), { extra }),
        'reported after the previous step': run(refuse(875), { extra, latencyMs: 50 }),
        'sent after a request that was still open': run((ms) => (ms === 850 ? { end: 950_000 } : refuse(875)(ms)), {
          extra,
        }),
        'after an earlier stage of this step': run(refuse(1100), { extra }),
        'no longer allowed': run(lose(0, 1025), later({})),
      },
    });
  });

  it('excuses losses only between a fault and its recovery', () => {
    const extra = [fault(500), fault(1200), checkpoint(1200, 1600, 'other web', 'heal.outage web')];
    const lostBy = (atMs: number, fields: Partial<ProbeSample> = {}) =>
      run(refuse(-1), { extra: [...extra, sampleEntry('probe heal', sample(atMs, { ok: false, ...fields }))] });
    const disturbed = { services: [{ ...watched, recoveryMs: 200 }], extra };
    expectVerdicts({
      passed: {
        'during the fault': run(refuse(1575), { extra }),
        'within the recovery time': run(refuse(2175), disturbed),
        "the fault's probe before it": lostBy(1100),
        'a held connection': lostBy(1700, { kind: 'held' }),
        'after the last request': lostBy(2990),
      },
      failed: {
        "after an earlier step's fault": run(refuse(1100), { extra }),
        'after the recovery time': run(refuse(2200), disturbed),
        "the fault's probe after the recovery": lostBy(1700),
        'still open when the recovery was confirmed': lostBy(1590, { end: 2_390_000 }),
      },
      inconclusive: {
        "a request of the fault's probe is still open": run(refuse(-1), {
          extra: [...extra, ...buildProbeEntries('probe heal', 2300, lose(1575, 1600))],
          nowMs: 2300,
        }),
      },
    });
  });

  it('needs a round of the real servers, or every path in the last step', () => {
    const rare = {
      extra: [tableEntry('lb', buildProbedTable(1, 999))],
      services: [{ ...watched, service: { ...web, scheduler: 'wrr' as const } }],
    };
    expectVerdicts({
      passed: {
        'one round': run(onlyRs1, { nowMs: 2050 }),
        'every path': run(refuse(-1), { nowMs: 2050, isLast: true }),
        'a rare path after 5 s': run(onlyRs1, { ...rare, nowMs: 7025, isLast: true }),
      },
      inconclusive: {
        'no request in this stage': run(lose(0), { sentMs: 2000 }),
        'half a round': run(onlyRs1, { nowMs: 2025 }),
        'a round after an excused loss': run((ms) => ({ ...onlyRs1(ms), ...refuse(1500)(ms) }), {
          extra: [fault(1200), checkpoint(1200, 1900, 'cut.restored web')],
          nowMs: 2050,
        }),
        'a rare path': run(onlyRs1, { ...rare, nowMs: 7000, isLast: true }),
        'the probe hangs': run(refuse(-1), { sentMs: 3000, nowMs: 6000 }),
        'the probe ended': run(refuse(-1), { extra: [collectorEntry('probe', 'client', 'exited')] }),
      },
    });
  });

  it('judges each service by its own requests, and reports a refusal before a timeout', () => {
    const api = {
      ...watched,
      service: { ...web, name: 'api' },
      probe: { ...probe, name: 'second' },
      isEstablished: false,
      recoveryMs: 500,
    };
    const withApi = (edit: SampleEdit, apiEdit: SampleEdit) =>
      run(edit, {
        services: [watched, api],
        extra: buildProbeEntries('second', 3000, apiEdit).map((e) => ({ ...e, service: 'api' })),
      });
    expectVerdicts({
      passed: { 'one never responded': withApi(refuse(-1), lose(0)) },
      failed: { both: withApi(lose(1500, 1525), refuse(1500)), one: withApi(refuse(1500), refuse(-1)) },
    });
    expect(buildAvailabilityCheck('web', [watched, api], false).waitMs).toBe(31_300);
  });
});
