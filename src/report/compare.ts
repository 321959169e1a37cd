import type { CheckResult, Verdict } from '../core/events.ts';
import { escapeToSingleLine } from '../core/text/escape.ts';
import { getTwoSidedNormalTail } from '../core/util/distributions.ts';
import { groupBy, sum } from '../core/util/lists.ts';
import { PROBE_INTERVAL_MS } from '../verify/recording/entries.ts';
import { getCheckKey, type Report } from '../verify/results/history.ts';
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
  const sorted = [...a, ...b].sort((x, y) => x - y);
  // Twice the rank of each value, so that the mean rank of equal values is an integer.
  const ranks = [...a, ...b].map((value) => sorted.indexOf(value) + 1 + sorted.lastIndexOf(value) + 1);
  const distance = Math.abs(sum(ranks.slice(0, n)) - n * (n + m + 1));
  return n + m <= MAX_EXACT_SIZE ? exactPValue(ranks, n, distance) : approximatePValue(ranks, n, distance);
}

/** Returns the smallest possible p-value for these sample sizes. */
export function minRankSumPValue(n: number, m: number): number {
  let combinations = 1;
  for (let i = 1; i <= n; i++) combinations = (combinations * (m + i)) / i;
  return Math.min(1, 2 / combinations);
}

/** Returns the fraction of n-element subsets whose rank sum is at least `distance` from the mean. */
function exactPValue(ranks: readonly number[], n: number, distance: number): number {
  const total = sum(ranks);
  // combinations[k][s]: the number of subsets of k ranks with sum s
  const combinations = Array.from({ length: n + 1 }, () => new Float64Array(total + 1));
  const getRow = (k: number) => combinations[k] as Float64Array;
  getRow(0)[0] = 1;
  for (const rank of ranks)
    for (let k = n; k > 0; k--)
      for (let s = total; s >= rank; s--) getRow(k)[s] = (getRow(k)[s] ?? 0) + (getRow(k - 1)[s - rank] ?? 0);
  const counts = [...getRow(n)];
  return sum(counts.filter((_, s) => Math.abs(s - n * (ranks.length + 1)) >= distance)) / sum(counts);
}

function approximatePValue(ranks: readonly number[], n: number, distance: number): number {
  const size = ranks.length;
  const ties = sum([...groupBy(ranks, (rank) => rank).values()].map(({ length }) => length ** 3 - length));
  const variance = ((n * (size - n)) / 12) * (size + 1 - ties / (size * (size - 1)));
  if (variance === 0) return 1;
  return getTwoSidedNormalTail(Math.max(0, distance / 2 - 0.5) / Math.sqrt(variance));
}

interface MetricDefinition {
  readonly name: string;
  readonly unit: 'ms' | '';
  /** Measured by the probe, so its resolution is limited by the probe's interval and lag. */
  readonly probed?: true;
  readonly isHigherBetter?: true;
}
const METRICS: Readonly<Record<string, MetricDefinition>> = {
  outageMs: { name: 'outage', unit: 'ms', probed: true },
  splitBrainMs: { name: 'two masters', unit: 'ms' },
  flowsBroken: { name: 'open connections broken', unit: '' },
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
};

/** The probability of reporting any metric as changed when none has. */
export const SIGNIFICANCE_LEVEL = 0.01;

interface Change<Kind, Value> {
  readonly kind: Kind;
  readonly lab: string;
  /** `other` means neither better nor worse, such as a check that became inconclusive. */
  readonly direction: 'worse' | 'better' | 'other';
  readonly before: Value;
  readonly after: Value;
}

/** A check whose verdict changed. A side is undefined if the check is absent from it. */
interface VerdictChange extends Change<'verdict', Verdict | undefined> {
  readonly check: string;
  /** The actual result of the first check with the new verdict, or with the old one if the check is now absent. */
  readonly actual: string;
}

/**
 * A lab with no results on one side: it was not tested, failed to start or was skipped. That side has the reason, and
 * the other is undefined.
 */
type LabChange = Change<'lab', string | undefined>;

/** The medians of a metric on both sides. */
interface MetricChange extends Change<'metric', number> {
  readonly check: string;
  readonly metric: string;
  readonly unit: 'ms' | '';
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

/** The reports of one lab, or the results of one of its checks, on both sides. */
interface Pair<T> {
  readonly lab: string;
  readonly before: readonly T[];
  readonly after: readonly T[];
}

interface CheckPair extends Pair<CheckResult> {
  readonly check: string;
  /** Whether every "after" run was interrupted, in which case a missing check may simply not have been reached. */
  readonly interrupted: boolean;
}

/**
 * Compares two sets of reports, each with one or more runs. Each check counts with its worst verdict. A metric has
 * changed if the rank-sum test is significant at 0.01 divided by the number of metrics (Bonferroni), and its median
 * moved by more than the measurement uncertainty, which includes the probe interval.
 */
export function compareReports(before: readonly Report[], after: readonly Report[]): Comparison {
  const labs = pairLabs(before, after);
  const checks = labs.flatMap(pairChecks);
  const verdicts = checks.flatMap((c) => detectVerdictChange(c) ?? []);
  const metrics = checks.flatMap(compareMetrics);
  // Metrics with too few runs to ever reach significance are excluded from the correction.
  const testable = metrics.filter(({ runs }) => minRankSumPValue(...runs) <= SIGNIFICANCE_LEVEL / metrics.length);
  const significant = testable.filter(
    (m) => m.pValue <= SIGNIFICANCE_LEVEL / testable.length && Math.abs(m.after - m.before) > m.uncertainty,
  );
  return {
    changes: [...labs.flatMap((l) => detectLabChange(l) ?? []), ...verdicts, ...significant],
    unchanged: checks.length - verdicts.length,
    metricsCompared: testable.length,
    metricsSkipped: metrics.length - testable.length,
    setup: describeEnvironmentChanges(before, after),
  };
}

/**
 * Pairs labs by name. Instances can be renamed (`--name`, matrix cells), so unmatched labs are paired by lab file where
 * that is unambiguous.
 */
function pairLabs(before: readonly Report[], after: readonly Report[]): readonly Pair<Report>[] {
  const a = groupBy(before, ({ lab }) => lab);
  const b = groupBy(after, ({ lab }) => lab);
  const findSoleUnmatched = (side: typeof a, other: typeof a, file: string) => {
    const unmatched = [...side.values()].filter(([first]) => !other.has(first.lab) && first.file === file);
    return unmatched.length === 1 ? unmatched[0] : undefined;
  };
  const pairs = [...a].map(([lab, runs]) => {
    const { file } = runs[0];
    const renamed = findSoleUnmatched(a, b, file) === runs ? findSoleUnmatched(b, a, file) : undefined;
    return { lab, before: runs, after: b.get(lab) ?? renamed ?? [] };
  });
  const added = [...b].filter(([, runs]) => !pairs.some((pair) => pair.after === runs));
  return [...pairs, ...added.map(([lab, runs]) => ({ lab, before: [], after: runs }))];
}

/** Returns why a lab has no results to compare and whether the lab itself failed, or undefined if it has results. */
function explainMissingResults(reports: readonly Report[]): { reason: string; failed: boolean } | undefined {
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
function detectLabChange({ lab, before, after }: Pair<Report>): LabChange | undefined {
  const a = explainMissingResults(before);
  const b = explainMissingResults(after);
  if (a === undefined ? b === undefined : b !== undefined) return undefined;
  let direction: LabChange['direction'] = 'other';
  if (b?.failed) direction = 'worse';
  else if (a?.failed) direction = 'better';
  return { kind: 'lab', lab, direction, before: a?.reason, after: b?.reason };
}

function pairChecks({ lab, before, after }: Pair<Report>): readonly CheckPair[] {
  if (explainMissingResults(before) || explainMissingResults(after)) return [];
  const getResults = (reports: readonly Report[]) => reports.flatMap((r) => r.results);
  const interrupted = after.every((r) => r.interrupted);
  return pairResults(getResults(before), getResults(after), getCheckKey).map(({ first, all }) => {
    const check = `${first.id} ${first.subject} (${first.step})`;
    return { lab, check, interrupted, ...all };
  });
}

/** Pairs the results that have the same key. `before` and `after` are the worst of each side. */
export function pairResults<R extends CheckResult>(
  before: readonly R[],
  after: readonly R[],
  getKey: (result: R) => string,
) {
  const [a, b] = [groupBy(before, getKey), groupBy(after, getKey)];
  return [...new Map([...a, ...b])].map(([key, [first]]) => {
    const all = { before: a.get(key) ?? [], after: b.get(key) ?? [] };
    return { first, all, before: findWorstResult<R>(all.before), after: findWorstResult<R>(all.after) };
  });
}

const WORST_FIRST: readonly Verdict[] = [
  'failed',
  'inconclusive',
  'blocked',
  'skipped',
  'warning',
  'measured',
  'passed',
];

function findWorstResult<R extends CheckResult>(results: readonly R[]): R | undefined {
  return results.toSorted((a, b) => WORST_FIRST.indexOf(a.verdict) - WORST_FIRST.indexOf(b.verdict))[0];
}

/**
 * A passing check that disappears is a regression, because coverage is lost. A change to any verdict other than
 * passed or failed is neutral.
 */
function detectVerdictChange({ lab, check, interrupted, before, after }: CheckPair): VerdictChange | undefined {
  const a = findWorstResult(before);
  const b = findWorstResult(after);
  if (a?.verdict === b?.verdict) return undefined;
  let direction: VerdictChange['direction'] = b?.verdict === 'passed' ? 'better' : 'other';
  if (b?.verdict === 'failed' || (a?.verdict === 'passed' && !b && !interrupted)) direction = 'worse';
  const actual = (b ?? a)?.actual ?? '';
  return { kind: 'verdict', lab, check, before: a?.verdict, after: b?.verdict, direction, actual };
}

/** Compares each metric that a check has on both sides, whether or not its change is significant. */
function compareMetrics({ lab, check, ...results }: CheckPair): readonly MetricChange[] {
  const errorsMs = [...results.before, ...results.after].map((r) => r.metrics?.['errorMs'] ?? PROBE_INTERVAL_MS);
  return Object.entries(METRICS).flatMap(([key, { name, unit, probed, isHigherBetter }]): MetricChange | [] => {
    const a = results.before.flatMap((r) => r.metrics?.[key] ?? []);
    const b = results.after.flatMap((r) => r.metrics?.[key] ?? []);
    const before = computeDistribution(a)?.median;
    const after = computeDistribution(b)?.median;
    if (before === undefined || after === undefined) return [];
    return {
      kind: 'metric',
      lab,
      check,
      metric: name,
      unit,
      direction: (isHigherBetter ? after < before : after > before) ? 'worse' : 'better',
      before,
      after,
      runs: [a.length, b.length],
      pValue: rankSumPValue(a, b),
      uncertainty: probed ? Math.max(...errorsMs) : 0,
    };
  });
}

/** Describes differences in engines, kernels, load balancers and software versions. */
export function describeEnvironmentChanges(before: readonly Report[], after: readonly Report[]): readonly string[] {
  const a = collectEnvironment(before);
  const b = collectEnvironment(after);
  if (a.size === 0 || b.size === 0) return [];
  return [...new Set([...a.keys(), ...b.keys()])].flatMap((component) => {
    const [oldValue, newValue] = [a, b].map((side) => [...(side.get(component) ?? ['none'])].sort().join(' and '));
    return oldValue === newValue ? [] : [escapeToSingleLine(`${component}: ${oldValue}, now ${newValue}`)];
  });
}

/** Returns the versions of each component in the reports that have results. */
function collectEnvironment(reports: readonly Report[]): ReadonlyMap<string, ReadonlySet<string>> {
  const all = new Map<string, Set<string>>();
  const add = (component: string, value: string) => all.set(component, (all.get(component) ?? new Set()).add(value));
  for (const { engine, nodes, software } of reports.filter((report) => !explainMissingResults([report]))) {
    add('engine', engine.version);
    for (const { kernel, kernelVersion, driver } of nodes) {
      if (kernel !== 'none') add(`kernel ${kernel}`, kernelVersion);
      if (driver !== undefined) add('load balancer', driver);
    }
    for (const line of software) add(line.slice(0, line.indexOf(' ')), line.slice(line.indexOf(' ') + 1));
  }
  return all;
}
