import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EventSink } from '../../core/events.ts';
import { findResultsFiles } from '../../report/read.ts';
import { createSavedReport, finishSavedReport, setLastReport } from '../../report/saved-reports.ts';

/** Where a run writes its report. */
export interface ReportFolder {
  readonly report: string;
  /** True without `--report`: of a lab's repeated runs that pass, only the last is kept. */
  readonly discardPassedRuns: boolean;
}

/**
 * Runs `work` with the `--report` folder, or else with a new one in the state folder, and records it for
 * `lab report open`. Problems with the state folder are reported as notes and do not fail the run.
 */
export async function withReportFolder<T>(
  requested: string | undefined,
  emit: EventSink,
  work: (folder: ReportFolder) => T | Promise<T>,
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
    return await work({ report, discardPassedRuns: requested === undefined });
  } finally {
    attempt(() => {
      if (!existsSync(report) || findResultsFiles(report).length === 0) {
        if (requested === undefined) rmSync(report, { recursive: true, force: true });
        return;
      }
      if (saved !== undefined) finishSavedReport(saved);
      if ((requested ?? saved) !== undefined) setLastReport(report);
    });
  }
}
