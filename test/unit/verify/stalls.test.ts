import { describe, expect, it } from 'vitest';
import { explainByStall } from '../../../src/verify/analysis/stalls.ts';
import { evaluateDuration, toleranceMs } from '../../../src/verify/checks/verdict.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { buildRecording, jitterEntry, stallEntry } from '../../support/recording.ts';

const lab = oneServerLab('');
const period = { startUs: 1e6, endUs: 2e6, nodes: ['lb', 'rs'] };

describe('a failure that needs a delay of 300 ms', () => {
  const explain = (...stalls: [string, number, number][]) =>
    explainByStall(
      { ...period, delayMs: 300 },
      stalls.map((stall) => stallEntry(...stall)),
    );

  it('is explained by stalls that last as long', () => {
    expect(explain(['lb', 1100, 1400], ['rs', 0, 1000], ['rs', 2000, 3000])).toBe('lb stalled for 300 ms');
    expect(explain(['rs', 1500, 1600], ['lb', 1100, 1300], ['lb', 1150, 1200])).toBe('lb, rs stalled for 300 ms');
  });

  it('is not explained by a shorter stall, or one on another node', () => {
    expect(explain(['lb', 1100, 1399], ['c', 1000, 2000])).toBeUndefined();
    expect(explainByStall({ ...period, delayMs: 0 }, [])).toBeUndefined();
  });

  it('counts only the overlap, and simultaneous stalls once', () => {
    expect(explain(['lb', 0, 1100], ['lb', 1900, 5000])).toBeUndefined();
    expect(explain(['lb', 1100, 1300], ['rs', 1100, 1300])).toBeUndefined();
  });
});

describe('an overloaded machine', () => {
  const explain = (endMs: number, ...stalls: [string, number, number][]) =>
    explainByStall(
      { ...period, endUs: 1000 * endMs, delayMs: 5000, needsSingleStall: true },
      stalls.map((stall) => stallEntry(...stall)),
    );

  it('explains a failure if stalls fill half of it', () => {
    expect(explain(3000, ['lb', 1000, 1500], ['rs', 2000, 2500])).toBe('lb, rs stalled for 1.00 s');
    expect(explain(3000, ['lb', 1000, 1500], ['rs', 2000, 2499], ['c', 1000, 3000])).toBeUndefined();
  });

  it('is not assumed from less than 500 ms', () =>
    expect([1499, 1500].map((endMs) => explain(endMs, ['lb', 0, 2000]))).toEqual([undefined, 'lb stalled for 500 ms']));
});

describe('tolerance', () => {
  it.each([
    ['the worst jitter', [jitterEntry('lb', 30, 1200), jitterEntry('rs', 10, 1500)], 85],
    ['jitter at the start', [jitterEntry('lb', 10, 500, 1000)], 45],
    ['jitter at the end', [jitterEntry('lb', 10, 2000, 2500)], 45],
    ['no other jitter', [jitterEntry('lb', 9, 999), jitterEntry('lb', 9, 2001), jitterEntry('c', 9, 1500)], 25],
    ['no stall', [stallEntry('lb', 1000, 2000)], 25],
  ])('includes %s', (_, entries, expectedMs) =>
    expect(toleranceMs(buildRecording(lab, { entries }), period, period.nodes)).toBe(expectedMs),
  );
});

describe('a duration of 1 s', () => {
  it.each([
    [{ maxMs: 975 }, undefined],
    [{ maxMs: 974 }, { ...period, delayMs: 1 }],
    [{ maxMs: 1000, exact: true }, undefined],
    [
      { maxMs: 999, errorMs: 50, exact: true },
      { ...period, delayMs: 1 },
    ],
    [{ minMs: 1025, maxMs: 2000 }, undefined],
    [
      { minMs: 1026, maxMs: 2000 },
      { ...period, startUs: 974_000, endUs: 1e6, delayMs: 1 },
    ],
  ])('is compared with %o', (bounds, timing) =>
    expect(evaluateDuration(buildRecording(lab), { ...period, ...bounds })).toMatchObject({
      verdict: timing ? 'failed' : 'passed',
      timing,
    }),
  );

  it('is reported with its budget and tolerance', () =>
    expect(evaluateDuration(buildRecording(lab), { ...period, maxMs: 955, errorMs: 20 })).toEqual({
      verdict: 'passed',
      value: '1.00 s',
      metrics: { durationMs: 1000, budgetMs: 955, toleranceMs: 45 },
    }));
});

it('adds up short stalls unless the failure takes a single one', () => {
  const stalls = [0, 2e6].map((startUs) => ({ kind: 'stall' as const, node: 'lb1', startUs, timeUs: startUs + 5e5 }));
  const failure = { startUs: 0, endUs: 3e6, nodes: ['lb1'], delayMs: 501 };
  expect(explainByStall(failure, stalls)).toBe('lb1 stalled for 1.00 s');
  expect(explainByStall({ ...failure, needsSingleStall: true }, stalls)).toBeUndefined();
  expect(explainByStall({ ...failure, needsSingleStall: true, delayMs: 500 }, stalls)).toBeDefined();
});
