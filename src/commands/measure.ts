import { table } from '../columns.ts';
import { counted } from '../counted.ts';
import { EXIT } from '../failure.ts';
import { type LabOptions, useBuild } from '../library/load-lab.ts';
import { type MeasurementSpec, mustBeMeasurable, stepOf } from '../library/measurement.ts';
import { formatMs } from '../net/duration.ts';
import { print, printJson } from '../output/print.ts';
import { type Distribution, histogram } from '../report/distribution.ts';
import { type MetricDistribution, outagesIn } from '../scenario/measured.ts';
import { Probe } from '../scenario/probe.ts';
import { testLab } from '../scenario/test-lab.ts';
import { pageOrTrouble } from './report-page.ts';
import { withSession } from './session.ts';
import { exitCode } from './test.ts';
import { findLab, type TestCommandOptions } from './test-how.ts';

export interface MeasureOptions extends Omit<TestCommandOptions, 'driver'>, LabOptions, MeasurementSpec {}

const BARS = 10;
const BAR_WIDTH = 40;

/** `lab measure`: repeatedly injects and heals a fault, and reports the distribution of its impact on clients. */
export async function measure(argument: string, options: MeasureOptions): Promise<number> {
  mustBeMeasurable(options);
  useBuild(options);
  return withSession(options.json ? { quiet: true } : {}, async (session) => {
    const { engine, emit, signal } = session;
    const { lab, runs } = await findLab(session, argument, options);
    const step = stepOf(lab, options);
    const { report, failure } = await testLab(
      engine,
      {
        lab: { ...lab, scenario: [step] },
        argument,
        runs,
        report: options.report,
        bail: false,
        keep: options.keep ?? false,
        bootDeadline: options.timeout,
      },
      emit,
      signal,
    );
    const unpaged = pageOrTrouble(options.report, emit);
    if (unpaged !== undefined) emit({ type: 'note', text: unpaged });
    if (failure) throw failure;
    const { measured, ...rest } = outagesIn(report.results);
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
    else print(measureText(summary, measured));
    return exitCode([{ report }]) || (unpaged === undefined ? EXIT.ok : EXIT.environment);
  });
}

function measureText(
  summary: {
    lab: string;
    fault: string;
    service: string;
    clients: readonly string[];
    budgetMs: number | undefined;
    uncertaintyMs: number;
  },
  measured: readonly MetricDistribution[],
): string {
  const rows = measured.map(({ name, unit, distribution: d }) => [
    name,
    ...[d.min, d.median, d.p95, d.max].map((v) => (unit === 'ms' ? formatMs(v) : `${Math.round(v)} %`)),
    name === 'outage' && summary.budgetMs !== undefined ? formatMs(summary.budgetMs) : '',
  ]);
  const outage = measured.find((m) => m.name === 'outage');
  // Each client reports each run.
  const runs = (outage?.distribution.runs ?? 0) / summary.clients.length;
  const who = summary.clients.length > 1 ? `${summary.clients.join(' and ')}, clients` : 'clients';
  return [
    `${summary.lab}, ${summary.fault}, ${counted(runs, 'run')}, as observed by ${who} of ${summary.service}`,
    table([['', 'min', 'median', 'p95', 'max', 'budget'], ...rows]),
    `each ± ${formatMs(summary.uncertaintyMs)} (a connection every ${Probe.everyMs} ms, plus the longest delay of the probe itself)`,
    ...(outage ? ['', 'outage', ...bars(outage.distribution)] : []),
  ].join('\n');
}

function bars(d: Distribution): string[] {
  const all = histogram(d, BARS);
  const most = Math.max(...all.map((b) => b.count));
  return table(
    all.map((b) => [
      `${formatMs(b.from)} to ${formatMs(b.to)}`,
      String(b.count),
      '█'.repeat(Math.round((b.count / most) * BAR_WIDTH)),
    ]),
  ).split('\n');
}
