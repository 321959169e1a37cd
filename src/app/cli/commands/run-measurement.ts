import { EXIT_CODES } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import type { Step } from '../../../core/model/step.ts';
import { LabExecutor } from '../../../deploy/executor.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { getReportsExitCode } from '../../../report/exit.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { printFindings } from '../../../report/terminal/verdict.ts';
import { discoverServices } from '../../../verify/actions/discover-services.ts';
import { getRunVerdict } from '../../../verify/results/history.ts';
import type { Report } from '../../../verify/results/report-types.ts';
import { testLab } from '../../../verify/scenario/test-lab.ts';
import { applyBuildOverrides, type LabOptions } from '../../library/load-lab.ts';
import { isReportFolderFull, tryWriteHtmlReport, withReportFolder } from '../report-folder.ts';
import { withSession } from '../session.ts';
import { findLab, getRunSettings, type TestCommandOptions } from './test-options.ts';

export interface MeasurementOptions
  extends Pick<TestCommandOptions, 'json' | 'report' | 'keep' | 'timeout' | 'clock' | 'seed'>,
    LabOptions {}

/** Steps that replace a lab's scenario, and how to present their results. */
interface Measurement {
  readonly scenario: readonly Step[];
  readonly summarize: (report: Report) => { readonly json: object; readonly text: string };
}

/** Runs a measurement on a lab, which it starts if necessary. Prints the summary and returns the exit code. */
export async function runMeasurement(
  argument: string,
  options: MeasurementOptions,
  plan: (lab: Lab) => Measurement,
): Promise<number> {
  applyBuildOverrides(options);
  return withSession(options.json ? { quiet: true } : {}, async (session) => {
    const { engine, emit, signal } = session;
    const { lab: declared, alreadyRunning } = await findLab(session, argument, options);
    const running = alreadyRunning && (await requireRunningLab(engine, declared.name));
    const lab = running ? await discoverServices(new LabExecutor(engine, running, signal), declared) : declared;
    const { scenario, summarize } = plan(lab);
    const run = {
      lab: { ...lab, scenario },
      argument,
      alreadyRunning,
      ...getRunSettings(options),
    };
    const { report, failure } = await withReportFolder(options.report, emit, (folder) =>
      testLab(engine, { ...run, report: folder.report }, emit, signal),
    );
    if (isReportFolderFull(failure)) throw failure;
    const pageError = tryWriteHtmlReport(options.report, emit);
    if (pageError !== undefined) emit({ type: 'note', text: pageError });
    if (failure) throw failure;
    const { json, text } = summarize(report);
    if (options.json) printJson(json);
    else print(text);
    if (!options.json) printFindings([report]);
    const onlyMeasured = getRunVerdict(report) === 'untested' && report.counts.measured > 0;
    const exitCode = onlyMeasured ? EXIT_CODES.ok : getReportsExitCode([report]);
    return exitCode || (pageError === undefined ? EXIT_CODES.ok : EXIT_CODES.environment);
  });
}
