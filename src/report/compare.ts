import type { CheckResult, Verdict } from '../events.ts';
import { visibleLine } from '../visible.ts';
import { distribution } from './distribution.ts';
import { leastRankSum, rankSum } from './rank-sum.ts';
import type { Report } from './report-types.ts';

/** A figure that is compared, of which less is better. */
interface Compared {
  readonly name: string;
  readonly unit: 'ms' | '';
  /** Whether the probe's connections measure the time: no finer than their interval, and its own delay. */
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
} as const satisfies Record<string, Compared>;
type Figure = keyof typeof COMPARED;

/** The probability that any figure at all is told as changed although nothing has changed. */
export const CHANCE = 0.01;

/** Which way something changed; `other` if neither side is better: a check that was not judged. */
export type Way = 'worse' | 'better' | 'other';

/** A check whose verdict changed. */
export interface VerdictChange {
  readonly kind: 'verdict';
  readonly lab: string;
  readonly check: string;
  readonly direction: Way;
  /** Undefined where the check is in none of the reports. */
  readonly before: Verdict | undefined;
  readonly after: Verdict | undefined;
  /** What the first check with that verdict saw afterwards; before, if it is gone. */
  readonly actual: string;
}

/** A lab that has nothing to compare on one side: it was not tested there, did not come up, or was skipped. */
export interface LabChange {
  readonly kind: 'lab';
  readonly lab: string;
  readonly direction: Way;
  /** Why there is nothing on a side, in words; undefined for the side that has results. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

/** A figure that changed by more than its noise. */
export interface FigureChange {
  readonly kind: 'metric';
  readonly lab: string;
  readonly check: string;
  readonly metric: string;
  readonly unit: 'ms' | '';
  readonly direction: Way;
  /** Medians. */
  readonly before: number;
  readonly after: number;
  readonly runs: readonly [before: number, after: number];
  /** The probability of such a difference between samples of the same distribution. */
  readonly pValue: number;
  /** How far off a single value can be by the probe; 0 if the probe does not measure it. */
  readonly uncertainty: number;
}

export interface Comparison {
  readonly changes: readonly (LabChange | VerdictChange | FigureChange)[];
  /** Checks with the same verdict on both sides. */
  readonly unchanged: number;
  /** Figures that were tested for a change, and those with too few runs to tell one. */
  readonly metricsCompared: number;
  readonly metricsSkipped: number;
  /** What the two sides ran on, where it differs, in words. */
  readonly setup: readonly string[];
}

/** Where the results of a check are in the reports of one side. */
interface Check {
  readonly lab: string;
  readonly check: string;
  /** Whether the user ended each run of the lab afterwards: what is not there may only not have been looked at. */
  readonly interrupted: boolean;
  readonly before: CheckResult[];
  readonly after: CheckResult[];
}

/**
 * Compares the reports of two sides, each of one run or of many. A check counts as failed if it failed in one run, as
 * inconclusive or skipped if it was so in one and failed in none. A figure has changed if the rank-sum test says so at a
 * hundredth, divided by the number of figures (Bonferroni), and its median changed by more than the error of a
 * measurement; `everyMs`: milliseconds between two connections of the probe, which are part of that error.
 */
export function compare(before: readonly Report[], after: readonly Report[], everyMs: number): Comparison {
  const labs = labsOf(before, after);
  const checks = labs.flatMap(checksOf);
  const verdicts = checks.flatMap((c) => verdictChange(c) ?? []);
  const pairs = checks.flatMap((c) => (Object.keys(COMPARED) as Figure[]).flatMap((f) => pairOf(c, f, everyMs) ?? []));
  // A figure with too few runs to show a change at all does not count among the tests.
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
interface Both {
  readonly lab: string;
  readonly before: readonly Report[];
  readonly after: readonly Report[];
}

/**
 * Returns the labs of both sides. A copy has a name of its own (`--name`, the cells of a matrix): a lab whose name the other side
 * lacks is the one there that the same file has made, if that is one.
 */
function labsOf(before: readonly Report[], after: readonly Report[]): readonly Both[] {
  const [a, b] = [byLab(before), byLab(after)];
  const lone = (side: Labs, other: Labs, file: string) => {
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

type Labs = ReadonlyMap<string, readonly Report[]>;

function byLab(reports: readonly Report[]): Labs {
  return new Map(reports.map(({ lab }) => [lab, reports.filter((r) => r.lab === lab)]));
}

/** Returns why the reports of a lab have nothing to compare, and whether that is a failure of the lab; undefined if they have. */
function nothingIn(reports: readonly Report[]): { readonly why: string; readonly failed: boolean } | undefined {
  if (reports.length === 0) return { why: 'not tested', failed: false };
  if (reports.some((r) => r.results.some((one) => one.verdict !== 'skipped'))) return undefined;
  const ended = reports.find((r) => r.error !== undefined);
  if (!ended) return reports.every((r) => r.interrupted) ? { why: 'interrupted', failed: false } : undefined;
  const [why = ''] = (ended.error ?? '').split('\n');
  return { why: visibleLine(why), failed: ended.errorKind === 'failed' };
}

/** A lab that did not come up is worse; one that was not tested, or could not be, is neither. */
function labChange({ lab, before, after }: Both): LabChange | undefined {
  const [a, b] = [nothingIn(before), nothingIn(after)];
  if (a === undefined ? b === undefined : b !== undefined) return undefined;
  const way = b?.failed ? 'worse' : a?.failed ? 'better' : 'other';
  return { kind: 'lab', lab, direction: way, before: a?.why, after: b?.why };
}

function checksOf({ lab, before, after }: Both): readonly Check[] {
  if (nothingIn(before) || nothingIn(after)) return [];
  const interrupted = after.every((r) => r.interrupted);
  const all = new Map<string, Check>();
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

/** From good to bad. */
const VERDICTS: readonly Verdict[] = ['passed', 'skipped', 'inconclusive', 'failed'];

function worst(results: readonly CheckResult[]): CheckResult | undefined {
  return VERDICTS.toReversed()
    .flatMap((v) => results.find((r) => r.verdict === v) ?? [])
    .at(0);
}

function verdictChange({ lab, check, interrupted, before, after }: Check): VerdictChange | undefined {
  const [a, b] = [worst(before), worst(after)];
  if (a?.verdict === b?.verdict) return undefined;
  const changed = { kind: 'verdict', lab, check, before: a?.verdict, after: b?.verdict } as const;
  const way = interrupted && b === undefined ? 'other' : wayOf(a?.verdict, b?.verdict);
  return { ...changed, direction: way, actual: (b ?? a)?.actual ?? '' };
}

/** A check that passed and is gone proves nothing any more: that is worse. One that was not judged is neither. */
function wayOf(before: Verdict | undefined, after: Verdict | undefined): Way {
  if (after === 'failed' || (before === 'passed' && after === undefined)) return 'worse';
  return after === 'passed' ? 'better' : 'other';
}

interface Pair {
  readonly of: Check;
  readonly metric: Figure;
  readonly a: readonly number[];
  readonly b: readonly number[];
  readonly uncertainty: number;
}

function pairOf(of: Check, figure: Figure, everyMs: number): Pair | undefined {
  const values = (results: readonly CheckResult[]) => results.flatMap((r) => r.metrics?.[figure] ?? []);
  const [a, b] = [values(of.before), values(of.after)];
  if (a.length === 0 || b.length === 0) return undefined;
  const lag = Math.max(0, ...[...of.before, ...of.after].flatMap((r) => r.metrics?.['maxLagMs'] ?? []));
  const { probed }: Compared = COMPARED[figure];
  return { of, metric: figure, a, b, uncertainty: probed ? everyMs + lag : 0 };
}

function figureChange(
  { of, metric: figure, a, b, uncertainty: error }: Pair,
  chance: number,
): FigureChange | undefined {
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

/** Returns what differs in what the sides ran on: engines, kernels, load balancers, programs. */
function setupOf(before: readonly Report[], after: readonly Report[]): readonly string[] {
  const [a, b] = [before, after].map((side) => facts(side.filter((r) => nothingIn([r]) === undefined))) as [
    Facts,
    Facts,
  ];
  if (a.size === 0 || b.size === 0) return [];
  return [...new Set([...a.keys(), ...b.keys()])].flatMap((what) => {
    const [was, is] = [a, b].map((side) => [...(side.get(what) ?? ['none'])].sort().join(' and '));
    return was === is ? [] : [visibleLine(`${what}: ${was}, now ${is}`)];
  });
}

type Facts = ReadonlyMap<string, ReadonlySet<string>>;

function facts(reports: readonly Report[]): Facts {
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
