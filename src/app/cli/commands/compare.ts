import { EXIT_CODES } from '../../../core/errors/failure.ts';
import { formatLatencyMs, formatMs } from '../../../core/net/duration.ts';
import { formatColumns, pluralize } from '../../../core/text/format.ts';
import {
  type Comparison,
  compareReports,
  type MetricChange,
  SIGNIFICANCE_LEVEL,
  type VerdictChange,
} from '../../../report/compare.ts';
import { readReports } from '../../../report/read.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { PROBE_INTERVAL_MS } from '../../../verify/recording/entries.ts';
import type { Report } from '../../../verify/results/history.ts';
import { commonFlags, defineCommand, positional } from '../define-command.ts';

/**
 * `lab compare`: shows the verdicts and metrics that differ between two sets of reports. Returns 1 if anything
 * regressed. Does not need an engine.
 */
export const compareCommand = defineCommand({
  arguments: {
    before: positional(
      '<before>',
      'Baseline: a report folder (`lab test --report`, `lab measure --report`) or saved `--json` output',
      'file',
    ),
    after: positional('<after>', 'Report folder or saved `--json` output to compare with the baseline', 'file'),
  },
  flags: { json: commonFlags.json() },
  examples: ['lab compare ./before ./after', 'lab compare ./keepalived-2.2.7 ./keepalived-2.3.3 --json'],
  async run({ before, after }, options) {
    const beforeReports = readReports(before);
    const afterReports = readReports(after);
    const comparison = compareReports(beforeReports, afterReports, PROBE_INTERVAL_MS);
    if (options.json)
      printJson({ before: getLabNames(beforeReports), after: getLabNames(afterReports), ...comparison });
    else print(formatComparison([before, beforeReports], [after, afterReports], comparison));
    return comparison.changes.some((c) => c.direction === 'worse') ? EXIT_CODES.failed : EXIT_CODES.ok;
  },
});

type Side = readonly [path: string, reports: readonly Report[]];

function getLabNames(reports: readonly Report[]): readonly string[] {
  return [...new Set(reports.map((r) => r.lab))];
}

function formatComparison(
  before: Side,
  after: Side,
  { changes, unchanged, metricsCompared, metricsSkipped, setup }: Comparison,
): string {
  const sideRow = ([path, reports]: Side) => [
    path,
    pluralize(reports.length, 'report'),
    getLabNames(reports).join(', '),
  ];
  const rows = changes.map((c) => [
    c.direction === 'other' ? 'changed' : c.direction,
    c.lab,
    c.kind === 'lab' ? 'entire lab' : c.check,
    describeChange(c),
  ]);
  return [
    formatColumns([
      ['before', ...sideRow(before)],
      ['after', ...sideRow(after)],
    ]),
    ...setup,
    ...(rows.length > 0 ? ['', formatColumns(rows)] : []),
    '',
    `${pluralize(unchanged, 'check')} unchanged, ${changes.filter((c) => c.kind === 'verdict').length} changed`,
    `${pluralize(metricsCompared, 'metric')} compared (Wilcoxon-Mann-Whitney rank-sum test, false positive rate at most ${SIGNIFICANCE_LEVEL * 100}%)`,
    ...(metricsSkipped > 0
      ? [
          `${pluralize(metricsSkipped, 'metric')} not compared: too few runs for a significant result; collect more with \`--runs 20\` of \`lab measure\` or \`lab load\``,
        ]
      : []),
  ].join('\n');
}

function describeChange(change: Comparison['changes'][number]): string {
  if (change.kind === 'lab') return `${change.before ?? 'tested'}, now ${change.after ?? 'tested'}`;
  return change.kind === 'verdict' ? describeVerdictChange(change) : describeMetricChange(change);
}

function describeVerdictChange({ before, after, actual }: VerdictChange): string {
  const transition = after === undefined ? `${before}, now absent` : `${before ?? 'absent'}, now ${after}`;
  return after === undefined || after === 'passed' ? transition : `${transition}: ${actual}`;
}

function describeMetricChange({ metric, unit, before, after, runs, pValue, uncertainty }: MetricChange): string {
  const formatValue = (n: number) => (unit === 'ms' ? formatLatencyMs(n) : String(n));
  const uncertaintyText = uncertainty > 0 ? `, each ± ${formatMs(uncertainty)}` : '';
  const pValueText = pValue < 1e-4 ? 'p < 0.0001' : `p = ${pValue.toFixed(4)}`;
  return `${metric}: median ${formatValue(before)} over ${pluralize(runs[0], 'run')}, now ${formatValue(after)} over ${runs[1]} (${pValueText}${uncertaintyText})`;
}
