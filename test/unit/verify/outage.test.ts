import { describe, expect, it } from 'vitest';
import { masterDownIntervalMs } from '../../../src/core/model/vrrp-timers.ts';
import { formatJunit } from '../../../src/verify/results/report.ts';
import type { Report } from '../../../src/verify/results/report-types.ts';
import {
  latestSamplesMatch,
  measureOutage,
  type ProbeSample,
  parseProbeSample,
} from '../../../src/verify/scenario/outage.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

/** Builds one connection attempt every 25 ms from time 0. Attempts in the given ranges are lost. */
function buildSamples(...lossRangesMs: readonly [number, number][]): ProbeSample[] {
  return Array.from({ length: 400 }, (_, i) => {
    const timeMs = i * 25;
    const ok = !lossRangesMs.some(([from, to]) => timeMs >= from && timeMs < to);
    return {
      kind: 'new',
      n: i + 1,
      at: timeMs * 1000,
      end: (timeMs + (ok ? 2 : 800)) * 1000,
      lag: i === 3 ? 4000 : 0,
      ok,
    };
  });
}

describe('outage measurement', () => {
  it('spans from the first loss to the first success after the last loss', () => {
    expect(measureOutage(buildSamples([1000, 4250]), 990_000)).toMatchObject({
      durationMs: 3250,
      lost: 130,
      firstLossAfterMs: 10,
      recoveryAfterMs: 3260,
      flaps: 0,
      recovered: true,
    });
  });
  it('is zero without losses', () =>
    expect(measureOutage(buildSamples(), 0)).toMatchObject({ durationMs: 0, lost: 0, recovered: true, worstLagMs: 4 }));
  it('ignores losses before the fault', () =>
    expect(measureOutage(buildSamples([0, 500]), 600_000)).toMatchObject({ lost: 0 }));
  it('counts a recurrence as a flap', () =>
    expect(measureOutage(buildSamples([1000, 2000], [3000, 3500]), 0)).toMatchObject({ flaps: 1, durationMs: 2500 }));
  it('reports an ongoing outage as not over', () =>
    expect(measureOutage(buildSamples([1000, 99_999]), 0)).toMatchObject({ recovered: false }));
  it('requires ten consecutive successes for recovery', () => {
    const alternating = buildSamples().map((s) => ({ ...s, ok: s.at < 1_000_000 || s.n % 2 === 0 }));
    expect(measureOutage(alternating, 0)).toMatchObject({ recovered: false, recoveredAtUs: 9_975_000 });
    expect(measureOutage(buildSamples([1000, 9750]), 0)).toMatchObject({ recovered: true, durationMs: 8750 });
    expect(measureOutage(buildSamples([1000, 9775]), 0)).toMatchObject({ recovered: false });
  });
  it('does not mistake unreported losses for recovery', () => {
    const alternating = buildSamples().map((s) => (s.n % 2 === 0 ? { ...s, ok: false, end: s.at + 800_000 } : s));
    const reported = alternating.filter((s) => s.end <= 9_000_000);
    expect(measureOutage(reported, 0)).toMatchObject({ recovered: false, lost: 164 });
    // Every other attempt is lost until 4.25 s. Those of the last 0.8 s are not reported yet and count as lost.
    const recovering = alternating.map((s) => (s.at < 4_250_000 ? s : { ...s, ok: true, end: s.at + 2000 }));
    expect(
      measureOutage(
        recovering.filter((s) => s.end <= 4_600_000),
        0,
      ),
    ).toMatchObject({ recovered: true, recoveryAfterMs: 4250 });
    const recovered = buildSamples([1000, 4250]).map((s) => (s.ok ? s : { ...s, end: s.at + 800_000 }));
    const reportedSoFar = recovered.filter((s) => s.end <= 4_600_000);
    expect(measureOutage(reportedSoFar, 990_000)).toMatchObject({ recovered: true, durationMs: 3250 });
  });
  it('sees no recovery while every other connection is lost and reported late', () => {
    const alternating = buildSamples().map((s) => (s.n % 2 === 0 ? { ...s, ok: false, end: s.at + 800_000 } : s));
    for (let nowUs = 0; nowUs < 10_000_000; nowUs += 10_000)
      expect(
        latestSamplesMatch(
          alternating.filter((s) => s.end <= nowUs),
          0,
          (s) => s.ok,
        ),
      ).toBe(false);
    expect(latestSamplesMatch(buildSamples([0, 9000]), 0, (s) => s.ok)).toBe(true);
    expect(latestSamplesMatch(buildSamples([0, 9775]), 0, (s) => s.ok)).toBe(false);
  });
  it('records when a long-lived connection broke', () => {
    const held: ProbeSample = { kind: 'held', n: 0, at: 1_000_000, end: 4_000_000, lag: 0, ok: false, why: 'reset' };
    const { flows } = measureOutage([...buildSamples(), held], 990_000);
    expect(flows).toEqual({ open: 1, survived: 0, broken: 1, firstBreak: { afterMs: 3010, reason: 'reset' } });
    expect(measureOutage(buildSamples(), 0)).toMatchObject({ flows: { open: 0 }, stream: undefined });
    const survivor = { ...held, ok: true, end: 5_000_000 };
    expect(measureOutage([...buildSamples([1000, 4250]), survivor], 990_000).flows).toMatchObject({
      open: 1,
      survived: 1,
    });
  });
  it('counts surviving, broken and silent long-lived connections', () => {
    const held = (n: number, end: number, ok: boolean): ProbeSample => ({ kind: 'held', n, at: end, end, lag: 0, ok });
    const flows = [
      ...[0, 1, 2, 3].map((n) => held(n, 900_000, true)),
      held(0, 5_000_000, true),
      held(1, 2_000_000, false),
      held(2, 2_000_000, true), // Responds during the outage, then never again.
      held(3, 950_000, false), // Broke before the fault, so it does not count.
    ];
    expect(measureOutage([...buildSamples([1000, 4250]), ...flows], 990_000).flows).toMatchObject({
      open: 3,
      survived: 1,
      broken: 1,
    });
  });
  it('counts lost and duplicated datagrams of a stream', () => {
    const stream = Array.from({ length: 40 }, (_, i): ProbeSample => {
      const timeUs = i * 25_000;
      return { kind: 'stream', n: i + 1, at: timeUs, end: timeUs + 500, lag: 0, ok: i < 10 || i >= 14 };
    });
    const duplicate: ProbeSample = { kind: 'again', n: 3, at: 50_000, end: 51_000, lag: 0, ok: true };
    expect(measureOutage([...stream, duplicate], 0).stream).toEqual({
      sent: 40,
      lost: 4,
      duplicates: 1,
      maxGapMs: 125,
    });
    // A stream that ends during the gap still reports it.
    expect(measureOutage(stream.slice(0, 14), 0).stream).toMatchObject({ sent: 14, lost: 4, maxGapMs: 100 });
  });
  it('ignores an incomplete sample line', () => expect(parseProbeSample('{"kind":"new","at":1')).toBeUndefined());
});

describe('the VRRP budget', () => {
  it('is three advert intervals plus skew', () => {
    const [vrrp] = fnatLab().vrrp;
    expect(masterDownIntervalMs(vrrp as never, 80)).toBe(3687.5);
    expect(masterDownIntervalMs(vrrp as never, 100)).toBe(3609.375);
  });
});

describe('a JUnit report', () => {
  const base = {
    subject: 'web',
    step: 'a <step>',
    expected: 'p',
    actual: 'x < y & "z"\u0001',
    evidence: ['lan.pcap'],
    ms: 12,
  };
  const report: Report = {
    lab: 'l',
    file: 'f',
    source: '',
    started: '2026-01-01T00:00:00Z',
    ms: 1500,
    interrupted: true,
    engine: { version: '1', apiVersion: '1.41', kernel: '6', address: 'unix' },
    nodes: [{ name: 'lb1', kind: 'director', kernel: 'uml', kernelVersion: '7.2.7' }],
    software: ['keepalived 2.3.3'],
    counts: { passed: 1, failed: 1, inconclusive: 1, skipped: 1 },
    retryReasons: [],
    cleanupFailures: [],
    results: (['passed', 'failed', 'inconclusive', 'skipped'] as const).map((verdict) => ({
      ...base,
      id: verdict,
      verdict,
    })),
  };
  it('escapes text, counts each verdict and records an interruption', () => {
    const xml = formatJunit([report]);
    expect(xml).toContain('tests="5" failures="1" errors="2" skipped="1"');
    expect(xml).toContain('message="x &lt; y &amp; &quot;z&quot;\ufffd"');
    expect(xml).toContain('interrupted before the end of the scenario');
    expect(xml).toContain('<property name="kernel of lb1" value="uml 7.2.7"/>');
    expect(xml).toContain('evidence: lan.pcap');
    expect(xml).not.toContain('\u0001');
  });
});
