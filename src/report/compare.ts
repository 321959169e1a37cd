import type { CheckResult, Verdict } from '../events.ts';
import { visibleLine } from '../visible.ts';
import { distribution } from './distribution.ts';
import { leastRankSum, rankSum } from './rank-sum.ts';
import type { Report } from './report-types.ts';

/** A metric to compare. Lower is better. */
interface MetricDefinition {
  readonly name: string;
  readonly unit: 'ms' | '';
  /** Measured by the probe, so its resolution is limited by the probe's interval and lag. */
  readonly probed?: true;
}
const COMPARED = {
  outageMs: { name: 'outage', unit: 'ms', probed: true },
  splitBrainMs: { name: 'two masters', unit: 'ms' },
  flowsBroken: { name: 'held connections broken', unit: '' },
  streamGapMs: { name: 'longest gap of a stream', unit: 'ms', probed: true },
  flaps: { name: 'flaps', unit: '' },
  firstAdvertMs: { name: 'first advert', unit: 'ms' },
  convergenceMs: { name: 'routes', unit: 'ms' },
  expiryMs: { name: 'persistence expired', unit: 'ms' },
} as const satisfies Record<string, MetricDefinition>;
type MetricKey = keyof typeof COMPARED;

/** The probability of reporting any metric as changed when none has. */
export const CHANCE = 0.01;

/** `other` means neither better nor worse, such as a check that became inconclusive. */
export type ChangeDirection = 'worse' | 'better' | 'other';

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
export interface LabChange {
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
export function compare(before: readonly Report[], after: readonly Report[], everyMs: number): Comparison {
  const labs = labsOf(before, after);
  const checks = labs.flatMap(checksOf);
  const verdicts = checks.flatMap((c) => verdictChange(c) ?? []);
  const pairs = checks.flatMap((c) =>
    (Object.keys(COMPARED) as MetricKey[]).flatMap((f) => pairOf(c, f, everyMs) ?? []),
  );
  // Metrics with too few runs to ever reach significance are excluded from the correction.
  const able = pairs.filter((p) => leastRankSum(p.a.length, p.b.length) <= CHANCE / pairs.length);
  const figures = able.flatMap((p) => figureChange(p, CHANCE / able.length) ?? []);
  return {
    changes: [...labs.flatMap((l) => labChange(l) ?? []), ...verdicts, ...figures],
    unchanged: checks.length - verdicts.length,
    metricsCompared: able.length,
    metricsSkipped: pairs.length - able.length,
    setup: setupOf(before, after),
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
function labsOf(before: readonly Report[], after: readonly Report[]): readonly LabPair[] {
  const [a, b] = [byLab(before), byLab(after)];
  const lone = (side: ReportsByLab, other: ReportsByLab, file: string) => {
    const made = [...side].filter(([name, [first]]) => !other.has(name) && first?.file === file);
    return made.length === 1 ? made[0]?.[0] : undefined;
  };
  const twin = (name: string) => {
    const file = a.get(name)?.[0]?.file;
    if (b.has(name) || file === undefined) return name;
    return lone(a, b, file) === name ? (lone(b, a, file) ?? name) : name;
  };
  const pairs = [...a.keys()].map((name) => [name, twin(name)] as const);
  const rest = [...b.keys()].filter((name) => !pairs.some(([, known]) => known === name));
  return [...pairs, ...rest.map((name) => [name, name] as const)].map(([was, is]) => ({
    lab: was,
    before: a.get(was) ?? [],
    after: b.get(is) ?? [],
  }));
}

type ReportsByLab = ReadonlyMap<string, readonly Report[]>;

function byLab(reports: readonly Report[]): ReportsByLab {
  return new Map(reports.map(({ lab }) => [lab, reports.filter((r) => r.lab === lab)]));
}

/** Returns why a lab has no results to compare and whether the lab itself failed, or undefined if it has results. */
function nothingIn(reports: readonly Report[]): { readonly why: string; readonly failed: boolean } | undefined {
  if (reports.length === 0) return { why: 'not tested', failed: false };
  if (reports.some((r) => r.results.some((one) => one.verdict !== 'skipped'))) return undefined;
  const ended = reports.find((r) => r.error !== undefined);
  if (!ended) return reports.every((r) => r.interrupted) ? { why: 'interrupted', failed: false } : undefined;
  const [why = ''] = (ended.error ?? '').split('\n');
  return { why: visibleLine(why), failed: ended.errorKind === 'failed' };
}

/** Failing to start is a regression. Not being tested, or being unable to run on the host, is neutral. */
function labChange({ lab, before, after }: LabPair): LabChange | undefined {
  const [a, b] = [nothingIn(before), nothingIn(after)];
  if (a === undefined ? b === undefined : b !== undefined) return undefined;
  let way: ChangeDirection = 'other';
  if (b?.failed) way = 'worse';
  else if (a?.failed) way = 'better';
  return { kind: 'lab', lab, direction: way, before: a?.why, after: b?.why };
}

function checksOf({ lab, before, after }: LabPair): readonly CheckPair[] {
  if (nothingIn(before) || nothingIn(after)) return [];
  const interrupted = after.every((r) => r.interrupted);
  const all = new Map<string, CheckPair>();
  for (const [side, reports] of [
    ['before', before],
    ['after', after],
  ] as const)
    for (const result of reports.flatMap((r) => r.results)) {
      const check = `${result.id} ${result.subject}`;
      const key = JSON.stringify([result.step, check]);
      const known = all.get(key) ?? { lab, check: `${check} (${result.step})`, interrupted, before: [], after: [] };
      all.set(key, known);
      known[side].push(result);
    }
  return [...all.values()];
}

/** From best to worst. */
const VERDICTS: readonly Verdict[] = ['passed', 'skipped', 'inconclusive', 'failed'];

function worst(results: readonly CheckResult[]): CheckResult | undefined {
  return VERDICTS.toReversed()
    .flatMap((v) => results.find((r) => r.verdict === v) ?? [])
    .at(0);
}

function verdictChange({ lab, check, interrupted, before, after }: CheckPair): VerdictChange | undefined {
  const [a, b] = [worst(before), worst(after)];
  if (a?.verdict === b?.verdict) return undefined;
  const changed = { kind: 'verdict', lab, check, before: a?.verdict, after: b?.verdict } as const;
  const way = interrupted && b === undefined ? 'other' : wayOf(a?.verdict, b?.verdict);
  return { ...changed, direction: way, actual: (b ?? a)?.actual ?? '' };
}

/**
 * A passing check that disappears is a regression, because coverage is lost. Becoming skipped or inconclusive is
 * neutral.
 */
function wayOf(before: Verdict | undefined, after: Verdict | undefined): ChangeDirection {
  if (after === 'failed' || (before === 'passed' && after === undefined)) return 'worse';
  return after === 'passed' ? 'better' : 'other';
}

interface MetricSamples {
  readonly of: CheckPair;
  readonly metric: MetricKey;
  readonly a: readonly number[];
  readonly b: readonly number[];
  readonly uncertainty: number;
}

function pairOf(of: CheckPair, figure: MetricKey, everyMs: number): MetricSamples | undefined {
  const values = (results: readonly CheckResult[]) => results.flatMap((r) => r.metrics?.[figure] ?? []);
  const [a, b] = [values(of.before), values(of.after)];
  if (a.length === 0 || b.length === 0) return undefined;
  const lag = Math.max(0, ...[...of.before, ...of.after].flatMap((r) => r.metrics?.['maxLagMs'] ?? []));
  const { probed }: MetricDefinition = COMPARED[figure];
  return { of, metric: figure, a, b, uncertainty: probed ? everyMs + lag : 0 };
}

function figureChange(
  { of, metric: figure, a, b, uncertainty: error }: MetricSamples,
  chance: number,
): MetricChange | undefined {
  const [before, after] = [a, b].map((values) => distribution(values)?.median ?? 0) as [number, number];
  const found = rankSum(a, b);
  if (found > chance || Math.abs(after - before) <= error) return undefined;
  return {
    kind: 'metric',
    lab: of.lab,
    check: of.check,
    metric: COMPARED[figure].name,
    unit: COMPARED[figure].unit,
    direction: after > before ? 'worse' : 'better',
    before,
    after,
    runs: [a.length, b.length],
    pValue: found,
    uncertainty: error,
  };
}

/** Describes differences in engines, kernels, load balancers and software versions. */
function setupOf(before: readonly Report[], after: readonly Report[]): readonly string[] {
  const [a, b] = [before, after].map((side) => facts(side.filter((r) => nothingIn([r]) === undefined))) as [
    Environment,
    Environment,
  ];
  if (a.size === 0 || b.size === 0) return [];
  return [...new Set([...a.keys(), ...b.keys()])].flatMap((what) => {
    const [was, is] = [a, b].map((side) => [...(side.get(what) ?? ['none'])].sort().join(' and '));
    return was === is ? [] : [visibleLine(`${what}: ${was}, now ${is}`)];
  });
}

type Environment = ReadonlyMap<string, ReadonlySet<string>>;

function facts(reports: readonly Report[]): Environment {
  const all = new Map<string, Set<string>>();
  const add = (what: string, value: string) => all.set(what, (all.get(what) ?? new Set()).add(value));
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
