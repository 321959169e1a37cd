// The result of one test, for a reader who has ten seconds. `--verbose`, the JSON and the report have the rest.

import { resolve } from 'node:path';
import { getImportFolder } from '../../config/discovery.ts';
import type { LintWarning } from '../../config/lint/lint.ts';
import { EXIT_CODES } from '../../core/errors/failure.ts';
import type { CheckResult, Verdict } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { getAnyService } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { Step } from '../../core/model/step.ts';
import type { Caveats } from '../../core/model/user-files.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';
import { formatColumns, pluralize, wrapLine } from '../../core/text/format.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import type { Report } from '../../verify/results/history.ts';
import { getStepHandler } from '../../verify/steps/plan.ts';
import { createTranslator, describeFaults, describeService, describeSoftware } from './cluster.ts';
import { describeNewConnections, describeOpenConnections } from './impact.ts';
import type { Style } from './print.ts';

const MAX_COLUMNS = 100;
const MAX_WHEN_COLUMNS = 42;
const MAX_SERVICES = 6;
/** Of a failed test, which must show its cause first. */
const MAX_FAILED_ROWS = 4;
const MAX_MESSAGES = 3;

const MARKS = { failed: '✗', inconclusive: '?', warning: '!', passed: '✓' } as const;

type Outcome = keyof typeof MARKS;

/** A step that has run. */
interface StepResult {
  readonly step: Step;
  readonly title: string;
  readonly results: readonly CheckResult[];
  readonly outcome: Outcome;
}

/** An error or a warning. Its details are indented below it. */
interface Message {
  readonly label: 'error' | 'warning' | 'inconclusive';
  readonly text: string;
  readonly details: readonly (string | undefined)[];
}

export interface TestResult {
  readonly lab: Lab;
  readonly report: Report;
  readonly lintWarnings: readonly LintWarning[];
  readonly exitCode: number;
}

/** Lists the steps that have a result. Repetitions of a step share one. */
function listStepResults(lab: Lab, report: Report): readonly StepResult[] {
  const { redact } = collectLabSecrets(lab);
  const steps = new Map(lab.scenario.map((step) => [redact(getStepHandler(step).title(lab, step)), step]));
  return [...groupBy(report.results, ({ step }) => step)].flatMap(([title, results]) => {
    const step = steps.get(title);
    const has = (verdict: Verdict) => results.some((result) => result.verdict === verdict);
    const completed = has('warning') ? 'warning' : 'passed';
    const problem = (['failed', 'inconclusive'] as const).find(has);
    const wasCutShort = has('blocked') || has('skipped');
    return step && (problem || !wasCutShort) ? { step, title, results, outcome: problem ?? completed } : [];
  });
}

function describeContract({ results, outcome }: StepResult, service: Service): string {
  const verdict = results.find(({ id }) => id === 'service.responds')?.verdict;
  const activity = isVirtualService(service) ? 'forwards traffic' : 'responds';
  if (verdict === 'failed') return 'requests fail';
  if (verdict !== 'passed') return outcome === 'failed' ? 'is not ready for traffic' : 'could not be tested';
  return outcome === 'failed' ? `${activity}, but has an error` : activity;
}

/** Formats the steps other than faults. Of many, those that have passed are only counted. */
function formatChecks(lab: Lab, steps: readonly StepResult[], maxCount: number): readonly string[] {
  const problems = steps.filter(({ outcome }) => outcome !== 'passed');
  const shown = [...new Set([...problems, ...steps])].slice(0, maxCount);
  const lines = steps
    .filter((one) => shown.includes(one))
    .flatMap((result) => {
      const { step, title, outcome, results } = result;
      const load = results.find(({ series }) => series)?.value;
      if (step.kind !== 'contract') return `  ${MARKS[outcome]} ${title}${load ? `: ${load}` : ''}`;
      const service = getAnyService(lab, step.service);
      return [describeService(lab, service), `  ${MARKS[outcome]} ${describeContract(result, service)}`];
    });
  return [...lines, ...countOmitted(steps, shown, 'step')];
}

function countOmitted(steps: readonly StepResult[], shown: readonly StepResult[], noun: string): readonly string[] {
  const omitted = steps.filter((step) => !shown.includes(step));
  const counts = [...groupBy(omitted, ({ outcome }) => outcome)].map(([outcome, own]) =>
    outcome === 'warning' ? `${own.length} with a warning` : `${own.length} ${outcome}`,
  );
  return omitted.length > 0 ? [`    ${pluralize(omitted.length, `other ${noun}`)}: ${counts.join(', ')}`] : [];
}

function formatFaults(lab: Lab, steps: readonly StepResult[], hasFailed: boolean): readonly string[] {
  const translate = createTranslator(lab);
  const shown = hasFailed ? steps.filter(({ outcome }) => outcome === 'failed').slice(0, MAX_FAILED_ROWS) : steps;
  const rows = shown.flatMap(({ step, results, outcome }) => {
    if (step.kind !== 'fault') return [];
    const when = wrapLine(`  ${MARKS[outcome]} ${translate(describeFaults(lab, step))}`, MAX_WHEN_COLUMNS, 6).split(
      '\n',
    );
    const losses = describeNewConnections(results.filter(({ fault }) => fault)).split('; ');
    const columns = [when, losses, [describeOpenConnections(results)]];
    return Array.from({ length: Math.max(when.length, losses.length) }, (_, i) =>
      columns.map((cells) => cells[i] ?? ''),
    );
  });
  const table =
    rows.length > 0
      ? formatColumns([['    When', 'New connections fail', 'Open connections'], ...rows]).split('\n')
      : [];
  return [...table, ...countOmitted(steps, shown, 'fault')];
}

function listErrors({ diagnoses, results }: Report): readonly Message[] {
  const diagnosed = diagnoses.map(({ summary, path, source, quote, hint, fix, confirmation }): Message => {
    const advice = fix ? [`fix: ${fix}`, `     (tried in the lab: ${confirmation})`] : [hint && `hint: ${hint}`];
    return {
      label: 'error',
      text: summary.replace(/^On /, 'on ').replace(/\.$/, ''),
      details: [path, source, quote, ...advice],
    };
  });
  const failures = uniqueBy(
    results.filter(({ verdict }) => verdict === 'failed'),
    ({ step }) => step,
  );
  const errors = diagnosed.length > 0 ? diagnosed : failures.map((result) => quoteResult('error', result));
  const doubts = results.filter(({ verdict }) => verdict === 'inconclusive');
  const distinct = uniqueBy(doubts, ({ confounder, actual }) => confounder ?? actual);
  return [...errors, ...(errors.length > 0 ? [] : distinct.map((result) => quoteResult('inconclusive', result)))];
}

function quoteResult(label: Message['label'], { subject, actual }: CheckResult): Message {
  return { label, text: `${subject}: ${actual}`, details: [] };
}

/** Quotes the line of the health check that has let a server's fault go unnoticed. */
function findCheckLine({ sourceMap }: Lab, step: Step): string | undefined {
  if (step.kind !== 'fault' || !['hung server', 'closed port'].includes(step.hazard ?? '')) return undefined;
  const item = sourceMap?.items.find(({ kind, server }) => kind === 'check' && server === step.faults[0].node);
  const text = item && sourceMap?.files.find(({ path }) => path === item.file)?.lines[item.line - 1];
  return text && `${item.file}:${item.line}  ${text.trim()}`;
}

function listWarnings(lab: Lab, steps: readonly StepResult[]): readonly Message[] {
  const messages = steps.flatMap(({ step, results }) =>
    results
      .filter(({ verdict }) => verdict === 'warning')
      .map(({ id, subject, actual, gap = actual }): Message => {
        const [text = '', ...advice] = gap.split('; ');
        const source = id === 'files.safe' && subject.includes(':') ? subject : findCheckLine(lab, step);
        return {
          label: 'warning',
          text,
          details: [source, advice.length > 0 ? `hint: ${advice.join('; ')}` : undefined],
        };
      }),
  );
  // Those of several nodes or faults differ only in their numbers.
  return uniqueBy(messages, ({ text }) => text.replaceAll(/\d+/g, ''));
}

function toLintMessage({ id, file, location, message }: LintWarning): Message {
  const isGenerated = resolve(file).startsWith(getImportFolder());
  const place = location && !isGenerated ? `${toDisplayPath(file)}:${location.line}: ` : '';
  return { label: 'warning', text: `${place}${message} (\`lab docs ${id}\`)`, details: [] };
}

function formatMessage({ label, text, details }: Message): readonly string[] {
  return [`${label}: ${text}`, ...details.flatMap((line) => (line ? `  ${line}` : []))];
}

/** A wrong assumption voids a pass, and may explain a failure. */
function formatConditions(
  { assumed = [], replaced = [], untested = [] }: Caveats,
  hasFailed: boolean,
): readonly string[] {
  const format = (label: string, texts: readonly string[], maxCount: number) => {
    const distinct = uniqueBy(texts, (text) => text.replaceAll(/\d+/g, ''));
    const rest = distinct.length > maxCount ? [`${distinct.length - maxCount} more (see --verbose)`] : [];
    return texts.length > 0 ? [`${label}: ${[...distinct.slice(0, maxCount), ...rest].join('; ')}.`] : [];
  };
  if (hasFailed) return format('Assumed', assumed, MAX_MESSAGES);
  return [
    ...format('Assumed', assumed, Infinity),
    ...format('Replaced', replaced, 2),
    ...format('Not tested', untested, 2),
  ];
}

function formatVerdict({ report, exitCode }: TestResult, warningCount: number): string {
  const time = `${Math.max(1, Math.round(report.ms / 1000))} s`;
  const details = '`lab report` opens the details';
  const warnings = warningCount > 0 ? ` with ${pluralize(warningCount, 'warning')}` : '';
  const repeat = report.virtualTime ? `, and \`--seed ${report.virtualTime.seed}\` repeats this run` : '';
  if (exitCode === EXIT_CODES.ok) return `Passed${warnings} in ${time}. ${details}.`;
  if (exitCode === EXIT_CODES.failed) return `Failed in ${time}. ${details}${repeat}.`;
  return `${exitCode === EXIT_CODES.interrupted ? 'Interrupted' : 'Inconclusive'} after ${time}. ${details}.`;
}

/** Formats the result of a test as lines, of which only one with a long path is wider than 100 columns. */
export function formatTestResult(result: TestResult, style: Style, columns = MAX_COLUMNS): readonly string[] {
  const { lab, report, lintWarnings, exitCode } = result;
  const hasFailed = exitCode === EXIT_CODES.failed;
  const all = listStepResults(lab, report);
  const hasEndedEarly = report.interrupted || report.error !== undefined;
  const steps = all.filter((one) => !hasEndedEarly || one !== all.at(-1) || one.outcome === 'failed');
  const faults = steps.filter(({ step }) => step.kind === 'fault');
  const checks = steps.filter((step) => !faults.includes(step));
  const lint = uniqueBy(lintWarnings, ({ id }) => id).map(toLintMessage);
  const warnings = [...listWarnings(lab, steps), ...lint];
  const errors = listErrors(report);
  const isExplained = report.diagnoses.some(({ fix, source }) => fix || source);
  const hasUntestedFaults = faults.length === 0 && lab.scenario.some(({ kind }) => kind === 'fault');
  const sections = [
    [describeSoftware(lab, report)],
    formatChecks(lab, checks, hasFailed ? 2 : MAX_SERVICES),
    formatFaults(lab, faults, hasFailed),
    ...errors.slice(0, MAX_MESSAGES).map(formatMessage),
    errors.length > MAX_MESSAGES ? [`--verbose shows ${errors.length - MAX_MESSAGES} more.`] : [],
    (hasFailed ? lint.slice(0, isExplained ? 0 : 2) : warnings).flatMap(formatMessage),
    [
      ...(hasUntestedFaults ? ['No faults were tested.'] : []),
      ...formatConditions(report.caveats ?? {}, hasFailed),
      formatVerdict(result, warnings.length),
    ],
  ];
  const translate = createTranslator(lab);
  const finish = (line: string) => {
    const isQuotation = /^ {2}\S+:\d+ {2}/.test(line);
    const text = escapeToSingleLine(isQuotation ? line : translate(line));
    return wrapLine(highlight(text, style), Math.min(columns, MAX_COLUMNS), line.search(/\S/) + 4).split('\n');
  };
  return sections
    .filter((lines) => lines.length > 0)
    .flatMap((lines) => ['', ...lines.flatMap(finish)])
    .slice(1);
}

/** The starts of lines that have the colour of an outcome. */
const HIGHLIGHTS = [
  [/^( {2}✗|error:|Failed)/, 'red'],
  [/^( {2}[!?]|warning:|inconclusive:|Inconclusive|Interrupted)/, 'yellow'],
  [/^( {2}✓| {2}fix:|Passed)/, 'green'],
] as const;

function highlight(line: string, style: Style): string {
  return HIGHLIGHTS.reduce((text, [pattern, colour]) => text.replace(pattern, style[colour]), line);
}
