import { type CheckResult, countResults } from '../../core/events.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';
import { formatFirstItems, pluralize } from '../../core/text/format.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import type { Report } from '../../verify/results/history.ts';
import { escapeMarkdown, ICONS } from '../summary.ts';
import { type ChangeEntry, type ChangeReport, type ChangeSection, ENTRY_MARKS, SECTION_HEADINGS } from './entries.ts';

/** Per section, unless the user asks for all. Problems come first. */
export const MAX_ENTRIES = 12;

function isProblem({ kind }: Pick<ChangeEntry, 'kind'>): boolean {
  return kind === 'failed' || kind === 'inconclusive';
}

function getUrgency(entry: ChangeEntry): number {
  return Number(isProblem(entry)) + Number(entry.kind !== 'note');
}

/** Applies `--accept`, and reaches the verdict. */
export function buildChangeReport(
  since: string,
  found: readonly ChangeEntry[],
  accepted: readonly string[],
): ChangeReport {
  const unused = accepted.filter((name) => !found.some((entry) => isProblem(entry) && entry.names?.includes(name)));
  const isAccepted = (entry: ChangeEntry) => isProblem(entry) && entry.names?.some((name) => accepted.includes(name));
  const entries = found.map((entry): ChangeEntry => (isAccepted(entry) ? { ...entry, kind: 'accepted' } : entry));
  for (const name of unused)
    entries.push({ section: 'assumed', kind: 'note', text: `--accept ${name} matches nothing` });
  const count = (kind: ChangeEntry['kind']) => entries.filter((entry) => entry.kind === kind).length;
  const differences = entries.filter(
    (e) => ['behaviour', 'outages', 'checks'].includes(e.section) && !['note', 'inconclusive'].includes(e.kind),
  );
  const differenceCount = pluralize(differences.length, 'difference');
  const parts = [differences.length > 0 ? `${differenceCount} in behaviour` : 'no difference in behaviour was seen'];
  for (const kind of ['failed', 'inconclusive', 'accepted'] as const)
    if (count(kind) > 0) parts.push(`${count(kind)} ${kind}`);
  const verdict = (['failed', 'inconclusive'] as const).find(count) ?? 'passed';
  return { since, verdict, summary: parts.join(', '), entries };
}

function listDetails(entry: ChangeEntry): readonly string[] {
  const { details = [], lines = [], names: [name] = [] } = entry;
  return [
    ...details,
    ...(lines[0] ? [`see ${formatFirstItems(lines, 3)}`] : []),
    ...(name && isProblem(entry) ? [`if that is intended, add --accept ${quoteArgument(name)}`] : []),
  ];
}

/** Returns the sections that have entries, ready to be shown. */
export function listSections(
  { entries }: ChangeReport,
  maxEntries = Number.POSITIVE_INFINITY,
): readonly ChangeSection[] {
  return Object.entries(SECTION_HEADINGS).flatMap(([section, heading]) => {
    const own = entries.filter((entry) => entry.section === section);
    const first = own.toSorted((a, b) => getUrgency(b) - getUrgency(a)).slice(0, maxEntries);
    const rest = own.length - first.length;
    const shown = own.filter((entry) => first.includes(entry));
    const rows = shown.map((e) => ({ kind: e.kind, mark: ENTRY_MARKS[e.kind], text: e.text, details: listDetails(e) }));
    if (rest > 0) rows.push({ kind: 'note', mark: '', text: `and ${rest} more: see the report`, details: [] });
    return own[0] ? { section, heading, rows } : [];
  });
}

export function formatSections(sections: readonly ChangeSection[]): readonly string[] {
  const lines = sections.flatMap(({ heading, rows }) => [
    '',
    `${heading}:`,
    ...rows.flatMap(({ mark, text, details }) => [
      `  ${mark.padStart(4)} ${text}`,
      ...details.map((d) => `         ${d}`),
    ]),
  ]);
  return lines.map((line) => escapeToSingleLine(line));
}

/** Formats a change as Markdown. Only its effects and its problems are unfolded. */
export function formatChangeSummary(change: ChangeReport): string {
  const sections = listSections(change, MAX_ENTRIES).map(({ section, heading, rows }) => {
    const isOpen = section === 'behaviour' || rows.some(isProblem);
    // An indented block needs no escaping, and nothing in it can end it.
    const lines = formatSections([{ section, heading, rows }])
      .slice(2)
      .map((line) => `    ${line}`);
    return `<details${isOpen ? ' open' : ''}><summary>${heading}</summary>\n\n${lines.join('\n')}\n\n</details>\n`;
  });
  const title = `### ${ICONS[change.verdict]} Since ${escapeMarkdown(change.since)}: ${change.summary}`;
  return [title, '', ...sections].join('\n');
}

/** Returns a run whose checks are the entries of a change, for JUnit and annotations. */
export function toRunReport({ entries, since, summary }: ChangeReport, run: Report): Report {
  const base = { expected: '', evidence: [], ms: 0 };
  const compared = { ...base, id: 'change.compared', subject: since, actual: summary };
  const results: CheckResult[] = [{ ...compared, step: SECTION_HEADINGS.behaviour, verdict: 'passed' }];
  for (const entry of entries) {
    const { kind: verdict, section, text } = entry;
    if (verdict !== 'passed' && verdict !== 'failed' && verdict !== 'inconclusive') continue;
    const actual = [text, ...listDetails(entry)].join('\n');
    const texts = { subject: text, expected: 'what has worked still works', actual };
    results.push({ ...base, ...texts, id: `change.${section}`, step: SECTION_HEADINGS[section], verdict });
  }
  return { ...run, results, counts: countResults(results), diagnoses: [] };
}
