import { table } from '../columns.ts';
import { counted } from '../counted.ts';
import { EXIT } from '../failure.ts';
import { formatMs } from '../net/duration.ts';
import { print, printJson } from '../output/print.ts';
import {
  CHANCE,
  type Comparison,
  compare,
  type LabChange,
  type MetricChange,
  type VerdictChange,
} from '../report/compare.ts';
import { readReports } from '../report/read.ts';
import type { Report } from '../report/report-types.ts';
import { Probe } from '../scenario/probe.ts';

/**
 * `lab compare`: shows the verdicts and metrics that differ between two sets of reports. Returns 1 if anything
 * regressed. Does not need an engine.
 */
export async function compareReports(
  before: string,
  after: string,
  options: { readonly json?: boolean },
): Promise<number> {
  const [a, b] = [readReports(before), readReports(after)];
  const comparison = compare(a, b, Probe.everyMs);
  if (options.json) printJson({ before: namesOf(a), after: namesOf(b), ...comparison });
  else print(compareText([before, a], [after, b], comparison));
  return comparison.changes.some((c) => c.direction === 'worse') ? EXIT.failed : EXIT.ok;
}

type Side = readonly [path: string, reports: readonly Report[]];

function namesOf(reports: readonly Report[]): readonly string[] {
  return [...new Set(reports.map((r) => r.lab))];
}

function compareText(
  before: Side,
  after: Side,
  { changes, unchanged: same, metricsCompared: judged, metricsSkipped: unjudged, setup }: Comparison,
): string {
  const side = ([path, reports]: Side) => [path, counted(reports.length, 'report'), namesOf(reports).join(', ')];
  const rows = changes.map((c) => [
    c.direction === 'other' ? 'changed' : c.direction,
    c.lab,
    c.kind === 'lab' ? 'entire lab' : c.check,
    describeChange(c),
  ]);
  return [
    table([
      ['before', ...side(before)],
      ['after', ...side(after)],
    ]),
    ...setup,
    ...(rows.length > 0 ? ['', table(rows)] : []),
    '',
    `${counted(same, 'check')} unchanged, ${changes.filter((c) => c.kind === 'verdict').length} changed`,
    `${counted(judged, 'metric')} compared (Wilcoxon-Mann-Whitney rank-sum test, false positive rate at most ${CHANCE * 100}%)`,
    ...(unjudged > 0
      ? [
          `${counted(unjudged, 'metric')} not compared: too few runs for a significant result; collect more with \`lab measure --runs 20 --report DIR\``,
        ]
      : []),
  ].join('\n');
}

function labWords({ before, after }: LabChange): string {
  return `${before ?? 'tested'}, now ${after ?? 'tested'}`;
}

function verdictWords({ before, after, actual: seen }: VerdictChange): string {
  const gone = after === undefined ? `${before}, now absent` : `${before ?? 'absent'}, now ${after}`;
  return after === undefined || after === 'passed' ? gone : `${gone}: ${seen}`;
}

function figureWords({
  metric: figure,
  unit,
  before,
  after,
  runs,
  pValue: chance,
  uncertainty: error,
}: MetricChange): string {
  const value = (n: number) => (unit === 'ms' ? formatMs(n) : String(n));
  const noise = error > 0 ? `, each ± ${formatMs(error)}` : '';
  const p = chance < 1e-4 ? 'p < 0.0001' : `p = ${chance.toFixed(4)}`;
  return `${figure}: median ${value(before)} over ${counted(runs[0], 'run')}, now ${value(after)} over ${runs[1]} (${p}${noise})`;
}
