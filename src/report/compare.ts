import erfc from '@stdlib/math-base-special-erfc';
import type { CheckResult, Verdict } from '../core/events.ts';
import { escapeToSingleLine } from '../core/text/escape.ts';
import type { Report } from '../verify/results/history.ts';
import { computeDistribution } from '../verify/results/statistics.ts';

/** Above this combined sample size, the normal approximation is used. */
const MAX_EXACT_SIZE = 60;

/**
 * Returns the two-sided p-value of the Wilcoxon-Mann-Whitney rank-sum test, using mean ranks for ties. Exact for up to
 * 60 values; otherwise a normal approximation with tie and continuity corrections. Returns 1 if a sample is empty.
 */
export function rankSumPValue(a: readonly number[], b: readonly number[]): number {
  const n = a.length;
  const m = b.length;
  if (n === 0 || m === 0) return 1;
  const ranks = doubledRanks([...a, ...b]);
  const sum = ranks.slice(0, n).reduce((s, r) => s + r, 0);
  return n + m <= MAX_EXACT_SIZE ? exactPValue(ranks, n, sum) : approximatePValue(ranks, n, m, sum);
}

/** Returns the smallest possible p-value for these sample sizes. */
export function minRankSumPValue(n: number, m: number): number {
  let combinations = 1;
  for (let i = 1; i <= n; i++) combinations = (combinations * (m + i)) / i;
  return Math.min(1, 2 / combinations);
}

/** Returns twice the rank of each value: equal values have the mean of their ranks. */
function doubledRanks(values: readonly number[]): readonly number[] {
  const sorted = [...values].sort((x, y) => x - y);
  return values.map((v) => sorted.indexOf(v) + 1 + sorted.lastIndexOf(v) + 1);
}

/** Returns the fraction of n-element subsets whose rank sum is at least as far from the mean as `sum`. */
function exactPValue(ranks: readonly number[], n: number, sum: number): number {
  const total = ranks.reduce((s, r) => s + r, 0);
  // combinations[k][s]: the number of subsets of k ranks with sum s
  const combinations = Array.from({ length: n + 1 }, () => new Float64Array(total + 1));
  (combinations[0] as Float64Array)[0] = 1;
  for (const rank of ranks)
    for (let k = n; k > 0; k--) {
      const to = combinations[k] as Float64Array;
      const from = combinations[k - 1] as Float64Array;
      for (let s = total; s >= rank; s--) to[s] = (to[s] ?? 0) + (from[s - rank] ?? 0);
    }
  const mean = (total * n) / ranks.length;
  let totalCount = 0;
  let extremeCount = 0;
  for (const [s, count] of (combinations[n] as Float64Array).entries()) {
    totalCount += count;
    if (Math.abs(s - mean) >= Math.abs(sum - mean) - 1e-9) extremeCount += count;
  }
  return extremeCount / totalCount;
}

function approximatePValue(ranks: readonly number[], n: number, m: number, sum: number): number {
  const size = n + m;
  const sizes = new Map<number, number>();
  for (const r of ranks) sizes.set(r, (sizes.get(r) ?? 0) + 1);
  const ties = [...sizes.values()].reduce((s, t) => s + (t ** 3 - t), 0);
  const variance = ((n * m) / 12) * (size + 1 - ties / (size * (size - 1)));
  if (variance === 0) return 1;
  const deviation = Math.max(0, Math.abs(sum / 2 - (n * (size + 1)) / 2) - 0.5);
  return Math.min(1, erfc(deviation / Math.sqrt(2 * variance)));
}

/** A metric to compare. */
interface MetricDefinition {
  readonly name: string;
  readonly unit: 'ms' | '';
  /** Measured by the probe, so its resolution is limited by the probe's interval and lag. */
  readonly probed?: true;
  readonly isHigherBetter?: true;
}
const METRICS = {
  outageMs: { name: 'outage', unit: 'ms', probed: true },
  splitBrainMs: { name: 'two masters', unit: 'ms' },
  flowsBroken: { name: 'held connections broken', unit: '' },
  streamGapMs: { name: 'longest gap in a UDP flow', unit: 'ms', probed: true },
  flaps: { name: 'flaps', unit: '' },
  firstAdvertMs: { name: 'first advert', unit: 'ms' },
  convergenceMs: { name: 'routes', unit: 'ms' },
  latencyMs: { name: 'latency', unit: 'ms' },
  latencyP95Ms: { name: 'latency p95', unit: 'ms' },
  requestsPerSecond: { name: 'requests per second', unit: '', isHigherBetter: true },
  errors: { name: 'errors', unit: '' },
  p50Ms: { name: 'latency p50', unit: 'ms' },
  p99Ms: { name: 'latency p99', unit: 'ms' },
  expiryMs: { name: 'persistence expired', unit: 'ms' },
} as const satisfies Record<string, MetricDefinition>;
type MetricKey = keyof typeof METRICS;

/** The probability of reporting any metric as changed when none has. */
export const SIGNIFICANCE_LEVEL = 0.01;

/** `other` means neither better nor worse, such as a check that became inconclusive. */
type ChangeDirection = 'worse' | 'better' | 'other';

/** A check whose verdict changed. */
export interface VerdictChange {
  readonly kind: 'verdict';
  readonly lab: string;
  readonly check: string;
  readonly direction: ChangeDirection;
  /** Undefined if the check is absent from that side. */
  readonly before: Verdict | undefined;
  readonly after: Verdict | undefined;
  /** The actual result of the first check with the new verdict, or with the old one if the check is now absent. */
  readonly actual: string;
}

/** A lab with no results on one side: it was not tested, failed to start or was skipped. */
interface LabChange {
  readonly kind: 'lab';
  readonly lab: string;
  readonly direction: ChangeDirection;
  /** Why that side has no results; undefined if it has some. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

/** A metric with a statistically significant change. */
export interface MetricChange {
  readonly kind: 'metric';
  readonly lab: string;
  readonly check: string;
  readonly metric: string;
  readonly unit: 'ms' | '';
  readonly direction: ChangeDirection;
  /** Medians. */
  readonly before: number;
  readonly after: number;
  readonly runs: readonly [before: number, after: number];
  /** The p-value of the rank-sum test. */
  readonly pValue: number;
  /** The probe's measurement uncertainty; 0 for metrics that it does not measure. */
  readonly uncertainty: number;
}

export interface Comparison {
  readonly changes: readonly (LabChange | VerdictChange | MetricChange)[];
  /** Checks with the same verdict on both sides. */
  readonly unchanged: number;
  /** The number of metrics tested, and the number with too few runs to test. */
  readonly metricsCompared: number;
  readonly metricsSkipped: number;
  /** Descriptions of differences between the two environments. */
  readonly setup: readonly string[];
}

/** The results of one check on both sides. */
interface CheckPair {
  readonly lab: string;
  readonly check: string;
  /** Whether every "after" run was interrupted, in which case a missing check may simply not have been reached. */
  readonly interrupted: boolean;
  readonly before: CheckResult[];
  readonly after: CheckResult[];
}

/**
 * Compares two sets of reports, each with one or more runs. Each check counts with its worst verdict. A metric has
 * changed if the rank-sum test is significant at 0.01 divided by the number of metrics (Bonferroni), and its median
 * moved by more than the measurement uncertainty, which includes `probeIntervalMs`.
 */
export function compareReports(
  before: readonly Report[],
  after: readonly Report[],
  probeIntervalMs: number,
): Comparison {
  const labs = pairLabs(before, after);
  const checks = labs.flatMap(pairChecks);
  const verdicts = checks.flatMap((c) => detectVerdictChange(c) ?? []);
  const pairs = checks.flatMap((c) =>
    (Object.keys(METRICS) as MetricKey[]).flatMap((f) => collectSamples(c, f, probeIntervalMs) ?? []),
  );
  // Metrics with too few runs to ever reach significance are excluded from the correction.
  const testable = pairs.filter(
    (p) => minRankSumPValue(p.beforeValues.length, p.afterValues.length) <= SIGNIFICANCE_LEVEL / pairs.length,
  );
  const metricChanges = testable.flatMap((p) => detectMetricChange(p, SIGNIFICANCE_LEVEL / testable.length) ?? []);
  return {
    changes: [...labs.flatMap((l) => detectLabChange(l) ?? []), ...verdicts, ...metricChanges],
    unchanged: checks.length - verdicts.length,
    metricsCompared: testable.length,
    metricsSkipped: pairs.length - testable.length,
    setup: describeEnvironmentChanges(before, after),
  };
}

/** The reports of one lab on both sides. */
interface LabPair {
  readonly lab: string;
  readonly before: readonly Report[];
  readonly after: readonly Report[];
}

/**
 * Pairs labs by name. Instances can be renamed (`--name`, matrix cells), so unmatched labs are paired by lab file where
 * that is unambiguous.
 */
function pairLabs(before: readonly Report[], after: readonly Report[]): readonly LabPair[] {
  const a = indexByLab(before);
  const b = indexByLab(after);
  const findSoleUnmatched = (side: ReportsByLab, other: ReportsByLab, file: string) => {
    const unmatched = [...side].filter(([name, [first]]) => !other.has(name) && first?.file === file);
    return unmatched.length === 1 ? unmatched[0]?.[0] : undefined;
  };
  const findCounterpart = (name: string) => {
    const file = a.get(name)?.[0]?.file;
    if (b.has(name) || file === undefined) return name;
    return findSoleUnmatched(a, b, file) === name ? (findSoleUnmatched(b, a, file) ?? name) : name;
  };
  const pairs = [...a.keys()].map((name) => [name, findCounterpart(name)] as const);
  const rest = [...b.keys()].filter((name) => !pairs.some(([, matched]) => matched === name));
  return [...pairs, ...rest.map((name) => [name, name] as const)].map(([beforeName, afterName]) => ({
    lab: beforeName,
    before: a.get(beforeName) ?? [],
    after: b.get(afterName) ?? [],
  }));
}

type ReportsByLab = ReadonlyMap<string, readonly Report[]>;

function indexByLab(reports: readonly Report[]): ReportsByLab {
  return new Map(reports.map(({ lab }) => [lab, reports.filter((r) => r.lab === lab)]));
}

/** Returns why a lab has no results to compare and whether the lab itself failed, or undefined if it has results. */
function explainMissingResults(
  reports: readonly Report[],
): { readonly reason: string; readonly failed: boolean } | undefined {
  if (reports.length === 0) return { reason: 'not tested', failed: false };
  if (reports.some((r) => r.results.some((result) => result.verdict !== 'skipped'))) return undefined;
  const skipReason = reports[0]?.skipReason;
  if (skipReason !== undefined) return { reason: escapeToSingleLine(skipReason), failed: false };
  const aborted = reports.find((r) => r.error !== undefined);
  if (!aborted) return reports.every((r) => r.interrupted) ? { reason: 'interrupted', failed: false } : undefined;
  const [reason = ''] = (aborted.error ?? '').split('\n');
  return { reason: escapeToSingleLine(reason), failed: aborted.errorKind === 'failed' };
}

/** Failing to start is a regression. Not being tested, or being unable to run on the host, is neutral. */
function detectLabChange({ lab, before, after }: LabPair): LabChange | undefined {
  const a = explainMissingResults(before);
  const b = explainMissingResults(after);
  if (a === undefined ? b === undefined : b !== undefined) return undefined;
  let direction: ChangeDirection = 'other';
  if (b?.failed) direction = 'worse';
  else if (a?.failed) direction = 'better';
  return { kind: 'lab', lab, direction, before: a?.reason, after: b?.reason };
}

function pairChecks({ lab, before, after }: LabPair): readonly CheckPair[] {
  if (explainMissingResults(before) || explainMissingResults(after)) return [];
  const interrupted = after.every((r) => r.interrupted);
  const all = new Map<string, CheckPair>();
  for (const [side, reports] of [
    ['before', before],
    ['after', after],
  ] as const)
    for (const result of reports.flatMap((r) => r.results)) {
      const check = `${result.id} ${result.subject}`;
      const key = JSON.stringify([result.step, check]);
      const pair = all.get(key) ?? { lab, check: `${check} (${result.step})`, interrupted, before: [], after: [] };
      all.set(key, pair);
      pair[side].push(result);
    }
  return [...all.values()];
}

/** From best to worst. */
const VERDICTS: readonly Verdict[] = ['passed', 'measured', 'skipped', 'blocked', 'inconclusive', 'failed'];

function findWorstResult(results: readonly CheckResult[]): CheckResult | undefined {
  return VERDICTS.toReversed()
    .flatMap((v) => results.find((r) => r.verdict === v) ?? [])
    .at(0);
}

function detectVerdictChange({ lab, check, interrupted, before, after }: CheckPair): VerdictChange | undefined {
  const a = findWorstResult(before);
  const b = findWorstResult(after);
  if (a?.verdict === b?.verdict) return undefined;
  const changed = { kind: 'verdict', lab, check, before: a?.verdict, after: b?.verdict } as const;
  const direction = interrupted && b === undefined ? 'other' : getVerdictDirection(a?.verdict, b?.verdict);
  return { ...changed, direction, actual: (b ?? a)?.actual ?? '' };
}

/**
 * A passing check that disappears is a regression, because coverage is lost. A change to any verdict other than
 * passed or failed is neutral.
 */
function getVerdictDirection(before: Verdict | undefined, after: Verdict | undefined): ChangeDirection {
  if (after === 'failed' || (before === 'passed' && after === undefined)) return 'worse';
  return after === 'passed' ? 'better' : 'other';
}

interface MetricSamples {
  readonly checkPair: CheckPair;
  readonly metric: MetricKey;
  readonly beforeValues: readonly number[];
  readonly afterValues: readonly number[];
  readonly uncertainty: number;
}

function collectSamples(checkPair: CheckPair, metric: MetricKey, probeIntervalMs: number): MetricSamples | undefined {
  const values = (results: readonly CheckResult[]) => results.flatMap((r) => r.metrics?.[metric] ?? []);
  const a = values(checkPair.before);
  const b = values(checkPair.after);
  if (a.length === 0 || b.length === 0) return undefined;
  const getErrorMs = ({ metrics }: CheckResult) => metrics?.['errorMs'] ?? probeIntervalMs;
  const errorMs = Math.max(...[...checkPair.before, ...checkPair.after].map(getErrorMs));
  const { probed }: MetricDefinition = METRICS[metric];
  return { checkPair, metric, beforeValues: a, afterValues: b, uncertainty: probed ? errorMs : 0 };
}

function detectMetricChange(
  { checkPair, metric, beforeValues, afterValues, uncertainty }: MetricSamples,
  threshold: number,
): MetricChange | undefined {
  const before = computeDistribution(beforeValues)?.median ?? 0;
  const after = computeDistribution(afterValues)?.median ?? 0;
  const pValue = rankSumPValue(beforeValues, afterValues);
  if (pValue > threshold || Math.abs(after - before) <= uncertainty) return undefined;
  const { isHigherBetter }: MetricDefinition = METRICS[metric];
  return {
    kind: 'metric',
    lab: checkPair.lab,
    check: checkPair.check,
    metric: METRICS[metric].name,
    unit: METRICS[metric].unit,
    direction: (isHigherBetter ? after < before : after > before) ? 'worse' : 'better',
    before,
    after,
    runs: [beforeValues.length, afterValues.length],
    pValue,
    uncertainty,
  };
}

/** Describes differences in engines, kernels, load balancers and software versions. */
function describeEnvironmentChanges(before: readonly Report[], after: readonly Report[]): readonly string[] {
  const [a, b] = [before, after].map((side) =>
    collectEnvironment(side.filter((r) => explainMissingResults([r]) === undefined)),
  ) as [Environment, Environment];
  if (a.size === 0 || b.size === 0) return [];
  return [...new Set([...a.keys(), ...b.keys()])].flatMap((component) => {
    const [oldValue, newValue] = [a, b].map((side) => [...(side.get(component) ?? ['none'])].sort().join(' and '));
    return oldValue === newValue ? [] : [escapeToSingleLine(`${component}: ${oldValue}, now ${newValue}`)];
  });
}

type Environment = ReadonlyMap<string, ReadonlySet<string>>;

function collectEnvironment(reports: readonly Report[]): Environment {
  const all = new Map<string, Set<string>>();
  const add = (component: string, value: string) => all.set(component, (all.get(component) ?? new Set()).add(value));
  for (const { engine, nodes, software } of reports) {
    add('engine', engine.version);
    for (const { kernel, kernelVersion, driver } of nodes) {
      if (kernel !== 'none') add(`kernel ${kernel}`, kernelVersion);
      if (driver !== undefined) add('load balancer', driver);
    }
    for (const line of software) {
      const space = line.indexOf(' ');
      add(line.slice(0, space), line.slice(space + 1));
    }
  }
  return all;
}
