import type { EventSink } from '../../../core/events.ts';
import { getReportsExitCode } from '../../../report/exit.ts';
import { getReportsSpanMs } from '../../../report/merge.ts';
import { replayReports } from '../../../report/replay.ts';
import { openDisplay } from '../../../report/terminal/display.ts';
import { formatBatchSummary, formatRunSummary } from '../../../report/terminal/format.ts';
import { printJson } from '../../../report/terminal/print.ts';
import { printVerdict } from '../../../report/terminal/verdict.ts';
import { describeRunError } from '../../../verify/results/history.ts';
import type { Report } from '../../../verify/results/report-types.ts';

/** `lab report replay`: evaluates saved recordings again, and returns the exit code that `lab test` would. */
export function runReportReplay(
  folder: string,
  { json = false, verbose = false }: { readonly json?: boolean; readonly verbose?: boolean },
): number {
  const replayed = replayReports(folder);
  const reports = replayed.map(({ report }) => report);
  const display = openDisplay(json ? 'stderr' : 'stdout', { verbose, omitsSummary: reports.length === 1 });
  for (const { report, differences } of replayed) {
    if (!json) emitReport(report, display.emit);
    for (const difference of differences)
      display.emit({ type: 'note', text: `${report.lab} differs from the saved report: ${difference}` });
  }
  display.close();
  const [only] = reports.length === 1 ? reports : [];
  const exitCode = getReportsExitCode(reports);
  if (json) printJson(only ?? reports);
  else
    printVerdict(
      reports,
      only ? formatRunSummary(only) : formatBatchSummary(reports, getReportsSpanMs(reports)),
      exitCode,
    );
  return exitCode;
}

function emitReport(report: Report, emit: EventSink): void {
  const { lab, results, counts, ms, interrupted } = report;
  for (const [i, result] of results.entries()) {
    if (result.step !== results[i - 1]?.step) emit({ type: 'step', lab, title: result.step });
    emit({ type: 'check', lab, result });
    const next = results[i + 1];
    // A run that ended early may have ended within its last step.
    if (next ? next.step !== result.step : !interrupted && report.error === undefined) emit({ type: 'step-end', lab });
  }
  emit({ type: 'summary', lab, counts, ms, interrupted });
  const error = describeRunError(report);
  if (error !== undefined) emit({ type: 'note', text: error });
}
