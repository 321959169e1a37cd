import { EXIT_CODES } from '../../../core/errors/failure.ts';
import { formatLatencyMs, formatMs } from '../../../core/net/duration.ts';
import { formatColumns, pluralize } from '../../../core/text/format.ts';
import { type Comparison, compareReports, SIGNIFICANCE_LEVEL } from '../../../report/compare.ts';
import { readReports } from '../../../report/read.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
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
    const sides = { before: readSide(before), after: readSide(after) };
    const comparison = compareReports(sides.before.reports, sides.after.reports);
    const header = Object.entries(sides).map(([side, { columns }]) => [side, ...columns]);
    if (options.json) printJson({ before: sides.before.labs, after: sides.after.labs, ...comparison });
    else print(`${formatColumns(header)}\n${formatComparison(comparison)}`);
    return comparison.changes.some((c) => c.direction === 'worse') ? EXIT_CODES.failed : EXIT_CODES.ok;
  },
});

function readSide(path: string) {
  const reports = readReports(path);
  const labs = [...new Set(reports.map((r) => r.lab))];
  return { reports, labs, columns: [path, pluralize(reports.length, 'report'), labs.join(', ')] };
}

function formatComparison({ changes, unchanged, metricsCompared, metricsSkipped, setup }: Comparison): string {
  const rows = changes.map((c) => [
    c.direction === 'other' ? 'changed' : c.direction,
    c.lab,
    c.kind === 'lab' ? 'entire lab' : c.check,
    describeChange(c),
  ]);
  return [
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
  if (change.kind === 'verdict') {
    const { before, after, actual } = change;
    if (after === undefined) return `${before}, now absent`;
    return `${before ?? 'absent'}, now ${after}${after === 'passed' ? '' : `: ${actual}`}`;
  }
  const { metric, unit, before, after, runs, pValue, uncertainty } = change;
  const formatValue = (n: number) => (unit === 'ms' ? formatLatencyMs(n) : String(n));
  const uncertaintyText = uncertainty > 0 ? `, each ± ${formatMs(uncertainty)}` : '';
  const pValueText = pValue < 1e-4 ? 'p < 0.0001' : `p = ${pValue.toFixed(4)}`;
  return `${metric}: median ${formatValue(before)} over ${pluralize(runs[0], 'run')}, now ${formatValue(after)} over ${runs[1]} (${pValueText}${uncertaintyText})`;
}
