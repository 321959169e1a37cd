import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import { toReportWriteError } from '../../core/util/safe-files.ts';
import { pathExists } from '../../core/util/safe-read.ts';
import { withIncompleteMark } from '../../report/incomplete.ts';
import { writeHtml } from '../../report/page/write.ts';
import { findResultsFiles } from '../../report/read.ts';
import { createSavedReport, finishSavedReport, setLastReport } from '../../report/saved-reports.ts';

/**
 * Runs `work` with the `--report` folder, or else with a new one in the state folder, and records it for
 * `lab report open`. The folder loses the results of an earlier run, and is marked as incomplete until `work` returns.
 */
export function withReportFolder<T>(
  requested: string | undefined,
  emit: EventSink,
  work: (folder: string) => T | Promise<T>,
): Promise<T> {
  return withUnmarkedReportFolder(requested, emit, (folder) => withIncompleteMark(folder, () => work(folder)));
}

/**
 * Like `withReportFolder`, for a merge, which needs an empty folder. Problems with the state folder are reported as notes and
 * do not fail the run.
 */
export async function withUnmarkedReportFolder<T>(
  requested: string | undefined,
  emit: EventSink,
  work: (folder: string) => T | Promise<T>,
): Promise<T> {
  const attempt = <R>(action: () => R): R | undefined => {
    try {
      return action();
    } catch (error) {
      emit({ type: 'note', text: `cannot record this run for \`lab report open\`: ${(error as Error).message}` });
      return undefined;
    }
  };
  const saved = requested === undefined ? attempt(createSavedReport) : undefined;
  const report = requested ?? saved ?? mkdtempSync(join(tmpdir(), 'lvslab-'));
  try {
    return await work(report);
  } catch (error) {
    throw toReportWriteError(error, report);
  } finally {
    attempt(() => {
      if (!pathExists(report) || findResultsFiles(report).length === 0) {
        if (requested === undefined) rmSync(report, { recursive: true, force: true });
        return;
      }
      if (saved !== undefined) finishSavedReport(saved);
      if ((requested ?? saved) !== undefined) setLastReport(report);
    });
  }
}

/** Returns whether an error says that the report is incomplete for lack of space. No page can be made of such a report. */
export function isReportFolderFull(error: unknown): error is Failure {
  return error instanceof Failure && error.reason === 'report-folder-full';
}

/**
 * Writes report.html if there is a report folder. On failure, emits a note and returns false, because an exception could
 * mask a test failure.
 */
export function tryWriteHtmlReport(folder: string | undefined, emit: EventSink): boolean {
  if (folder === undefined) return true;
  try {
    emit({ type: 'note', text: `page: ${writeHtml(folder)}`, isDetail: true });
    return true;
  } catch (error) {
    emit({ type: 'note', text: `cannot write report.html: ${(toReportWriteError(error, folder) as Error).message}` });
    return false;
  }
}
