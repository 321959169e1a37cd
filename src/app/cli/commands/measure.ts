import { EXIT_CODES } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { listServices, requireDefined } from '../../../core/model/lookup.ts';
import { hasUnreadNodes } from '../../../core/model/machine.ts';
import { withScenario } from '../../../core/model/service-classes.ts';
import type { Step } from '../../../core/model/step.ts';
import { formatLatencyMs, formatMs } from '../../../core/net/duration.ts';
import { formatColumns, pluralize } from '../../../core/text/format.ts';
import { LabExecutor } from '../../../deploy/lab-executor.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { discardEarlierReport } from '../../../report/incomplete.ts';
import { getReportsExitCode } from '../../../report/read.ts';
import { withCompleteCommands } from '../../../report/table/reproduce.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { printFindings } from '../../../report/terminal/verdict.ts';
import { discoverExpectedServices } from '../../../verify/actions/discover-services.ts';
import { findDetectionTimer } from '../../../verify/actions/fault-timing.ts';
import { listPhases } from '../../../verify/prediction/phases.ts';
import { PROBE_INTERVAL_MS } from '../../../verify/recording/entries.ts';
import { getRunVerdict, type Report } from '../../../verify/results/history.ts';
import { buildHistogram, type Distribution } from '../../../verify/results/statistics.ts';
import { testLab } from '../../../verify/scenario/test-lab.ts';
import { applyBuildOverrides, type LabOptions } from '../../library/load-lab.ts';
import { buildMeasurementStep, summarizeMeasurement, validateMeasurement } from '../../library/measurement.ts';
import { createSummarizer, listUpArguments } from '../../library/summarize.ts';
import { commonArguments, commonFlags, defineCommand, flag } from '../define-command.ts';
import { isReportFolderFull, tryWriteHtmlReport, withReportFolder } from '../report-folder.ts';
import { getCurrentLab } from '../select.ts';
import { withSession } from '../session.ts';
import { findLab, getRunSettings, type TestCommandOptions } from './test-options.ts';

/** Flags that `lab measure` and `lab load` share. */
export const measurementFlags = () => ({
  allowOutside: commonFlags.allowOutside(),
  verbose: commonFlags.verbose(),
  json: commonFlags.json(),
  timeout: commonFlags.timeout(),
  report: flag('--report <dir>', 'Save results, captures, samples and logs to this folder', 'folder'),
  evidence: commonFlags.evidence(),
  keep: commonFlags.keep(),
});

/** Steps that replace a lab's scenario, and how to present their results. */
interface Measurement {
  readonly scenario: readonly Step[];
  readonly summarize: (report: Report) => { readonly json: object; readonly text: string };
}

/** Runs a measurement on a lab, which it starts if necessary. Prints the summary and returns the exit code. */
export async function runMeasurement(
  argument: string,
  options: TestCommandOptions & LabOptions,
  plan: (lab: Lab) => Measurement,
): Promise<number> {
  discardEarlierReport(options.report);
  applyBuildOverrides(options);
  return withSession({ quiet: options.json, verbose: options.verbose }, async (session) => {
    const { engine, emit, signal } = session;
    const { lab: declared, alreadyRunning } = await findLab(session, argument, options);
    // Only running blank nodes show their services.
    const needsRunningLab = hasUnreadNodes(declared) && listServices(declared).length === 0;
    const running = (alreadyRunning || needsRunningLab) && (await requireRunningLab(engine, declared.name));
    const lab = running ? await discoverExpectedServices(new LabExecutor(engine, running, signal), declared) : declared;
    const { scenario, summarize } = plan(lab);
    const run = { lab: withScenario(lab, scenario), argument, alreadyRunning, ...getRunSettings(options) };
    const upArguments = listUpArguments([argument], options);
    const summarizer = createSummarizer({ alreadyRunning, upArguments });
    const show = alreadyRunning ? emit : withCompleteCommands(emit, lab, upArguments);
    const { report, failure } = await withReportFolder(options.report, emit, (folder) =>
      testLab(engine, { ...run, summarize: summarizer, report: folder }, show, signal),
    );
    if (isReportFolderFull(failure)) throw failure;
    const isWritten = tryWriteHtmlReport(options.report, emit);
    if (failure) throw failure;
    const { json, text } = summarize(report);
    if (options.json) printJson(json);
    else print(text);
    if (!options.json) printFindings([report], options);
    const onlyMeasured = getRunVerdict(report) === 'untested' && report.counts.measured > 0;
    const exitCode = onlyMeasured ? EXIT_CODES.ok : getReportsExitCode([report]);
    return exitCode || (isWritten ? EXIT_CODES.ok : EXIT_CODES.environment);
  });
}

/** `lab measure`: repeatedly injects and heals a fault, and reports the distribution of its impact on clients. */
export const measureCommand = defineCommand({
  arguments: { lab: commonArguments.lab },
  flags: {
    fault: flag('--fault <fault>', 'Fault to inject, such as kill:lb1 (see `lab fault`)', 'fault').required(),
    runs: flag('--runs <n>', 'Number of runs').count().withDefault(20),
    service: flag('--service <service>', 'Service or VIP to measure (default: the first)', 'service'),
    clients: flag('--clients <client...>', 'Clients that probe the service (default: the first)', 'client'),
    flows: flag('--flows <n>', 'Number of connections each client keeps open').count().withDefault(1),
    ...commonFlags.lab(),
    ...commonFlags.clock(),
    ...measurementFlags(),
  },
  examples: [
    'lab measure fnat-keepalived --fault kill:lb1 --runs 20',
    'lab measure nat-mysql --fault stop:director1/keepalived --json',
    'lab measure dr-ospf --fault kill:lb1 --service mh --clients one two --flows 64',
  ],
  async run({ lab: argument = getCurrentLab() }, options) {
    validateMeasurement(options);
    return runMeasurement(argument, options, (lab) => {
      const step = buildMeasurementStep(lab, options);
      return { scenario: [step], summarize: (report) => summarizeRuns(lab, step, report, options.verbose) };
    });
  },
});

/** With fewer values, the 95th percentile is the maximum, and a histogram has no shape. */
const MIN_DISTRIBUTION_RUNS = 20;
const HISTOGRAM_BINS = 10;
const BAR_WIDTH = 40;

function summarizeRuns(lab: Lab, step: ReturnType<typeof buildMeasurementStep>, report: Report, verbose = false) {
  const { measured, ...statistics } = summarizeMeasurement(step, report);
  const { budgetMs, uncertaintyMs, unrecovered } = statistics;
  const { counts, virtualTime } = report;
  const { faults, services, clients } = step;
  const timer = findDetectionTimer(requireDefined(listPhases(lab, step)[0], 'phase'));
  const sweep = timer && { timer: timer.name, intervalMs: timer.intervalMs };
  const subject = { lab: lab.name, fault: faults[0].text, service: services[0], clients };
  const metrics = Object.fromEntries(measured.map((m) => [m.name, m.distribution]));

  const hasDistribution = measured.some(({ distribution }) => distribution.runs >= MIN_DISTRIBUTION_RUNS);
  const columns = (['min', 'median', 'p95', 'max'] as const).filter((name) => hasDistribution || name !== 'p95');
  // The times of first events count from other moments than the outage, and are no damage.
  const isDamage = ({ name, distribution }: (typeof measured)[number]) =>
    name === 'outage' || (distribution.max > 0 && !name.startsWith('first '));
  const rows = (verbose ? measured : measured.filter(isDamage)).map(({ name, unit, distribution }) => [
    name,
    ...columns
      .map((column) => distribution[column])
      .map((v) => (unit === 'ms' ? formatLatencyMs(v) : `${Math.round(v)} %`)),
    name === 'outage' && budgetMs !== undefined ? formatMs(budgetMs) : '',
  ]);
  const outage = measured.find((m) => m.name === 'outage');
  const observations = (outage?.distribution.runs ?? 0) + unrecovered;
  const plotted = (outage?.distribution.max ? undefined : measured.find((m) => m.name === 'latency p95')) ?? outage;
  // Each client reports each run.
  const runs = observations / clients.length;
  const observers = clients.length > 1 ? `${clients.join(' and ')}, clients` : 'clients';
  const hasBrokenConnections = measured.some(({ unit, distribution }) => unit === '%' && distribution.max > 0);
  const lines = [
    `${lab.name}, ${subject.fault}, ${pluralize(runs, 'run')}, as observed by ${observers} of ${subject.service}`,
    formatColumns([['over all runs', ...columns, 'limit'], ...rows]),
    verbose &&
      'first advert' in metrics &&
      'first advert counts from the start of the election timer, and outage from the first lost request',
    hasBrokenConnections &&
      'open connections may break if their server fails, or if they move to a director without their state',
    unrecovered > 0 &&
      `the service did not recover in ${unrecovered} of ${observations} measurements, which the outage statistics exclude`,
    // In real time, a fault can come too late for its moment.
    sweep && virtualTime && outage && runs > 1
      ? `best case ${formatMs(outage.distribution.min)}, worst case ${formatMs(outage.distribution.max)}, with the fault swept across the ${sweep.timer} of ${formatMs(sweep.intervalMs)}`
      : undefined,
    `accuracy ± ${formatMs(uncertaintyMs)} (${PROBE_INTERVAL_MS} ms probe interval plus the probe's longest delay)`,
    hasDistribution && plotted && `\n${plotted.name}\n${formatHistogram(plotted.distribution)}`,
  ];
  const json = { ...subject, ...statistics, sweep, virtualTime, counts, metrics };
  return { json, text: lines.filter(Boolean).join('\n') };
}

function formatHistogram(d: Distribution): string {
  const isFlat = formatLatencyMs(d.min) === formatLatencyMs(d.max);
  const bins = buildHistogram(d, isFlat ? 1 : HISTOGRAM_BINS);
  const maxCount = Math.max(...bins.map((b) => b.count));
  const formatRange = (from: number, to: number) => `${formatLatencyMs(from)} to ${formatLatencyMs(to)}`;
  const drawBar = (count: number) => '█'.repeat(Math.round((count / maxCount) * BAR_WIDTH));
  return formatColumns(bins.map(({ from, to, count }) => [formatRange(from, to), String(count), drawBar(count)]));
}
