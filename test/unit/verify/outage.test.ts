import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import { getService, requireDefined } from '../../../src/core/model/lookup.ts';
import { explainByStall } from '../../../src/verify/analysis/stalls.ts';
import { buildOutageCheck } from '../../../src/verify/checks/availability/outage.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { parseProbeSample } from '../../../src/verify/recording/probe-sample.ts';
import { summarizeOutages } from '../../../src/verify/results/outage-statistics.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import {
  buildProbedTable,
  buildProbeEntries,
  loseRequests as lose,
  renderProbedLab,
  type SampleEdit,
  sampleEntry,
} from '../../support/probe-samples.ts';
import { actionEntry, buildRecording, collectorEntry, tableEntry, tcpPacket } from '../../support/recording.ts';

const PROBE = 'probe fault web';
const wrrLab = labFromYaml(renderProbedLab('contract: web', 'scheduler: wrr, reals: { rs1: 1, rs2: 1 }'));
const budget = { ms: 1000, description: 'timers' };
type Options = Partial<Parameters<typeof buildOutageCheck>[0]>;

/** Evaluates a change at 1 s whose timers expire at 2 s. */
function evaluate(options: Options, nowMs: number, edits: SampleEdit[] = [], extra: RecordingEntry[] = []) {
  const getWindow = () => ({ startUs: 1e6, settledUs: 2e6 });
  const base = { id: 'x', subject: 'web', service: getService(wrrLab, 'web'), client: 'client', settleMs: 1000 };
  const entries = [tableEntry('lb', buildProbedTable(1, 1)), ...buildProbeEntries(PROBE, nowMs, ...edits), ...extra];
  const packets = [1000, 1025, 1025, 3000].map((ms) => tcpPacket(ms, { srcPort: 10_000 + ms / 25 }));
  return buildOutageCheck({ ...base, getWindow, ...options }).evaluate(
    buildRecording(wrrLab, { entries, packets, nowMs }),
  );
}

function heldEntry(n: number, ms: number, why?: string) {
  return sampleEntry(PROBE, { kind: 'held', n, at: 1000 * ms, end: 1000 * ms, lag: 0, ok: !why, ...(why && { why }) });
}

describe('an outage', () => {
  it('spans from the first loss to the first success after the last loss', () =>
    expect(evaluate({ budget }, 4000, [lose(0, 100), lose(1000, 1500), lose(1600, 2000)])).toMatchObject({
      verdict: 'passed',
      value: 'outage 1.00 s',
      actual:
        'outage 1.00 s ± 25 ms, recovered after 1.00 s, 36 of 120 connections lost, first loss after 0 ms, 1 flap',
      metrics: { outageMs: 1000, errorMs: 25, lost: 36, budgetMs: 1000, toleranceMs: 50 },
      evidence: ['recording.ndjson', 'lan.pcap (frame.number in {1..2})'],
    }));
  it.each([
    [budget, 2050, 'passed'],
    [budget, 2075, 'failed'],
    [{ ...budget, exact: true }, 2000, 'passed'],
    [{ ...budget, exact: true }, 2025, 'failed'],
    [{ ...budget, ms: 0, lossless: true }, 1000, 'passed'],
    [{ ...budget, ms: 0, lossless: true }, 1025, 'failed'],
    [undefined, 3000, 'measured'],
  ] as const)('with budget %j and losses until %d ms is %s', (budget, endMs, verdict) =>
    expect(evaluate({ budget }, 5000, [lose(1000, endMs)]).verdict).toBe(verdict),
  );
  it('fails on any loss if the change must be lossless', () =>
    expect(evaluate({ budget: { ...budget, lossless: true } }, 3000, [lose(1000, 1025)]).verdict).toBe('failed'));

  /** Evaluates a budget of 0 ms with requests that fail at 1200 and 1250 ms, and route changes within time ranges. */
  function evaluateRouteChanges(why: string, rangesMs: string[], lossless = false) {
    const fail: SampleEdit = (ms) => ([1200, 1250].includes(ms) ? { ok: false, why, end: 1000 * ms + 500 } : {});
    const destination = getService(wrrLab, 'web').vip;
    const routes = rangesMs.map((range): RecordingEntry => {
      const [sinceUs = 0, timeUs = 0] = range.split('-').map((ms) => 1000 * Number(ms));
      return { kind: 'route', sinceUs, timeUs, node: 'gw', destination, nextHops: [] };
    });
    return evaluate({ budget: { ...budget, ms: 0, ...(lossless && { lossless }) } }, 4000, [fail], routes);
  }

  it('does not include a request that a route change resets, but reports it', () =>
    expect(evaluateRouteChanges('reset', ['1190-1210', '1240-1260'])).toMatchObject({
      verdict: 'passed',
      actual: 'outage 0 ms ± 25 ms, 0 of 118 connections lost, 2 more reset by a route change',
    }));
  it.each([
    ['reset', ['1190-1210', '1240-1260'], true],
    ['reset', ['1140-1160', '1290-1310'], false],
    ['refused', ['1190-1210', '1240-1260'], false],
  ])('includes two requests that are %s with route changes at %j ms and lossless %s', (why, rangesMs, lossless) =>
    expect(evaluateRouteChanges(why, rangesMs, lossless).verdict).toBe('failed'),
  );
  it('includes the second reset during one route change', () =>
    expect(evaluateRouteChanges('reset', ['1190-1260']).metrics).toMatchObject({ lost: 1 }));

  it('reports the time since the change, and leaves the rest to the next check', () =>
    expect(evaluate({ budget }, 4000, [lose(1200, 1700)])).toMatchObject({
      final: true,
      metrics: { outageMs: 500, recoveryMs: 700 },
    }));

  it.each([
    [8000, false],
    [8025, true],
  ])('is overdue 5 s after its timers and budget: at %d ms, %s', (nowMs, final) =>
    expect(evaluate({ budget }, nowMs, [lose(1000)]).final).toBe(final),
  );

  it.each([
    ['most', 5000, lose(1000, Infinity, 50), 'failed'],
    ['some', 2500, lose(1000, Infinity, 50), 'failed'],
    ['some', 5000, lose(1000, Infinity, 50), 'measured'],
    ['some', 5000, lose(1000, Infinity, 1000), 'failed'],
    ['none', 5000, lose(1000), 'measured'],
  ] as const)('is tolerated after the timers if %s requests must succeed (%#)', (mustSucceed, nowMs, edit, verdict) =>
    expect(evaluate({ mustSucceed }, nowMs, [edit]).verdict).toBe(verdict),
  );

  it('is not over while requests are still open', () => {
    expect(evaluate({ budget }, 2600, [lose(1000, 2000)])).toMatchObject({ verdict: 'failed', final: false });
    expect(evaluate({ budget }, 2800, [lose(1000, 2000)])).toMatchObject({ verdict: 'passed', metrics: { lost: 40 } });
  });
  it('needs ten successes after the timers have expired', () =>
    expect([2225, 2250].map((ms) => evaluate({ budget }, ms).verdict)).toEqual(['inconclusive', 'passed']));
  it('needs as many anonymous responses as the smallest share in the recorded table requires', () => {
    const table = [tableEntry('lb', buildProbedTable(1, 19))];
    const verdicts = [179, 180].map(
      (n) => evaluate({ budget }, 2000 + 25 * n, [() => ({ server: 'rs2' })], table).verdict,
    );
    expect(verdicts).toEqual(['inconclusive', 'passed']);
  });
  it('does not end between recurring losses', () => {
    for (let ms = 3000; ms < 4000; ms += 100)
      expect(evaluate({}, ms, [lose(1000, Infinity, 500)]).verdict).toBe('failed');
  });
  it('has no duration if the service does not recover', () => {
    expect(evaluate({}, 7000, [lose(1000)]).final).toBe(false);
    const result = evaluate({}, 7025, [lose(1000)]);
    expect(result).toMatchObject({ verdict: 'failed', final: true, value: '100% lost', timing: { delayMs: 5000 } });
    const { measured, unrecovered } = summarizeOutages([{ ...result, id: 'fault.impact' } as CheckResult]);
    expect([measured.map((m) => m.name), unrecovered]).toEqual([['first loss'], 1]);
  });
  it('can be explained by a stall as long as the overrun, or as the timeout of a later loss', () => {
    expect(evaluate({ budget }, 9000, [lose(1000, 2500)]).timing).toMatchObject({ startUs: 1e6, delayMs: 450 });
    expect(evaluate({ budget }, 9000, [lose(1000, 1500), lose(5000, 5050)]).timing).toMatchObject({
      startUs: 5e6,
      delayMs: 800,
    });
  });
  it.each([
    [6000, 'lb stalled for 900 ms'],
    [6025, undefined],
  ])('from 5000 to %d ms, after losses during a stall, is explained by: %s', (endMs, explanation) => {
    const { timing } = evaluate({ budget }, 12_000, [lose(1000, 1150), lose(5000, endMs)]);
    const stall = { kind: 'stall', node: 'lb', startUs: 1e6, timeUs: 1.9e6 } as const;
    expect(explainByStall(requireDefined(timing, 'timing'), [stall])).toBe(explanation);
  });
});

describe('the probe', () => {
  const expectInconclusive = (result: object, actual: string) =>
    expect(result).toMatchObject({ verdict: 'inconclusive', actual });
  it('proves nothing once it has ended', () =>
    expectInconclusive(
      evaluate({ budget }, 4000, [], [collectorEntry(PROBE, 'client', 'exited')]),
      'could not be checked: the probe on client ended',
    ));
  it('proves nothing while it hangs', () =>
    expectInconclusive(
      evaluate({ budget }, 9000, [(ms) => (ms > 3000 ? { end: Infinity } : {})]),
      'the probe on client hung for 6.00 s',
    ));
  it('proves nothing after a long pause', () =>
    expectInconclusive(
      evaluate({ budget }, 4000, [(ms) => (ms === 3000 ? { lag: 900_000 } : {})]),
      'the probe on client hung for 900 ms',
    ));
  it.each([
    [125_000, 'passed'],
    [125_001, 'inconclusive'],
  ])('must not pause for longer than an exact limit: %d µs is %s', (lag, verdict) =>
    expect(
      evaluate({ budget: { ...budget, ms: 100, exact: true } }, 4000, [(ms) => (ms === 3000 ? { lag } : {})]).verdict,
    ).toBe(verdict),
  );

  it('does not disprove an outage by pausing, but may still recover from a hang', () => {
    const pause: SampleEdit = (ms) => (ms === 3500 ? { lag: 900_000 } : {});
    const hang: SampleEdit = (ms) => (ms > 3000 ? { end: Infinity } : {});
    expect(evaluate({ budget }, 4000, [lose(1000, 2500), pause]).verdict).toBe('failed');
    expect(evaluate({ budget }, 7000, [lose(1000, 2500), hang])).toMatchObject({
      verdict: 'inconclusive',
      final: false,
    });
  });

  it('may leave an incomplete line', () => expect(parseProbeSample('{"kind":"new","at":1')).toBeUndefined());
});

describe('long-lived flows', () => {
  it.each([
    ['survives', 4000, heldEntry(0, 3000), 'passed', 'alive'],
    ['breaks', 4000, heldEntry(0, 3000), 'failed', 'alive'],
    ['survives', 4000, heldEntry(0, 1500, 'reset'), 'failed', 'reset after 500 ms'],
    ['breaks', 4000, heldEntry(0, 1500, 'reset'), 'passed', 'reset after 500 ms'],
    ['breaks', 7975, heldEntry(0, 1500), 'inconclusive', 'no response yet'],
    ['breaks', 8000, heldEntry(0, 1500), 'passed', 'no response yet'],
    ['survives', 9000, heldEntry(0, 1500), 'failed', 'no response yet'],
  ] as const)('judges "%s" at %d ms (case %#)', (flow, nowMs, entry, verdict, text) =>
    expect(evaluate({ flow, flows: 1 }, nowMs, [], [entry])).toMatchObject({
      verdict,
      actual: expect.stringContaining(`held connection: ${text}`),
    }),
  );
  it.each([
    [{ flows: 1 }, 3000, 'passed'],
    [{ flows: 2 }, 3000, 'inconclusive'],
    [{ flow: 'survives' }, 8975, 'inconclusive'],
  ] as const)('with %j, a silent connection at %d ms is %s', (options, nowMs, verdict) =>
    expect(evaluate({ budget, ...options }, nowMs, [], [heldEntry(0, 1500)])).toMatchObject({
      verdict,
      final: verdict === 'passed',
    }),
  );

  it('do not make up for the outage of new connections', () => {
    const judge = (nowMs: number, edit: SampleEdit) =>
      evaluate({ budget, flow: 'survives' }, nowMs, [edit], [heldEntry(0, 3500)]).verdict;
    expect([judge(4000, lose(1000, 2500)), judge(2100, lose(0, 0))]).toEqual(['failed', 'inconclusive']);
  });

  it('can break, but not survive, because of one long stall', () => {
    const broken = [heldEntry(0, 1500, 'reset'), heldEntry(0, 2500)];
    expect(evaluate({ flow: 'survives' }, 3000, [], broken)).toMatchObject({
      final: true,
      timing: { startUs: 1e6, endUs: 3e6, needsSingleStall: true },
    });
    expect(evaluate({ flow: 'breaks' }, 3000, [], [heldEntry(0, 2500)])).toMatchObject({
      verdict: 'failed',
      timing: undefined,
    });
  });

  it.each<[string, SampleEdit[], string, string]>([
    ['two gaps', [lose(1000, 1500), lose(1600, 1700)], 'passed', 'longest gap 500 ms'],
    [
      'a datagram that is still open',
      [(ms) => (ms === 1500 ? { end: Infinity } : {})],
      'inconclusive',
      'not observed for long enough',
    ],
    ['duplicates', [(ms) => (ms <= 1000 ? { kind: 'again' } : {})], 'passed', '1 duplicate responses'],
  ])('judges a UDP flow with %s', (_, edits, verdict, text) => {
    const stream = buildProbeEntries(PROBE, 3000, () => ({ kind: 'stream' }), ...edits);
    expect(evaluate({ budget }, 3000, [], stream)).toMatchObject({ verdict, actual: expect.stringContaining(text) });
  });

  it('counts surviving, broken and silent connections', () => {
    const entries = [heldEntry(0, 3000), heldEntry(1, 1200, 'reset'), heldEntry(2, 500), heldEntry(3, 500, 'reset')];
    expect(evaluate({ flows: 4 }, 9000, [], entries).actual).toContain(
      '1 of 3 held connections survived, 1 broke (first: reset after 200 ms), 1 had no response yet',
    );
  });
  it.each([
    [2000, 'passed', '40 of 160 streamed datagrams lost, 0 duplicate responses, longest gap 1.00 s'],
    [2500, 'failed', 'longest gap 1.50 s'],
    [Infinity, 'failed', 'the existing UDP flow gets no responses'],
  ])('judges a UDP flow that is lost until %d ms', (endMs, verdict, text) => {
    const stream = buildProbeEntries(PROBE, 5000, lose(1000, endMs), () => ({ kind: 'stream' }));
    expect(evaluate({ budget }, 5000, [], stream)).toMatchObject({ verdict, actual: expect.stringContaining(text) });
  });
  it.each([
    [10_000, 4000, 5000, { verdict: 'passed' }],
    [10_000, Infinity, 12_000, { verdict: 'failed', final: false }],
    [10_000, Infinity, 19_000, { verdict: 'failed', final: true }],
    [300_000, 4000, 5000, { verdict: 'passed' }],
    [300_000, Infinity, 5000, { verdict: 'measured', actual: expect.stringContaining('has not resumed yet') }],
  ])(
    'judges a UDP flow that may take %d ms to expire and is lost until %d ms, at %d ms',
    (ms, endMs, nowMs, result) => {
      const stream = buildProbeEntries(PROBE, nowMs, lose(1000, endMs), () => ({ kind: 'stream' }));
      expect(evaluate({ budget, streamBudget: { ...budget, ms } }, nowMs, [], stream)).toMatchObject(result);
    },
  );
});

describe('a fault step', () => {
  /** rs1 gets one request in twenty, and serves none after 1 s. */
  const loseMinorityServer: SampleEdit = (ms) => (ms % 500 === 0 ? lose(1000)(ms) : { server: 'rs2' });

  it.each([
    ['loss:client=99%', '', lose(1000), 'fault.impact', 'failed'],
    ['loss:client=30%', '', lose(1000, Infinity, 50), 'fault.impact', 'failed'],
    ['loss:client=10%', '', lose(1000, Infinity, 100), 'fault.impact', 'measured'],
    ['loss:rs1=10%', '', lose(1000, Infinity, 200), 'fault.impact', 'measured'],
    ['loss:rs1=99%', '', loseMinorityServer, 'fault.impact', 'failed'],
    ['delay:client=1ms', '', lose(1000, Infinity, 100), 'fault.impact', 'failed'],
    ['kill:rs1', 'outage: 3s', lose(0, 0), 'fault.outage', 'failed'],
    ['kill:rs1', 'outage: partial', lose(1000, Infinity, 50), 'fault.impact', 'measured'],
    ['kill:rs1', 'outage: partial', lose(1000), 'fault.impact', 'failed'],
    ['cut:lb', 'outage: until-healed', lose(1000), 'fault.unreachable', 'passed'],
    ['cut:lb', 'outage: until-healed', lose(1000, 3500), 'fault.unreachable', 'failed'],
    ['cut:lb', 'outage: until-healed', lose(1000, Infinity, 50), 'fault.unreachable', 'failed'],
    ['cut:lb', '', lose(0), 'service.responds', 'failed'],
    ['cut:lb', '', lose(0, 500), 'service.responds', 'passed'],
    ['drain:rs1', '', lose(0, 0), 'heal.outage', 'passed'],
    ['drain:rs1', '', lose(3000, 4000), 'heal.outage', 'failed'],
    ['drain:rs1', '', lose(0, 200), 'heal.outage', 'failed'],
    ['cut:lb', 'outage: until-healed', lose(0, 2000), 'heal.outage', 'passed'],
    ['cut:lb', 'outage: until-healed', lose(0, 2100), 'heal.outage', 'failed'],
  ])('judges %s %s (case %#)', (fault, keys, edit, id, verdict) => {
    const lab = labFromYaml(renderProbedLab(`fault: { inject: "${fault}", ${keys} }`));
    const { stages } = planStep(lab, requireDefined(lab.scenario[0], 'step'));
    const entries = [
      ...stages.flatMap((s) => s.actions ?? []).map((a) => actionEntry(a, { startUs: 1e6, endUs: 1e6 }, 1000)),
      tableEntry('lb', buildProbedTable(1, 1)),
      ...[PROBE, 'probe heal web'].flatMap((probe) => buildProbeEntries(probe, 20_000, edit)),
      heldEntry(0, 10),
    ];
    const check = stages.flatMap((s) => s.checks).find((c) => c.id === id);
    expect(check?.evaluate(buildRecording(lab, { entries })).verdict).toBe(verdict);
  });
});

it.each([
  ['delay:rs1=299ms', 'measured'],
  ['duplicate:rs1', 'measured'],
  ['delay:rs1=300ms', 'inconclusive'],
  ['rate:rs1=1mbit', 'inconclusive'],
])('waits for health checks only if they can time out: %s is %s after 4 s', (fault, verdict) => {
  const service = 'reals: { rs1: 1, rs2: 1 }, health: { tcp: 3s, interval: 3s }';
  const lab = labFromYaml(renderProbedLab(`fault: "${fault}"`, service));
  const { stages } = planStep(lab, requireDefined(lab.scenario[0], 'step'));
  const entries = [
    ...stages.flatMap((s) => s.actions ?? []).map((a) => actionEntry(a, { startUs: 1e6, endUs: 1e6 }, 1000)),
    tableEntry('lb', buildProbedTable(1, 1)),
    ...buildProbeEntries(PROBE, 5000),
  ];
  const check = stages.flatMap((s) => s.checks).find((c) => c.id === 'fault.impact');
  expect(check?.evaluate(buildRecording(lab, { entries, nowMs: 5000 })).verdict).toBe(verdict);
});

it.each([
  ['keepalived', true],
  ['kernel', false],
])('after a hang of %s, the master must announce its addresses: %s', (program, mustAnnounce) => {
  const lab = labFromYaml(readFileSync('labs/faults/lab.yaml', 'utf8'));
  const step = lab.scenario.find((s) => s.kind === 'fault' && s.fault.text === `hang:lb1/${program}`);
  const checks = planStep(lab, requireDefined(step, 'step')).stages.flatMap((s) => s.checks);
  expect(checks.some((c) => c.id === 'return.garp')).toBe(mustAnnounce);
});

describe('a real server that the probe does not use', () => {
  /** rs1 stops at 1 s. Its weight alternates between 0 and 1 at the given times. */
  function evaluateStep(id: string, keys: string, ...changesMs: readonly number[]) {
    const service =
      'scheduler: sh, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s, retry: 1, retry_delay: 1s }';
    const lab = labFromYaml(renderProbedLab(`fault: { inject: "stop:rs1/nginx", ${keys} }`, service));
    const { stages } = planStep(lab, requireDefined(lab.scenario[0], 'step'));
    const entries = [
      ...stages.flatMap((s) => s.actions ?? []).map((a) => actionEntry(a, { startUs: 1e6, endUs: 1e6 }, 1000)),
      ...[0, ...changesMs].map((ms, i) => ({
        ...tableEntry('lb', buildProbedTable(1 - (i % 2), 1)),
        timeUs: 1000 * ms,
      })),
      ...[PROBE, 'probe heal web'].flatMap((probe) => buildProbeEntries(probe, 20_000, () => ({ server: 'rs2' }))),
    ];
    const check = stages.flatMap((s) => s.checks).find((c) => c.id === id);
    return check?.evaluate(buildRecording(lab, { entries }));
  }

  it.each([
    ['outage: 100ms', 1100],
    ['', 3050],
  ])('must leave the table within the limit (%s)', (keys, lastMs) => {
    expect(evaluateStep('fault.outage', keys, lastMs)?.verdict).toBe('passed');
    expect(evaluateStep('fault.outage', keys, lastMs + 1)).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(/^the dead real server stayed in service for .*; client saw outage 0 ms/),
      timing: { delayMs: 1 },
    });
  });

  it('must return after the fault, unless the step expects otherwise', () => {
    expect(evaluateStep('heal.outage', '', 2000, 4000)?.verdict).toBe('passed');
    expect(evaluateStep('heal.outage', 'healed: [{ weight: 0, real: rs1 }]', 2000)?.verdict).toBe('passed');
    expect(evaluateStep('heal.outage', '', 2000)).toMatchObject({
      verdict: 'failed',
      actual: expect.stringContaining('(lb has not put rs1 back in service)'),
    });
  });
});

it.each([
  ['persistence: 60s', 'fault: { inject: "stop:rs1/nginx", outage: 2s }', [0, 1], 'fault.outage', 'failed'],
  ['scheduler: sh', 'fault: { inject: "stop:rs1/nginx", outage: 2s }', [0, 1], 'fault.outage', 'passed'],
  ['scheduler: sh', 'fault: { inject: "stop:rs1/nginx", outage: partial }', [0, 0], 'fault.impact', 'failed'],
  [
    'scheduler: rr',
    'cut: { service: web, node: rs1, links: [lan], expect: responds }',
    [0, 1],
    'cut.restored',
    'failed',
  ],
])('with %s, %s that leaves the weights %j: %s has %s', (keys, step, weights, id, verdict) => {
  const service = `${keys}, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s, inhibit: true }`;
  const lab = labFromYaml(renderProbedLab(step, service));
  const { stages } = planStep(lab, requireDefined(lab.scenario[0], 'step'));
  const entries = [
    ...stages
      .flatMap((s) => s.actions ?? [])
      .map((a) => actionEntry(a, Object.assign([], { startUs: 1e6, endUs: 1e6 }), 1000)),
    tableEntry('lb', buildProbedTable(1, 1)),
    tableEntry('lb', buildProbedTable(...weights), 1500),
    ...buildProbeEntries(PROBE, 20_000, () => ({ server: 'rs2' }), weights[1] ? () => ({}) : lose(1500)),
  ];
  const check = stages.flatMap((s) => s.checks).find((c) => c.id === id);
  expect(check?.evaluate(buildRecording(lab, { entries })).verdict).toBe(verdict);
});

describe('an expected outage', () => {
  it.each([
    ['nine losses', 3000, lose(1000, 1225), { verdict: 'failed', final: false }],
    ['scattered losses', 3000, lose(1000, Infinity, 50), { verdict: 'failed', final: false }],
    ['ten losses', 3000, lose(1000, 1250), { verdict: 'failed', final: true }],
    ['timers still running', 3775, lose(1000), { verdict: 'inconclusive' }],
    ['timers expired', 3800, lose(1000), { verdict: 'passed' }],
  ])('needs ten losses in a row, and no success until the timers expire: %s', (_, nowMs, edit, result) => {
    const getWindow = () => ({ startUs: 1e6, settledUs: 3e6 });
    const options = { id: 'x', subject: 'web', expected: '', client: 'client', settleMs: 2000, getWindow };
    const check = buildUnreachableCheck({ ...options, service: getService(wrrLab, 'web') });
    expect(
      check.evaluate(buildRecording(wrrLab, { entries: buildProbeEntries(PROBE, nowMs, edit), nowMs })),
    ).toMatchObject(result);
  });

  it.each([
    [800, 'passed'],
    [500, 'failed'],
  ])('that pauses 500 ms into a change of %d ms is %s', (changeMs, verdict) => {
    const getWindow = () => ({ startUs: 1e6, changeMs, settledUs: 3e6 });
    const options = { id: 'x', subject: 'web', expected: '', client: 'client', settleMs: 2000, getWindow };
    const check = buildUnreachableCheck({ ...options, service: getService(wrrLab, 'web') });
    const entries = buildProbeEntries(PROBE, 5000, lose(1000, 1500), lose(1700));
    expect(check.evaluate(buildRecording(wrrLab, { entries, nowMs: 5000 })).verdict).toBe(verdict);
  });
});
