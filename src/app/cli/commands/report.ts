import { pathToFileURL } from 'node:url';
import { commandError, EXIT_CODES } from '../../../core/errors/failure.ts';
import type { EventSink } from '../../../core/events.ts';
import { isFolder } from '../../../core/util/safe-read.ts';
import { getReportsSpanMs, mergeReportFolders, writeMergedFolder } from '../../../report/merge.ts';
import { writeHtml, writeHtmlElsewhere } from '../../../report/page/write.ts';
import { createNoReportFailure, getReportsExitCode } from '../../../report/read.ts';
import { replayReports } from '../../../report/replay.ts';
import { createSavedReport, findLastReport, finishSavedReport } from '../../../report/saved-reports.ts';
import { formatMarkdownSummary } from '../../../report/summary.ts';
import { openDisplay } from '../../../report/terminal/display.ts';
import { formatBatchSummary, formatRunSummary } from '../../../report/terminal/format.ts';
import { isTerminal, print, printJson } from '../../../report/terminal/print.ts';
import { printVerdict } from '../../../report/terminal/verdict.ts';
import { describeRunError, type Report } from '../../../verify/results/history.ts';
import { openBrowser } from '../browser.ts';
import { appendSummary } from '../ci.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';

/** `lab report merge`: merges report folders into one. Returns the same exit code as a single run of all the labs. */
export const reportMergeCommand = defineCommand({
  arguments: {
    folders: positional('<folders...>', 'Report folders, or their parent folders', 'folder'),
  },
  flags: {
    out: flag('--out <dir>', 'Output folder (must be empty or not exist)', 'folder').required(),
    summary: commonFlags.summary(),
    verbose: flag('--verbose', 'List what was assumed, replaced by a stand-in or not tested, and quote failed checks'),
  },
  notes: [
    'If a lab appears in several folders, its most recent test is used, with all its runs. It is marked flaky if one',
    'passed and another failed. Every lab of every shard must be present.',
    'Exit codes: 0, 1 or 3 as for a single `lab test` run of all the labs; 3 also if a shard or lab is missing, or a run is incomplete;',
    '2 if the shards do not belong together.',
  ],
  examples: ['lab report merge ./shard-1 ./shard-2 --out ./report', 'lab report merge ./artifacts --out ./report'],
  async run({ folders }, { out, summary, verbose }) {
    const merged = mergeReportFolders(folders);
    const reports = writeMergedFolder(out, merged);
    for (const note of merged.notes) print(note);
    print(`report: ${out}`);
    print(`page: ${writeHtml(out)}`);
    const summaryError = appendSummary(formatMarkdownSummary(reports), summary);
    if (summaryError !== undefined) print(summaryError);
    const exitCode = getReportsExitCode(reports) || (summaryError ? EXIT_CODES.environment : EXIT_CODES.ok);
    printVerdict(reports, formatBatchSummary(reports, getReportsSpanMs(reports)), exitCode, { verbose });
    return exitCode;
  },
});

/**
 * `lab report open`: builds the page of a report, prints its URL and opens it in the browser if possible. A report.html that
 * is already in the folder may come from anyone, so it is never opened.
 */
export const reportOpenCommand = defineCommand({
  arguments: { folder: positional('[folder]', 'Report folder (default: that of the last run)', 'folder') },
  notes: [
    'The page is built from the results and the recording. It replaces any report.html that came with them.',
    'Without --report, `lab test`, `lab measure` and `lab checklist` save their report in $XDG_STATE_HOME/lvslab/reports',
    '(default: ~/.local/state). It keeps those of the last day, up to 500 MB, and otherwise the last 20, up to 200 MB.',
  ],
  examples: ['lab report open', 'lab report open ./report'],
  async run({ folder = findLastReport() }) {
    if (folder === undefined)
      throw commandError(
        'there is no report of an earlier run',
        'run `lab test LAB` first, or specify a report folder: `lab report open DIR`',
      );
    if (!isFolder(folder)) throw createNoReportFailure(folder, 'no such folder');
    const url = pathToFileURL(writeOwnPage(folder)).href;
    print(url);
    if (isTerminal('stdout')) await openBrowser(url);
  },
});

/** Replaces the page in a report folder, and returns its path. If that is impossible, the page goes into the state folder. */
function writeOwnPage(folder: string): string {
  try {
    return writeHtml(folder);
  } catch (error) {
    if (!['EACCES', 'EPERM', 'EROFS', 'EISDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
  const pageFolder = createSavedReport();
  const page = writeHtmlElsewhere(folder, pageFolder);
  finishSavedReport(pageFolder);
  return page;
}

/** `lab report replay`: evaluates saved recordings again, and returns the exit code that `lab test` would. */
export const reportReplayCommand = defineCommand({
  arguments: { folder: positional('<folder>', 'Report folder of one or several labs', 'folder') },
  flags: { json: commonFlags.json(), verbose: commonFlags.verbose() },
  notes: [
    'The report must come from `lab test --evidence all`.',
    'Lists every verdict that differs from the saved one. The folder is not modified.',
    'Exit codes: as for `lab test`; 2 also if a recording or a capture is missing or incomplete.',
  ],
  examples: ['lab report replay ./report'],
  async run({ folder }, { json, verbose }) {
    const replayed = replayReports(folder);
    const reports = replayed.map(({ report }) => report);
    const only = reports.length === 1 ? reports[0] : undefined;
    const display = await openDisplay(json ? 'stderr' : 'stdout', { verbose, omitsSummary: Boolean(only) });
    for (const { report, differences } of replayed) {
      if (!json) emitReport(report, display.emit);
      for (const difference of differences)
        display.emit({ type: 'note', text: `${report.lab} differs from the saved report: ${difference}` });
    }
    display.close();
    const exitCode = getReportsExitCode(reports);
    if (json) printJson(only ?? reports);
    else if (only) printVerdict(reports, formatRunSummary(only), exitCode, { verbose });
    else printVerdict(reports, formatBatchSummary(reports, getReportsSpanMs(reports)), exitCode, { verbose });
    return exitCode;
  },
});

/** Emits the events of a finished run. */
export function emitReport(report: Report, emit: EventSink): void {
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
