import { describe, expect, it } from 'vitest';
import { type CheckResult, countResults, type Verdict } from '../../../src/core/events.ts';
import { toLastRuns } from '../../../src/report/saved-reports.ts';
import { formatDurations, getLabDurationsMs, parseShard, splitIntoShards } from '../../../src/report/shards.ts';
import { formatLabsSummary, formatRunHistory } from '../../../src/report/terminal/format.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { buildRunHistory } from '../../../src/verify/results/history.ts';
import { formatJunit } from '../../../src/verify/results/junit.ts';
import { grepLab } from '../../../src/verify/scenario/select-steps.ts';
import { getStepHandler } from '../../../src/verify/steps/plan.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

function fakeResult(verdict: Verdict, subject = 'web'): CheckResult {
  const defaults = {
    id: 'dr.source' as const,
    step: 'web forwards traffic the contract',
    expected: 'the client',
    evidence: [],
    ms: 1,
  };
  return { ...defaults, subject, verdict, actual: `it ${verdict}` };
}

function fakeReport(results: readonly CheckResult[], overrides: Partial<Report> = {}): Report {
  const engine = { version: '1', apiVersion: '1', kernel: '1', address: '' };
  const defaults = { lab: 'x', file: 'labs/x', source: '', started: '', ms: 1500, interrupted: false, engine };
  const emptyLists = { nodes: [], software: [], diagnoses: [], retryReasons: [], cleanupFailures: [] };
  return { ...defaults, ...emptyLists, results, counts: countResults(results), ...overrides };
}

describe('shards', () => {
  const labs = ['a', 'b', 'c', 'd', 'e'];

  it('are balanced by lab count when durations are unknown', () => {
    expect(splitIntoShards(labs, 2, new Map())).toEqual([
      ['a', 'c', 'e'],
      ['b', 'd'],
    ]);
    expect(splitIntoShards([...labs].reverse(), 2, new Map())).toEqual(splitIntoShards(labs, 2, new Map()));
  });

  it('are balanced by duration, using the median for labs without one', () => {
    const durations = new Map([
      ['a', 9],
      ['b', 4],
      ['c', 3],
      ['d', 1],
    ]);
    // Lab e gets the median duration, 4.
    expect(splitIntoShards(labs, 2, durations)).toEqual([
      ['a', 'd'],
      ['b', 'e', 'c'],
    ]);
  });

  it('include each lab once, even with more shards than labs', () => {
    for (const shardCount of [1, 2, 3, 7, 100])
      expect(
        splitIntoShards(labs, shardCount, new Map([['b', 7]]))
          .flat()
          .sort(),
      ).toEqual(labs);
    expect(splitIntoShards(labs, 7, new Map())).toHaveLength(7);
  });

  it.each(['0/2', '3/2', '1', '1/', 'a/b', '1/2/3', '-1/2', '1/0'])('rejects the invalid shard %s', (text) => {
    expect(parseShard(text)).toBeUndefined();
  });
});

describe('--grep', () => {
  const lab = fnatLab();
  const titles = lab.scenario.map((step) => getStepHandler(step).title(lab, step));

  it('matches a lab, a step and a check, in the order in which they are printed', () => {
    expect(grepLab(lab, new RegExp(`^${lab.name} `, 'i'))).toEqual(lab);
    expect(grepLab(lab, /forwards traffic/i)?.scenario).toEqual([lab.scenario[0]]);
    expect(grepLab(lab, /FNAT\.LIP web$/i)?.scenario).toEqual([lab.scenario[0]]);
    expect(titles[0]).toMatch(/forwards traffic/);
  });

  it('selects with alternatives what each selects alone', () => {
    const select = (pattern: RegExp) => grepLab(lab, pattern)?.scenario ?? [];
    // "traffic" is in the name of a step, and in the IDs of checks that other steps have too.
    expect(select(/traffic|no such step/i)).toEqual(select(/traffic/i));
    expect(select(/traffic/i).length).toBeLessThan(select(/traffic\./i).length);
  });

  it('excludes a lab with no matches', () => {
    expect(grepLab(lab, /no such step/i)).toBeUndefined();
  });
});

describe('a lab that is tested several times', () => {
  const runs = [
    fakeReport([fakeResult('passed'), fakeResult('passed', 'dns')], { run: 1 }),
    fakeReport([fakeResult('failed'), fakeResult('passed', 'dns')], { run: 2 }),
    fakeReport([fakeResult('passed'), fakeResult('passed', 'dns')], { run: 3 }),
  ];

  it('is flaky if it passed and failed', () => {
    expect(buildRunHistory(runs)).toEqual({
      runs: ['passed', 'failed', 'passed'],
      flaky: true,
      unstableChecks: [
        { check: 'dr.source web', step: 'web forwards traffic the contract', verdicts: ['passed', 'failed', 'passed'] },
      ],
    });
  });

  it.each([
    ['always passes', ['passed', 'passed'], false],
    ['always fails', ['failed', 'failed'], false],
    ['fails or is inconclusive', ['failed', 'inconclusive'], false],
    ['passes or is inconclusive', ['passed', 'inconclusive'], false],
  ] as const)('is not flaky if it %s', (_label, verdicts, flaky) => {
    expect(buildRunHistory(verdicts.map((v) => fakeReport([fakeResult(v)]))).flaky).toBe(flaky);
  });

  it('is flaky if one run failed to deploy, but not if one was interrupted', () => {
    expect(buildRunHistory([fakeReport([fakeResult('passed')]), fakeReport([], { error: 'no' })]).flaky).toBe(true);
    expect(buildRunHistory([fakeReport([fakeResult('passed')]), fakeReport([], { interrupted: true })]).flaky).toBe(
      false,
    );
  });

  it('is reported with its history', () => {
    expect(formatRunHistory(runs)).toBe(
      '  x: dr.source web (web forwards traffic the contract): passed, failed, passed\n' +
        'x is flaky: it passed in 2 of 3 runs (passed, failed, passed)',
    );
    const text = formatLabsSummary([...runs, fakeReport([fakeResult('passed')], { lab: 'y' })], countResults([]), 10);
    expect(text).toMatch(/^FAILED {2}x {2}flaky: passed in 2 of 3 runs \(passed, failed, passed\) {2}4\.50 s$/m);
    expect(text).toMatch(/^passed {2}y {2}1 passed, 0 failed +1\.50 s$/m);
    expect(text).toContain('1 of 2 labs passed');
  });

  it('gets one JUnit suite per run, with flaky checks marked', () => {
    const xml = formatJunit(runs);
    expect([...xml.matchAll(/<testsuite name="([^"]*)"/g)].map((m) => m[1])).toEqual([
      'x (run 1)',
      'x (run 2)',
      'x (run 3)',
    ]);
    expect(xml).toContain('<failure message="flaky, passed in 2 of 3 runs: it failed"');
    expect(xml).toContain('<property name="flaky" value="true"/>');
    expect(xml).toContain('<property name="history" value="passed, failed, passed"/>');
    expect(formatJunit([fakeReport([fakeResult('failed')])])).toContain('<failure message="it failed"');
  });

  it('counts as failed for --last-failed and records the duration of its longest run', () => {
    expect(toLastRuns(runs)).toEqual([{ lab: 'x', argument: 'labs/x', passed: false }]);
    const durations = getLabDurationsMs([
      ...runs,
      fakeReport([], { ms: 23_456 }),
      fakeReport([], { lab: 'a', ms: 10 }),
    ]);
    expect(formatDurations(durations)).toBe('{\n  "a": 0,\n  "x": 23.5\n}\n');
  });
});
