import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { EXIT_CODES, Failure } from '../../../core/errors/failure.ts';
import { getReportsExitCode } from '../../../report/exit.ts';
import { getReportsSpanMs, type MergedReports } from '../../../report/merge.ts';
import { mergeReportFolders, writeMergedFolder } from '../../../report/merge-folders.ts';
import { PAGE_FILE, writeHtml } from '../../../report/page/write.ts';
import { findLastReport } from '../../../report/saved-reports.ts';
import { formatBatchSummary } from '../../../report/terminal/format.ts';
import { print } from '../../../report/terminal/print.ts';
import { printVerdict } from '../../../report/terminal/verdict.ts';
import { readTaskOutputs } from '../../fleet/outputs.ts';
import { openPage } from '../browser.ts';
import { appendSummary } from '../ci.ts';

/**
 * `lab report merge`: merges report folders or task outputs into one report. Returns the same exit code as a single run
 * of all the labs.
 */
export async function runReportMerge(
  paths: readonly string[],
  { out, summary }: { readonly out: string; readonly summary?: string },
): Promise<number> {
  const files = paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
  if (files.length === 0) return writeMergedReport(mergeReportFolders(paths), out, summary);
  const [nonFile] = paths.filter((path) => !files.includes(path));
  if (nonFile !== undefined)
    throw new Failure('no-report', {
      path: nonFile,
      reason: 'not a file; task output files cannot be mixed with report folders',
    });
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-outputs-'));
  try {
    return writeMergedReport(await readTaskOutputs(files, folder), out, summary);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function writeMergedReport(merged: MergedReports, out: string, summary: string | undefined): number {
  const reports = writeMergedFolder(out, merged);
  for (const note of merged.notes) print(note);
  print(`report: ${out}`);
  print(`page: ${writeHtml(out)}`);
  const summaryError = appendSummary(reports, summary);
  if (summaryError !== undefined) print(summaryError);
  const exitCode = getReportsExitCode(reports) || (summaryError === undefined ? EXIT_CODES.ok : EXIT_CODES.environment);
  printVerdict(reports, formatBatchSummary(reports, getReportsSpanMs(reports)), exitCode);
  return exitCode;
}

/**
 * `lab report open`: prints the URL of an HTML report and opens it in the browser if possible. A run without `--report`
 * does not spend time on the page, so it is written here.
 */
export async function runReportOpen(folder = findLastReport()): Promise<number> {
  if (folder === undefined) throw new Failure('no-last-report', {});
  if (!statSync(folder, { throwIfNoEntry: false })?.isDirectory())
    throw new Failure('no-report', { path: folder, reason: 'no such folder' });
  const page = resolve(folder, PAGE_FILE);
  if (!statSync(page, { throwIfNoEntry: false })?.isFile()) writeHtml(folder);
  return openPage(page);
}
