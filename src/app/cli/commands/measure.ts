import { EXIT_CODES } from '../../../core/errors/failure.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatColumns } from '../../../core/text/columns.ts';
import { pluralize } from '../../../core/text/pluralize.ts';
import { getReportsExitCode } from '../../../report/exit.ts';
import { printDiagnoses } from '../../../report/terminal/diagnoses.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { PROBE_INTERVAL_MS } from '../../../verify/recording/probe-sample.ts';
import { buildHistogram, type Distribution } from '../../../verify/results/distribution.ts';
import { getRunVerdict } from '../../../verify/results/history.ts';
import { type MetricDistribution, summarizeOutages } from '../../../verify/results/outage-statistics.ts';
import { testLab } from '../../../verify/scenario/test-lab.ts';
import { applyBuildOverrides, type LabOptions } from '../../library/load-lab.ts';
import { buildMeasurementStep, type MeasurementSpec, validateMeasurement } from '../../library/measurement.ts';
import { withReportFolder } from '../report-folder.ts';
import { tryWriteHtmlReport } from '../report-page.ts';
import { withSession } from '../session.ts';
import { findLab, type TestCommandOptions } from './test-options.ts';

export interface MeasureOptions extends Omit<TestCommandOptions, 'driver'>, LabOptions, MeasurementSpec {}

const HISTOGRAM_BINS = 10;
const BAR_WIDTH = 40;

/** `lab measure`: repeatedly injects and heals a fault, and reports the distribution of its impact on clients. */
export async function runMeasure(argument: string, options: MeasureOptions): Promise<number> {
  validateMeasurement(options);
  applyBuildOverrides(options);
  return withSession(options.json ? { quiet: true } : {}, async (session) => {
    const { engine, emit, signal } = session;
    const { lab, alreadyRunning } = await findLab(session, argument, options);
    const step = buildMeasurementStep(lab, options);
    const { report, failure } = await withReportFolder(options.report, emit, (folder) =>
      testLab(
        engine,
        {
          lab: { ...lab, scenario: [step] },
          argument,
          alreadyRunning,
          report: folder.report,
          bail: false,
          keep: options.keep ?? false,
          bootTimeoutMs: options.timeout,
        },
        emit,
        signal,
      ),
    );
    const pageError = tryWriteHtmlReport(options.report, emit);
    if (pageError !== undefined) emit({ type: 'note', text: pageError });
    if (failure) throw failure;
    const { measured, ...rest } = summarizeOutages(report.results);
    const summary = {
      lab: lab.name,
      fault: step.fault.text,
      service: step.service,
      clients: step.clients,
      ...rest,
      counts: report.counts,
      metrics: Object.fromEntries(measured.map((m) => [m.name, m.distribution])),
    };
    if (options.json) printJson(summary);
    else print(formatMeasurement(summary, measured));
    if (!options.json) printDiagnoses([report]);
    const onlyMeasured = getRunVerdict(report) === 'untested' && report.counts.measured > 0;
    const exitCode = onlyMeasured ? EXIT_CODES.ok : getReportsExitCode([report]);
    return exitCode || (pageError === undefined ? EXIT_CODES.ok : EXIT_CODES.environment);
  });
}

function formatMeasurement(
  summary: {
    lab: string;
    fault: string;
    service: string;
    clients: readonly string[];
    budgetMs: number | undefined;
    uncertaintyMs: number;
    unrecovered: number;
  },
  measured: readonly MetricDistribution[],
): string {
  const rows = measured.map(({ name, unit, distribution }) => [
    name,
    ...[distribution.min, distribution.median, distribution.p95, distribution.max].map((v) =>
      unit === 'ms' ? formatMs(v) : `${Math.round(v)} %`,
    ),
    name === 'outage' && summary.budgetMs !== undefined ? formatMs(summary.budgetMs) : '',
  ]);
  const outage = measured.find((m) => m.name === 'outage');
  const observations = (outage?.distribution.runs ?? 0) + summary.unrecovered;
  // Each client reports each run.
  const runs = observations / summary.clients.length;
  const observers = summary.clients.length > 1 ? `${summary.clients.join(' and ')}, clients` : 'clients';
  return [
    `${summary.lab}, ${summary.fault}, ${pluralize(runs, 'run')}, as observed by ${observers} of ${summary.service}`,
    formatColumns([['', 'min', 'median', 'p95', 'max', 'budget'], ...rows]),
    ...(summary.unrecovered > 0
      ? [
          `the service did not recover in ${summary.unrecovered} of ${observations} measurements, which the outage statistics exclude`,
        ]
      : []),
    `accuracy ± ${formatMs(summary.uncertaintyMs)} (${PROBE_INTERVAL_MS} ms probe interval plus the probe's longest delay)`,
    ...(outage ? ['', 'outage', ...formatHistogram(outage.distribution)] : []),
  ].join('\n');
}

function formatHistogram(d: Distribution): string[] {
  const bins = buildHistogram(d, HISTOGRAM_BINS);
  const maxCount = Math.max(...bins.map((b) => b.count));
  return formatColumns(
    bins.map((b) => [
      `${formatMs(b.from)} to ${formatMs(b.to)}`,
      String(b.count),
      '█'.repeat(Math.round((b.count / maxCount) * BAR_WIDTH)),
    ]),
  ).split('\n');
}
