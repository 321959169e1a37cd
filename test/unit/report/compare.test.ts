import { describe, expect, it } from 'vitest';
import type { CheckResult, Verdict } from '../../../src/core/events.ts';
import { compareReports, minRankSumPValue, rankSumPValue } from '../../../src/report/compare.ts';
import type { Report } from '../../../src/verify/results/history.ts';

const sequence = (n: number, from = 1) => Array.from({ length: n }, (_, i) => from + i);

describe('rank-sum test', () => {
  // Computed by hand: 2 of the 252 ways to choose 5 of 10 are this extreme, or 2 × (1 + 1) after one swap.
  it.each([
    [sequence(5), sequence(5, 6), 2 / 252],
    [[1, 2, 3, 4, 6], [5, 7, 8, 9, 10], 4 / 252],
    [[1, 2], [3, 4], 2 / 6],
    [[7, 7, 7], [7, 7, 7], 1],
    [[1], [], 1],
  ])('computes the exact p-value for %j and %j', (a, b, p) => {
    expect(rankSumPValue(a, b)).toBeCloseTo(p, 12);
    expect(rankSumPValue(b, a)).toBeCloseTo(p, 12);
  });

  it('gives tied values the mean of their ranks', () => {
    // Ranks 1.5 1.5 3.5 | 3.5 5 6 give a sum of 6.5, against an expected 10.5. Four of the 20 combinations are as
    // extreme: {1,2,3}, {1,2,4}, {4,5,6}, {3,5,6}.
    expect(rankSumPValue([1, 1, 2], [2, 3, 4])).toBeCloseTo(4 / 20, 12);
  });

  it('closely approximates the exact p-value for large samples', () => {
    const a = sequence(30);
    const b = sequence(30, 9);
    expect(Math.abs(rankSumPValue(a, b) - rankSumPValue(a, [...b, 20]))).toBeLessThan(0.02);
    expect(rankSumPValue(sequence(100), sequence(100))).toBe(1);
    expect(rankSumPValue(sequence(100), sequence(100, 60))).toBeLessThan(1e-6);
  });

  it('has a minimum p-value set by the number of combinations', () => {
    expect(minRankSumPValue(5, 5)).toBeCloseTo(2 / 252, 12);
    expect(minRankSumPValue(1, 1)).toBe(1);
    expect(rankSumPValue(sequence(4), sequence(4, 5))).toBeCloseTo(minRankSumPValue(4, 4), 12);
  });
});

function makeResult(verdict: Verdict, metrics?: Record<string, number>): CheckResult {
  const defaults = {
    id: 'fault.outage' as const,
    subject: 'web',
    step: 'lb1 is killed',
    expected: 'little',
    evidence: [],
    ms: 1,
  };
  return { ...defaults, verdict, actual: `it ${verdict}`, ...(metrics ? { metrics } : {}) };
}

function makeReport(results: readonly CheckResult[], software = 'keepalived 2.2.7'): Report {
  return {
    lab: 'vrrp',
    engine: { version: '20.10' },
    nodes: [{ name: 'lb1', kind: 'director', kernel: 'uml', kernelVersion: '7.2' }],
    software: [software],
    results,
  } as unknown as Report;
}

const outageReports = (outagesMs: readonly number[]) => [
  makeReport(outagesMs.map((outage) => makeResult('passed', { outageMs: outage, errorMs: 30 }))),
];

describe('report comparison', () => {
  it.each([
    ['passed', 'failed', 'worse'],
    ['failed', 'passed', 'better'],
    ['passed', 'inconclusive', 'other'],
    ['inconclusive', 'passed', 'better'],
    ['skipped', 'inconclusive', 'other'],
    ['inconclusive', 'failed', 'worse'],
    ['failed', 'inconclusive', 'other'],
  ] as const)('classifies a change from %s to %s as %s', (before, after, direction) => {
    const { changes, unchanged: same } = compareReports(
      [makeReport([makeResult(before)])],
      [makeReport([makeResult(after)])],
    );
    expect(changes).toEqual([
      expect.objectContaining({ kind: 'verdict', direction, before, after, actual: `it ${after}` }),
    ]);
    expect(same).toBe(0);
  });

  it('treats a removed passing check as worse and a new one as better', () => {
    const withoutCheck = [makeReport([])];
    const withCheck = [makeReport([makeResult('passed')])];
    expect(compareReports(withCheck, withoutCheck).changes).toMatchObject([
      { direction: 'worse', before: 'passed', after: undefined },
    ]);
    expect(compareReports(withoutCheck, withCheck).changes).toMatchObject([
      { direction: 'better', before: undefined, after: 'passed' },
    ]);
  });

  it('matches differently named copies of the same lab', () => {
    const cell = (lab: string, verdict: Verdict): Report => ({
      ...makeReport([makeResult(verdict)]),
      lab,
      file: 'vrrp',
    });
    const { changes, unchanged: same } = compareReports([cell('vrrp-1', 'passed')], [cell('vrrp-2', 'failed')]);
    expect([changes, same]).toEqual([
      [expect.objectContaining({ lab: 'vrrp-1', direction: 'worse', after: 'failed' })],
      0,
    ]);
    const matrix = [cell('vrrp-1', 'passed'), cell('vrrp-2', 'failed')];
    expect(compareReports(matrix, matrix)).toMatchObject({ changes: [], unchanged: 2 });
  });

  it('reports a lab without results once, with the reason', () => {
    const tested = makeReport([makeResult('passed'), { ...makeResult('passed'), id: 'heal.outage' }]);
    const abortedReport = (overrides: Partial<Report>): Report => ({ ...makeReport([]), ...overrides });
    const compareWith = (reports: readonly Report[]) => compareReports([tested], reports);
    const change = { kind: 'lab', lab: 'vrrp', before: undefined };
    expect(compareWith([]).changes).toEqual([{ ...change, direction: 'other', after: 'not tested' }]);
    expect(
      compareWith([abortedReport({ error: 'lb1 did not come up\nand more', errorKind: 'failed' })]).changes,
    ).toEqual([{ ...change, direction: 'worse', after: 'lb1 did not come up' }]);
    expect(compareWith([abortedReport({ error: 'the disk is full', errorKind: 'environment' })]).changes).toEqual([
      { ...change, direction: 'other', after: 'the disk is full' },
    ]);
    expect(compareReports([], [tested]).changes).toMatchObject([
      { kind: 'lab', direction: 'other', before: 'not tested' },
    ]);
  });

  it('does not treat checks missed by an interrupted run as worse', () => {
    const after = { ...makeReport([{ ...makeResult('passed'), id: 'fault.ready' }]), interrupted: true };
    const before = makeReport([{ ...makeResult('passed'), id: 'fault.ready' }, makeResult('passed')]);
    expect(compareReports([before], [after]).changes).toMatchObject([
      { kind: 'verdict', direction: 'other', after: undefined },
    ]);
  });

  it('treats a check as failed if it failed in any run', () => {
    const before = [makeReport([makeResult('passed')]), makeReport([makeResult('passed')])];
    const after = [makeReport([makeResult('passed')]), makeReport([makeResult('failed')])];
    expect(compareReports(before, after).changes).toMatchObject([{ direction: 'worse', after: 'failed' }]);
  });

  it('reports a consistent outage change that exceeds the probe resolution', () => {
    const { changes, metricsCompared: judged } = compareReports(
      outageReports(sequence(8, 3000)),
      outageReports(sequence(8, 3200)),
    );
    expect(changes).toEqual([
      expect.objectContaining({
        kind: 'metric',
        metric: 'outage',
        direction: 'worse',
        before: 3003,
        after: 3203,
        uncertainty: 30,
      }),
    ]);
    expect(judged).toBe(1);
    expect(compareReports(outageReports(sequence(8, 3200)), outageReports(sequence(8, 3000))).changes).toMatchObject([
      { direction: 'better' },
    ]);
  });

  it('ignores an outage change that is insignificant or below the probe resolution', () => {
    expect(compareReports(outageReports([3000, 3400, 3100]), outageReports([3300, 3500, 3200]))).toMatchObject({
      changes: [],
      unchanged: 1,
      metricsCompared: 0,
      metricsSkipped: 1,
    });
    expect(compareReports(outageReports(sequence(8, 3000)), outageReports(sequence(8, 3020))).changes).toEqual([]);
    expect(compareReports(outageReports(sequence(8, 3000)), outageReports(sequence(8, 3000)))).toMatchObject({
      changes: [],
      metricsCompared: 1,
    });
  });

  it('counts a lower request rate and a higher latency as regressions', () => {
    const loadReports = (rate: number, p99Ms: number) =>
      sequence(8).map((i) => makeReport([makeResult('passed', { requestsPerSecond: rate + i, p99Ms: p99Ms + i })]));
    const [fast, slow] = [loadReports(500, 2), loadReports(100, 50)];
    expect(compareReports(fast, slow).changes.map((c) => c.direction)).toEqual(['worse', 'worse']);
    expect(compareReports(slow, fast).changes.map((c) => c.direction)).toEqual(['better', 'better']);
  });

  it('reports differences in the environment', () => {
    const after = makeReport([makeResult('passed')], 'keepalived 2.3.3');
    expect(compareReports([makeReport([makeResult('passed')])], [after]).setup).toEqual([
      'keepalived: 2.2.7, now 2.3.3',
    ]);
  });
});
