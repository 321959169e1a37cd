// The errors, warnings and caveats of a test's result.

import { basename, resolve } from 'node:path';
import { getImportFolder } from '../../config/discovery.ts';
import type { LintWarning } from '../../config/lint/lint.ts';
import type { Failure } from '../../core/errors/failure.ts';
import type { CheckResult, Diagnosis } from '../../core/events.ts';
import { CHECKS } from '../../core/model/checks.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import { isInherentHarm, WARNINGS, type WarningId } from '../../core/model/warnings.ts';
import { formatList } from '../../core/text/format.ts';
import { listGroups, uniqueBy } from '../../core/util/lists.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import type { Report } from '../../verify/results/history.ts';
import { formatResultMessage } from '../../verify/results/table.ts';
import type { StepResult } from './steps.ts';

/** Of a long output, only so many lines of its start and of its end are shown. */
const OUTPUT_EDGE_LINES = 4;
/** Of a message with more clauses than this, only the first ones and the last are shown. */
const MAX_CLAUSES = 10;
const FIRST_CLAUSES = 3;

/** An error or a warning. The other fields are those of a diagnosis, and are indented below its text. */
export interface Message
  extends Partial<Pick<Diagnosis, 'path' | 'source' | 'quote' | 'hint' | 'fix' | 'confirmation'>> {
  readonly label: 'error' | 'warning' | 'inconclusive';
  readonly text: string;
  /** What a program has printed. */
  readonly output?: readonly string[];
}

/** @param translate Replaces lvslab's names by the user's. It is not applied to the line of a file. */
export function formatMessage(message: Message, translate: (text: string) => string): readonly string[] {
  const details = listMessageDetails(message, translate);
  return formatResultMessage({ label: message.label, text: translate(message.text), details });
}

/** Returns the lines below the text of a message. */
export function listMessageDetails(message: Message, translate: (text: string) => string): readonly string[] {
  const { path, source, quote, hint, fix, confirmation, output = [] } = message;
  const details = [
    path && translate(path),
    source,
    quote && translate(quote),
    ...output,
    fix ? `fix: ${translate(fix)}` : hint && `hint: ${translate(hint)}`,
    fix && confirmation && `     (tried in the lab: ${translate(confirmation)})`,
  ];
  return details.flatMap((line) => line || []);
}

/** Merges the items whose texts differ only in their numbers, such as those of lb1 and lb2, and says how many there are. */
function mergeAlike<T>(items: readonly T[], getText: (item: T) => string, getKind = getText) {
  return listGroups(uniqueBy(items, getText), (item) => getKind(item).replaceAll(/\d+/g, '')).map(
    ([item, ...others]) => {
      const count = others.length > 0 ? ` (and ${others.length} more like it)` : '';
      return { item, text: getText(item) + count };
    },
  );
}

/** Returns the distinct caveats of one kind. */
export function mergeCaveats(texts: readonly string[] = []): readonly string[] {
  return mergeAlike(texts, (text) => text).map(({ text }) => text);
}

/** Turns a sentence into the text after a label. A name such as HAProxy keeps its capital. */
function toClause(sentence: string): string {
  return sentence.replace(/^[A-Z][a-z]* /, (word) => word.toLowerCase()).replace(/\.$/, '');
}

/** Returns the error for files with which the lab does not start. `diagnosis` names their line. */
export function describeRejection({ message, hint }: Failure, diagnosis: Diagnosis | undefined): Message {
  const [headline = '', ...rest] = message.split('\n');
  const lines = rest.map((line) => line.trim()).filter(Boolean);
  const omittedCount = lines.length - 2 * OUTPUT_EDGE_LINES;
  const ellipsis = `… (${omittedCount} more lines with --verbose)`;
  const output = omittedCount > 1 ? lines.toSpliced(OUTPUT_EDGE_LINES, omittedCount, ellipsis) : lines;
  const source = diagnosis && (diagnosis.source ?? toClause(diagnosis.summary));
  return { label: 'error', text: headline.replace(/:$/, ''), source, output, hint };
}

export function toErrorMessage(diagnosis: Diagnosis): Message {
  return { ...diagnosis, label: 'error', text: toClause(diagnosis.summary) };
}

/** Removes the name of the one node that a diagnosis is about, since machines often have copies of one file. */
function omitOwnNode(text: string, { nodes }: Diagnosis): string {
  return nodes.length === 1 ? text.replaceAll(/[\w-]+/g, (word) => (word === nodes[0] ? '' : word)) : text;
}

/** Returns an error for each cause. An interrupted run may have no diagnosis, and then has one for each failed step. */
export function listErrors({ diagnoses, results }: Report): readonly Message[] {
  // One setting may make several servers fail in the same way.
  const alike = listGroups(diagnoses, (diagnosis) => {
    const { cause, summary, source, hint, fix } = diagnosis;
    const texts = [summary.replaceAll(/\brs\d+\b/g, ''), source, hint, fix];
    return JSON.stringify([cause, ...texts.map((text = '') => omitOwnNode(text, diagnosis))]);
  });
  if (alike.length > 0)
    return alike.map(([diagnosis, ...others]) => {
      const message = toErrorMessage(diagnosis);
      if (others.length === 0) return message;
      const nodes = new Set(others.flatMap((other) => other.nodes).filter((node) => !diagnosis.nodes.includes(node)));
      const namesOthers = nodes.size === others.length && ![...nodes].some((node) => /^rs\d+$/.test(node));
      const rest = namesOthers ? `likewise on ${formatList([...nodes])}` : `and ${others.length} more like it`;
      return { ...message, text: `${message.text} (${rest})` };
    });
  const failures = results.filter(({ verdict }) => verdict === 'failed');
  const firstFailures = uniqueBy(failures, ({ step }) => step);
  // Every service reports a problem of its directors.
  return listGroups(firstFailures, ({ actual }) => actual).map(([{ subject, actual }, ...others]) => {
    const rest = others.length > 0 ? ` (and ${others.length} more like it)` : '';
    return { label: 'error', text: `${subject}: ${actual}${rest}` };
  });
}

/** Gives an error without advice the words of the lint warning on its line, such as the keyword that was meant. */
export function withLintHint(error: Message, lintWarnings: readonly LintWarning[]): Message {
  const warning = lintWarnings.find(({ file, location }) =>
    error.source?.startsWith(`${toDisplayPath(file)}:${location?.line} `),
  );
  return warning && error.hint === undefined ? { ...error, hint: warning.message } : error;
}

/** Returns a message for each reason why checks have no verdict. Those that repeat another for a further address come last. */
export function listDoubts({ results }: Report): readonly Message[] {
  const doubts = results.filter(({ verdict }) => verdict === 'inconclusive');
  const getReason = ({ confounder, stalled, actual }: CheckResult) => confounder ?? stalled ?? actual;
  const distinct = uniqueBy(doubts, getReason);
  const examples = new Set(uniqueBy(distinct, ({ subject, actual }) => actual.replaceAll(subject, '')));
  const repeats = distinct.filter((doubt) => !examples.has(doubt));
  return [...examples, ...repeats].map(({ subject, actual }) => ({
    label: 'inconclusive',
    // The reason for a line that is not tested begins with its location.
    text: /^line \S+:\d+$/.test(subject) ? actual : `${subject}: ${omitLaterClauses(actual)}`,
  }));
}

/** Shortens a long list, such as a program's warning for each line of a file. The last clause has the reason or the advice. */
function omitLaterClauses(text: string): string {
  const clauses = text.split('; ');
  if (clauses.length <= MAX_CLAUSES) return text;
  const omittedCount = clauses.length - FIRST_CLAUSES - 1;
  return clauses.toSpliced(FIRST_CLAUSES, omittedCount, `and ${omittedCount} more in the report`).join('; ');
}

/** Returns whether a caveat only repeats the reason for an inconclusive check. Its location has another form there. */
export function repeatsDoubt(caveat: string, doubts: readonly Message[]): boolean {
  const reason = caveat.replace(/^\S+:\d+ /, '');
  return doubts.some(({ text }) => text.includes(reason));
}

/** Quotes the health check that has let the fault of a server go unnoticed, if that is the gap. */
function findHealthCheckLine(
  { sourceMap }: Lab,
  step: Step | undefined,
  id: WarningId | undefined,
): string | undefined {
  if (step?.kind !== 'fault' || !step.targetsServers || step.simultaneousFaults || step.isAccepted) return undefined;
  const [service] =
    Object.entries(step.gaps ?? {}).find(([, gap]) => gap.id === id && !WARNINGS[id].removesServer) ?? [];
  if (service === undefined || step.hazard === 'all servers down') return undefined;
  const item = sourceMap?.items.find(
    ({ kind, server, services }) => kind === 'check' && server === step.faults[0].node && services.includes(service),
  );
  const text = item && sourceMap?.files.find(({ path }) => path === item.file)?.lines[item.line - 1];
  return text && `${item.file}:${item.line}  ${text.trim()}`;
}

/** Stands for the time until someone repairs a fault. */
const LASTING_OUTAGE_MS = 3_600_000;

const THE_SERVICE = /^the service(?= )/;

/** Returns the service that a warning about "the service" means, unless it is true of all. */
function findAffectedService(lab: Lab, { results }: Report, subject: string, gap: string): string | undefined {
  const names = listServices(lab).map(({ name }) => name);
  if (!THE_SERVICE.test(gap) || !names.includes(subject)) return undefined;
  const isAffected = (name: string) => results.some((result) => result.subject === name && result.gap === gap);
  return names.every(isAffected) ? undefined : subject;
}

/** Returns for how long a result shows that requests fail, weighted by their share. An outage that lasts outranks any other. */
function measureHarmMs({ id, fault, metrics = {} }: CheckResult): number {
  const { lost = 0, lostShare = 1, outageMs, worstCaseMs = 0 } = metrics;
  // Every machine reboots sooner or later.
  if (id === 'reboot.persists') return Number.MAX_SAFE_INTEGER;
  const isLasting = fault !== undefined && lost > 0 && outageMs === undefined;
  const durationMs = isLasting ? LASTING_OUTAGE_MS : (outageMs ?? 0);
  return Math.max(worstCaseMs, lostShare * durationMs);
}

function getReturnMs({ metrics }: CheckResult): number {
  return metrics?.['convergenceMs'] ?? 0;
}

/** Returns a warning for each gap that a setting can close, the most harmful first. Of those that are alike, it quotes the worst. */
export function listWarnings(
  lab: Lab,
  report: Report,
  stepResults: readonly StepResult[],
  lintWarnings: readonly LintWarning[],
): readonly Message[] {
  const warnings = report.results
    // With `--strict`, a warning has become a failure, and still needs its hint.
    .filter(({ verdict, gap }) => verdict === 'warning' || (lab.isStrict && verdict === 'failed' && gap !== undefined))
    .filter(({ warning, metrics }) => !(warning && isInherentHarm(warning, metrics)))
    .toSorted((a, b) => measureHarmMs(b) - measureHarmMs(a) || getReturnMs(b) - getReturnMs(a))
    .map(({ id, step, subject, actual, warning, gap = actual, hint }): Message & { readonly kind?: string } => {
      if (id === 'files.safe') return { label: 'warning', text: `${subject}: ${gap}`, hint };
      if (id === 'reboot.persists') return { label: 'warning', text: `after a reboot, ${gap}` };
      const definition = stepResults.find(({ title }) => title === step)?.steps[0];
      const source = findHealthCheckLine(lab, definition, warning);
      const service = findAffectedService(lab, report, subject, gap);
      if (service) return { label: 'warning', text: gap.replace(THE_SERVICE, service), source, hint, kind: gap };
      const isListedOnce = warning !== undefined && WARNINGS[warning].isListedOnce;
      return { label: 'warning', text: gap, source, hint, ...(isListedOnce && { kind: warning }) };
    });
  const merged = mergeAlike(
    warnings,
    ({ text }) => text,
    ({ kind, text }) => kind ?? text,
  ).map(({ item: { kind: _, ...item }, text }) => ({ ...item, text }));
  return [...merged, ...describeHarmlessComplaint(report, lintWarnings)];
}

/** Returns one warning for what a program has said about its files, if that changes nothing, and no lint rule says it too. */
function describeHarmlessComplaint({ results }: Report, lintWarnings: readonly LintWarning[]): readonly Message[] {
  const { about } = results.find(({ id, verdict }) => CHECKS[id].kind === 'files' && verdict === 'measured') ?? {};
  const isLinted = (message: string) =>
    lintWarnings.some(({ file, location }) => message.includes(`${basename(file)}: Line ${location?.line})`));
  const { messages = [], explanation } = about ?? {};
  const first = messages.find((message) => !isLinted(message));
  if (first === undefined) return [];
  return [
    {
      label: 'warning',
      text: `loading the configuration gave the harmless warning "${first}"`,
      hint: first === messages[0] ? explanation : undefined,
    },
  ];
}

/** Returns a warning for each lint rule. The lab file of an import is not the user's, so its lines are left out. */
export function listLintMessages(warnings: readonly LintWarning[]): readonly Message[] {
  return listGroups(warnings, ({ id }) => id).map(([{ id, file, location, message, source = '' }, ...others]) => {
    const isGenerated = resolve(file).startsWith(getImportFolder());
    const count = others.length > 0 ? ` (and ${others.length} more like it)` : '';
    const line = location && !isGenerated ? `${toDisplayPath(file)}:${location.line}  ${source.trim()}` : undefined;
    return { label: 'warning', text: message + count, source: line, hint: `see \`lab docs ${id}\`` };
  });
}
