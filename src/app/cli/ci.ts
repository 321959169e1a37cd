import { randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { findLabFile } from '../../config/read.ts';
import { EXIT_CODES, Failure } from '../../core/errors/failure.ts';
import { type AnnotationLocation, buildGithubAnnotations } from '../../report/annotations.ts';
import { saveLastRuns, toLastRuns } from '../../report/saved-reports.ts';
import { formatMarkdownSummary } from '../../report/summary.ts';
import { print } from '../../report/terminal/print.ts';
import type { Report } from '../../verify/results/history.ts';
import { findStepLines } from '../../verify/scenario/select-steps.ts';
import { loadLab } from '../library/load-lab.ts';
import { tryWriteHtmlReport } from './report-folder.ts';
import type { CommandSession } from './session.ts';

/**
 * Returns a function that records a test for `--last-failed`, and writes its page (if there is a `pageFolder`), its GitHub
 * Actions annotations and its summary. The function returns 3 if a file cannot be written.
 *
 * In GitHub Actions without `--json`, this disables workflow commands until the process exits, so that node output cannot
 * inject any; only the annotations are emitted as such.
 */
export function createPublisher({ json, summary }: { readonly json?: boolean; readonly summary?: string }) {
  const token = process.env['GITHUB_ACTIONS'] === 'true' && !json ? randomUUID() : undefined;
  const stopCommands = `::stop-commands::${token}`;
  const resumeCommands = `::${token}::`;
  if (token) {
    print(stopCommands);
    process.once('exit', () => print(resumeCommands));
  }
  return (
    { emit, note }: CommandSession,
    reports: readonly Report[],
    { pageFolder, isMatrix, markdown }: Publication,
  ) => {
    // Matrix instances cannot be rerun by name, so they are not recorded.
    const historyError = isMatrix ? undefined : saveLastRuns(resolve(), toLastRuns(reports));
    if (historyError !== undefined) note(`cannot record this run for --last-failed: ${historyError}`);
    const isPageWritten = tryWriteHtmlReport(pageFolder, emit);
    if (token)
      print([resumeCommands, ...buildGithubAnnotations(reports, createStepLocator()), stopCommands].join('\n'));
    const summaryError = appendSummary(markdown ?? formatMarkdownSummary(reports), summary);
    if (summaryError !== undefined) note(summaryError);
    return isPageWritten && summaryError === undefined ? EXIT_CODES.ok : EXIT_CODES.environment;
  };
}

interface Publication {
  readonly pageFolder: string | undefined;
  readonly isMatrix: boolean;
  /** Replaces the summary of the reports. */
  readonly markdown?: string;
}

/**
 * Appends a Markdown summary to `file`, or else to $GITHUB_STEP_SUMMARY if set. Returns an error message on failure.
 */
export function appendSummary(markdown: string, file: string | undefined): string | undefined {
  const path = file ?? process.env['GITHUB_STEP_SUMMARY'];
  if (path === undefined || path === '') return undefined;
  try {
    appendFileSync(path, `${markdown}\n`);
    return undefined;
  } catch (error) {
    return `cannot write the summary to ${path}: ${(error as Error).message}`;
  }
}

/** Returns a function that maps a step to its file and line. Each lab file is read once. */
function createStepLocator(): (report: Report, step: string | undefined) => AnnotationLocation | undefined {
  const files = new Map<string, ReturnType<typeof locateLabFile>>();
  const root = process.env['GITHUB_WORKSPACE'] ?? resolve();
  return ({ file }, step) => {
    if (!files.has(file)) files.set(file, locateLabFile(file, root));
    const labFile = files.get(file);
    return labFile && { file: labFile.file, line: step === undefined ? 1 : labFile.lines.get(step) };
  };
}

/**
 * Returns a lab file's path relative to the repository and the line of each step, or undefined if it is not in the
 * repository.
 */
function locateLabFile(argument: string, root: string) {
  try {
    const file = findLabFile(argument);
    const relativePath = relative(root, resolve(file));
    if (relativePath.startsWith('..')) return undefined;
    return { file: relativePath, lines: findStepLines(file, loadLab(argument)) };
  } catch (error) {
    if (error instanceof Failure) return undefined;
    throw error;
  }
}
