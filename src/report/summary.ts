import { dirname, join } from 'node:path';
import { sumCounts } from '../core/events.ts';
import { formatMs } from '../core/net/duration.ts';
import { escapeToSingleLine } from '../core/text/escape.ts';
import { pluralize } from '../core/text/format.ts';
import { getDerivedModes, listRegularFiles, prepareOutputPath, writeRestricted } from '../core/util/safe-files.ts';
import {
  describeRunHistory,
  findRunHistory,
  getWorstRunVerdict,
  groupReportsByLab,
  type Report,
} from '../verify/results/history.ts';
import { listDiagnosisDetails, listResultDetails } from '../verify/results/report.ts';
import { findResultsFiles } from './read.ts';
import { listOtherCounts, summarizeRunErrors } from './terminal/format.ts';
import { formatCaveats } from './terminal/verdict.ts';

/** GitHub limits a step summary to 1 MiB. */
const MAX_LINE_LENGTH = 400;
const MAX_CHECKS = 100;

const ICONS = { passed: '✅', failed: '❌', error: '💥', inconclusive: '❔', untested: '🚫', skipped: '⏭️' } as const;

/** Formats reports as Markdown: one row per lab, then the checks that did not pass. Text from nodes is escaped. */
export function formatMarkdownSummary(reports: readonly Report[]): string {
  const labs = groupReportsByLab(reports);
  const counts = sumCounts(reports.map((r) => r.counts));
  const passedCount = labs.filter((runs) => getWorstRunVerdict(runs) === 'passed').length;
  const failures = [...reports.flatMap(formatRunDiagnoses), ...reports.flatMap(formatFailures)];
  return [
    `### ${passedCount} of ${pluralize(labs.filter((runs) => getWorstRunVerdict(runs) !== 'skipped').length, 'lab')} passed`,
    '',
    [`${pluralize(counts.passed, 'check')} passed`, `${counts.failed} failed`, ...listOtherCounts(counts)].join(', '),
    '',
    '| | lab | checks | time | |',
    '| --- | --- | --- | --- | --- |',
    ...labs.map(formatRow),
    '',
    ...failures.slice(0, MAX_CHECKS),
    ...(failures.length > MAX_CHECKS ? [`and ${failures.length - MAX_CHECKS} more`, ''] : []),
    ...labs.flatMap(([report]) => (report ? formatLabCaveats(report) : [])),
  ].join('\n');
}

function formatRow(runs: readonly Report[]): string {
  const history = findRunHistory(runs);
  const { passed, failed, inconclusive, blocked } = sumCounts(runs.map((r) => r.counts));
  const skipReason = runs[0]?.skipReason;
  const cells = [
    history?.flaky ? '⚠️ flaky' : ICONS[getWorstRunVerdict(runs)],
    escapeMarkdown(runs[0]?.lab ?? ''),
    `${passed} / ${passed + failed + inconclusive + blocked}`,
    formatMs(runs.reduce((sum, r) => sum + r.ms, 0)),
    history && !skipReason ? describeRunHistory(history) : escapeMarkdown(skipReason ?? summarizeRunErrors(runs)),
  ];
  return `| ${cells.join(' | ')} |`;
}

function formatLabCaveats({ lab, caveats }: Report): readonly string[] {
  const lines = formatCaveats(lab, caveats).slice(1, MAX_CHECKS);
  return lines.length > 0
    ? [`${lines.map((line) => escapeMarkdown(line.slice(0, MAX_LINE_LENGTH))).join('<br>\n')}\n`]
    : [];
}

function formatRunDiagnoses({ lab, diagnoses }: Report): readonly string[] {
  return diagnoses.map((diagnosis) => {
    const lines = listDiagnosisDetails(diagnosis).map((line) => escapeMarkdown(line.slice(0, MAX_LINE_LENGTH)));
    return `<b>Diagnosis of ${escapeMarkdown(lab)}</b>: ${lines.join('<br>\n')}\n`;
  });
}

/** Formats each failed or inconclusive check as a collapsible section. */
function formatFailures(report: Report): readonly string[] {
  const run = report.run === undefined ? '' : ` (run ${report.run})`;
  return report.results
    .filter((r) => r.verdict === 'failed' || r.verdict === 'inconclusive')
    .map((r) => {
      const head = `${ICONS[r.verdict === 'failed' ? 'failed' : 'inconclusive']} <b>${escapeMarkdown(report.lab)}</b>${run}: ${escapeMarkdown(`${r.id} ${r.subject}`)}`;
      const lines = [`step: ${r.step}`, ...listResultDetails(r)].map((l) => l.slice(0, MAX_LINE_LENGTH));
      return `<details><summary>${head}</summary>\n\n${lines.map(escapeMarkdown).join('<br>\n')}\n\n</details>\n`;
    });
}

/** Escapes line breaks and every character that is special in Markdown or HTML. */
function escapeMarkdown(text: string): string {
  return escapeToSingleLine(text).replaceAll(/[!-+\-/:-@[-`{-~]/g, (c) => `&#${c.charCodeAt(0)};`);
}

/** Writes a file that summarizes the reports in a folder, and returns its path. It is private if any of their files is. */
export function writeSummaryFile(folder: string, name: string, content: string): string {
  const path = prepareOutputPath(join(folder, name));
  const sources = findResultsFiles(folder).flatMap((results) => listRegularFiles(dirname(results)));
  writeRestricted(path, content, getDerivedModes(sources, folder).file);
  return path;
}
