import { EXIT_CODES } from '../../core/errors/failure.ts';
import { type Caveats, listCaveats } from '../../core/model/user-files.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';
import { groupBy, sum, uniqueBy } from '../../core/util/lists.ts';
import { getWorstRunVerdict, type Report } from '../../verify/results/history.ts';
import { listDiagnosisDetails } from '../../verify/results/report.ts';
import { formatConnectionTable, formatFaultTable, formatProtectionGaps } from './faults.ts';
import { abbreviateFrames, type FormatOptions, fitToTerminal } from './format.ts';
import { print, printStyled, type Style } from './print.ts';

/** Formats what the verdict of a lab depends on, and what it does not cover, as lines. */
export function formatCaveats(lab: string, caveats: Caveats = {}): readonly string[] {
  return listCaveats(caveats).flatMap(({ heading, texts }) => [
    '',
    `${heading} in ${lab}:`,
    ...texts.map((text) => `  ${escapeToSingleLine(text)}`),
  ]);
}

/** Counts the caveats in one line, which starts with what was not tested. */
export function summarizeCaveats(lab: string, { untested, assumed, replaced }: Caveats = {}): string | undefined {
  const counts = Object.entries({ 'NOT TESTED': untested, assumed, 'replaced by stand-ins': replaced }).flatMap(
    ([label, texts]) =>
      // A long list is cut, and ends with the number of the others.
      texts?.[0] ? `${sum(texts.map((text) => Number(/^and (\d+) more$/.exec(text)?.[1] ?? 1)))} ${label}` : [],
  );
  return counts[0] && `Caveats of ${lab}: ${counts.join(', ')} (see --verbose)`;
}

/** Of the stand-ins and the untested parts. Every assumption is shown, because a wrong one voids the pass. */
const MAX_BRIEF_CAVEATS = 3;

/** Lists what a pass depends on. Caveats that differ only in their numbers, such as those of lb1 and lb2, share a line. */
export function listConditions({ assumed = [], replaced = [], untested = [] }: Caveats = {}): readonly string[] {
  const format = (label: string, texts: readonly string[]) =>
    [...groupBy(texts, (text) => text.replaceAll(/\d+/g, '')).values()].map(([first, ...alike]) => {
      const rest = alike.length > 0 ? ` (and ${alike.length} more like it)` : '';
      return `  ${label}: ${escapeToSingleLine(first)}${rest}`;
    });
  return [
    ...format('not tested', untested).slice(0, MAX_BRIEF_CAVEATS),
    ...format('assumed', assumed),
    ...format('replaced', replaced).slice(0, MAX_BRIEF_CAVEATS),
  ];
}

/** Formats the diagnoses of all runs as lines. One that several runs of a lab share appears once. */
export function formatDiagnoses(reports: readonly Pick<Report, 'lab' | 'diagnoses'>[]): readonly string[] {
  const detailsByHeading = new Map<string, readonly string[]>();
  for (const { lab, diagnoses } of reports)
    for (const [summary, ...details] of diagnoses.map(listDiagnosisDetails))
      detailsByHeading.set(
        `Diagnosis of ${lab}: ${summary}`,
        details.map((line) => `  ${abbreviateFrames(line)}`),
      );
  return [...detailsByHeading].flatMap(([heading, details]) => ['', heading, ...details].map(escapeToSingleLine));
}

/** Prints each lab's caveats, then the diagnoses. */
export function printFindings(reports: readonly Report[], { verbose }: FormatOptions): void {
  const printLines = (lines: readonly string[]) => {
    for (const line of lines) print(fitToTerminal(line));
  };
  for (const [lab, report] of new Map(reports.map((r) => [r.lab, r]))) {
    const { caveats } = report;
    if (verbose) printLines(formatCaveats(lab, caveats));
    const summary = !verbose && summarizeCaveats(lab, caveats);
    if (summary) printStyled(fitToTerminal(summary), caveats?.untested?.[0] ? 'yellow' : 'dim');
    if (summary && getWorstRunVerdict([report]) !== 'failed') printLines(listConditions(caveats));
  }
  printLines(formatDiagnoses(reports));
}

/**
 * Prints the findings and a summary, whose last line gets the verdict and its colour. Commands call this last, so that it
 * remains on the screen. The verdict follows from the exit code, so the two cannot disagree.
 */
export function printVerdict(
  reports: readonly Report[],
  summary: string,
  exitCode: number,
  options: FormatOptions,
): void {
  // The summary of several runs is a table itself.
  const table =
    reports.length === 1 ? [...reports.flatMap(formatFaultTable), ...reports.flatMap(formatConnectionTable)] : [];
  for (const line of table) print(line);
  for (const line of uniqueBy(reports, ({ lab }) => lab).flatMap(formatProtectionGaps)) print(fitToTerminal(line));
  printFindings(reports, options);
  const lines = summary.split('\n');
  const [label, colour] = getVerdictLabel(exitCode);
  for (const line of ['', ...lines.slice(0, -1)]) print(line);
  printStyled(fitToTerminal(`${label} ${lines.at(-1)}`), colour);
}

function getVerdictLabel(exitCode: number): readonly [string, keyof Style] {
  if (exitCode === EXIT_CODES.ok) return ['PASSED', 'green'];
  if (exitCode === EXIT_CODES.failed) return ['FAILED', 'red'];
  if (exitCode === EXIT_CODES.interrupted) return ['INTERRUPTED', 'yellow'];
  return ['INCONCLUSIVE', 'yellow'];
}
