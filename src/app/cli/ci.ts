import { randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { findLabFile } from '../../config/read.ts';
import { Failure } from '../../core/errors/failure.ts';
import { type AnnotationLocation, buildGithubAnnotations } from '../../report/annotations.ts';
import { formatMarkdownSummary } from '../../report/summary.ts';
import { print } from '../../report/terminal/print.ts';
import type { Report } from '../../verify/results/history.ts';
import { findStepLines } from '../../verify/scenario/select-steps.ts';
import { loadLab } from '../library/load-lab.ts';

/** Reports checks that did not pass as GitHub Actions annotations. */
export interface Annotator {
  annotate(reports: readonly Report[]): void;
}

/**
 * Disables GitHub Actions workflow commands until the process exits, so that node output cannot inject any; only
 * `annotate` emits them. Returns undefined outside GitHub Actions and with `--json`.
 */
export function createAnnotator({ json }: { readonly json?: boolean }): Annotator | undefined {
  if (process.env['GITHUB_ACTIONS'] !== 'true' || json) return undefined;
  const token = randomUUID();
  print(`::stop-commands::${token}`);
  process.once('exit', () => print(`::${token}::`));
  return {
    annotate: (reports) =>
      print(
        [`::${token}::`, ...buildGithubAnnotations(reports, createStepLocator()), `::stop-commands::${token}`].join(
          '\n',
        ),
      ),
  };
}

/**
 * Appends a Markdown summary to `file`, or else to $GITHUB_STEP_SUMMARY if set. Returns an error message on failure.
 */
export function appendSummary(reports: readonly Report[], file: string | undefined): string | undefined {
  const path = file ?? process.env['GITHUB_STEP_SUMMARY'];
  if (path === undefined || path === '') return undefined;
  try {
    appendFileSync(path, `${formatMarkdownSummary(reports)}\n`);
    return undefined;
  } catch (error) {
    return `cannot write the summary to ${path}: ${(error as Error).message}`;
  }
}

/** Returns a function that maps a step to its file and line. Each lab file is read once. */
function createStepLocator(): (report: Report, step: string | undefined) => AnnotationLocation | undefined {
  const files = new Map<string, { readonly file: string; readonly lines: ReadonlyMap<string, number> } | undefined>();
  const root = process.env['GITHUB_WORKSPACE'] ?? resolve();
  return (report, step) => {
    const { file } = report;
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
    return relativePath.startsWith('..')
      ? undefined
      : { file: relativePath, lines: findStepLines(file, loadLab(argument)) };
  } catch (error) {
    if (error instanceof Failure) return undefined;
    throw error;
  }
}
