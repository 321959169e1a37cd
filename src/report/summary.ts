import { dirname, join } from 'node:path';
import { sumCounts } from '../core/events.ts';
import { formatMs } from '../core/net/duration.ts';
import { escapeToSingleLine } from '../core/text/escape.ts';
import { pluralize } from '../core/text/format.ts';
import { getDerivedModes, listRegularFiles, prepareOutputPath, writeRestricted } from '../core/util/safe-files.ts';
import type { Report } from '../verify/results/history.ts';
import { listDiagnosisDetails, listResultDetails } from '../verify/results/report.ts';
import { findResultsFiles } from './read.ts';
import { formatProtectionGaps } from './terminal/faults.ts';
import {
  describeLabHistory,
  formatCounts,
  formatPassedLabs,
  getLabResult,
  summarizeLabs,
  type TestedLab,
} from './terminal/format.ts';
import { formatCaveats } from './terminal/verdict.ts';

/** GitHub limits a step summary to 1 MiB. */
const MAX_LINE_LENGTH = 400;
const MAX_CHECKS = 100;

export const ICONS = {
  passed: '✅',
  warning: '⚠️',
  failed: '❌',
  inconclusive: '❔',
  skipped: '⏭️',
} as const;

/** Formats reports as Markdown: one row per lab, then the checks that did not pass. Text from nodes is escaped. */
export function formatMarkdownSummary(reports: readonly Report[]): string {
  const labs = summarizeLabs(reports);
  const counts = sumCounts(reports.map((r) => r.counts));
  const failures = [...reports.flatMap(formatRunDiagnoses), ...reports.flatMap(formatFailures)];
  return [
    `### ${formatPassedLabs(labs.filter(({ verdict }) => verdict !== 'skipped'))}`,
    '',
    formatCounts(counts, `${pluralize(counts.passed, 'check')} passed`),
    '',
    '| result | lab | checks | time | |',
    '| --- | --- | --- | --- | --- |',
    ...labs.map(formatRow),
    '',
    ...failures.slice(0, MAX_CHECKS),
    ...(failures.length > MAX_CHECKS ? [`and ${failures.length - MAX_CHECKS} more`, ''] : []),
    ...labs.flatMap(({ runs }) => formatLabCaveats(runs[0])),
  ].join('\n');
}

function formatRow(lab: TestedLab): string {
  const { name, history, counts, durationMs, error } = lab;
  const [{ skipReason }] = lab.runs;
  const result = getLabResult(lab);
  const cells = [
    `${ICONS[result]} ${result}`,
    escapeMarkdown(name),
    `${counts.passed} / ${counts.passed + counts.failed + counts.inconclusive + counts.blocked}`,
    formatMs(durationMs),
    history && !skipReason ? describeLabHistory(history) : escapeMarkdown(skipReason ?? error),
  ];
  return `| ${cells.join(' | ')} |`;
}

function formatParagraph(lines: readonly string[]): string {
  return `${lines.map((line) => escapeMarkdown(line.slice(0, MAX_LINE_LENGTH))).join('<br>\n')}\n`;
}

function formatLabCaveats(report: Report): readonly string[] {
  const lines = [...formatProtectionGaps(report), ...formatCaveats(report.lab, report.caveats)].slice(1, MAX_CHECKS);
  return lines.length > 0 ? [formatParagraph(lines)] : [];
}

function formatRunDiagnoses({ lab, diagnoses }: Report): readonly string[] {
  return diagnoses.map(
    (d) => `<b>Diagnosis of ${escapeMarkdown(lab)}</b>: ${formatParagraph(listDiagnosisDetails(d))}`,
  );
}

/** Formats each failed or inconclusive check as a collapsible section. */
function formatFailures(report: Report): readonly string[] {
  const run = report.run === undefined ? '' : ` (run ${report.run})`;
  return report.results.flatMap((r) => {
    if (r.verdict !== 'failed' && r.verdict !== 'inconclusive') return [];
    const head = `${ICONS[r.verdict]} <b>${escapeMarkdown(report.lab)}</b>${run}: ${escapeMarkdown(`${r.id} ${r.subject}`)}`;
    const body = formatParagraph([`step: ${r.step}`, ...listResultDetails(r)]);
    return `<details><summary>${head}</summary>\n\n${body}\n</details>\n`;
  });
}

/** Escapes line breaks and every character that is special in Markdown or HTML. */
export function escapeMarkdown(text: string): string {
  return escapeToSingleLine(text).replaceAll(/[!-+\-/:-@[-`{-~]/g, (c) => `&#${c.charCodeAt(0)};`);
}

/** Writes a file that summarizes the reports in a folder, and returns its path. It is private if any of their files is. */
export function writeSummaryFile(folder: string, name: string, content: string): string {
  const path = prepareOutputPath(join(folder, name));
  const sources = findResultsFiles(folder).flatMap((results) => listRegularFiles(dirname(results)));
  writeRestricted(path, content, getDerivedModes(sources, folder).file);
  return path;
}
