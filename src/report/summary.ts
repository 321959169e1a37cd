import { counted } from '../counted.ts';
import { sumCounts } from '../events.ts';
import { formatMs } from '../net/duration.ts';
import { visibleLine } from '../visible.ts';
import { byLab, historyIn, historyWords, worstOf } from './history.ts';
import type { Report } from './report-types.ts';

/** GitHub limits a step summary to 1 MiB. */
const MOST_TEXT = 400;
const MOST_CHECKS = 100;

const MARKS = { passed: '✅', failed: '❌', error: '💥', inconclusive: '❔' } as const;

/** Formats reports as Markdown: one row per lab, then the checks that did not pass. Text from nodes is escaped. */
export function summaryMarkdown(reports: readonly Report[]): string {
  const labs = byLab(reports);
  const counts = sumCounts(reports.map((r) => r.counts));
  const good = labs.filter((runs) => worstOf(runs) === 'passed').length;
  const rest = [
    ...(counts.inconclusive > 0 ? [`${counts.inconclusive} inconclusive`] : []),
    ...(counts.skipped > 0 ? [`${counts.skipped} skipped`] : []),
  ];
  const wrong = reports.flatMap((report) => wrongIn(report));
  return [
    `### ${good} of ${counted(labs.length, 'lab')} passed`,
    '',
    [`${counted(counts.passed, 'check')} passed`, `${counts.failed} failed`, ...rest].join(', '),
    '',
    '| | lab | checks | time | |',
    '| --- | --- | --- | --- | --- |',
    ...labs.map(row),
    '',
    ...wrong.slice(0, MOST_CHECKS),
    ...(wrong.length > MOST_CHECKS ? [`and ${wrong.length - MOST_CHECKS} more`, ''] : []),
  ].join('\n');
}

function row(runs: readonly Report[]): string {
  const history = historyIn(runs);
  const { passed, failed, inconclusive } = sumCounts(runs.map((r) => r.counts));
  const cells = [
    history?.flaky ? '⚠️ flaky' : MARKS[worstOf(runs)],
    plain(runs[0]?.lab ?? ''),
    `${passed} / ${passed + failed + inconclusive}`,
    formatMs(runs.reduce((sum, r) => sum + r.ms, 0)),
    history ? historyWords(history) : plain(runs.find((r) => r.error !== undefined)?.error?.split('\n')[0] ?? ''),
  ];
  return `| ${cells.join(' | ')} |`;
}

/** Formats each failed or inconclusive check as a collapsible section. */
function wrongIn(report: Report): readonly string[] {
  const run = report.run === undefined ? '' : ` (run ${report.run})`;
  return report.results
    .filter((r) => r.verdict === 'failed' || r.verdict === 'inconclusive')
    .map((r) => {
      const head = `${MARKS[r.verdict === 'failed' ? 'failed' : 'inconclusive']} <b>${plain(report.lab)}</b>${run}: ${plain(`${r.id} ${r.subject}`)}`;
      const lines = [`step: ${r.step}`, `promised: ${r.expected}`, `seen: ${r.actual}`].map((l) =>
        l.slice(0, MOST_TEXT),
      );
      return `<details><summary>${head}</summary>\n\n${lines.map(plain).join('<br>\n')}\n\n</details>\n`;
    });
}

/** Escapes line breaks and every character that is special in Markdown or HTML. */
function plain(text: string): string {
  return visibleLine(text).replaceAll(/[!-+\-/:-@[-`{-~]/g, (c) => `&#${c.charCodeAt(0)};`);
}
