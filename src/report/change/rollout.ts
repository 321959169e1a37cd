// Sums up each step of a rollout in one entry.

import { CHECKS } from '../../core/model/checks.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pluralize } from '../../core/text/format.ts';
import { listGroups, sum, uniqueBy } from '../../core/util/lists.ts';
import type { ChangedLine } from '../../verify/change/lines.ts';
import type { KeyedResult, VersionRun } from '../../verify/change/runs.ts';
import { createFailoverStep, getStepKey } from '../../verify/change/scenarios.ts';
import { createTranslator } from '../../verify/steps/step-names.ts';
import { formatLocations } from './behaviour.ts';
import { getOutageMs } from './checks.ts';
import type { ChangeEntry } from './entries.ts';

/** Many services usually fail for the same reason. */
const MAX_RESULTS_PER_CHECK = 3;

type StepResults = readonly [KeyedResult, ...KeyedResult[]];

/** Lists the steps of a rollout, each with its cost. `old` is the run of the old version. */
export function listRolloutStages(
  { lab, results, report }: VersionRun,
  old: VersionRun,
  lines: readonly ChangedLine[] = [],
): readonly ChangeEntry[] {
  const relevant = results.filter((result) => !isOldFailure(result, old));
  const steps = listGroups(relevant, ({ stepKey }) => stepKey);
  const lastIndex = steps.findIndex((own) => own.some(isUnrecovered));
  const meaningful = lastIndex < 0 ? steps : steps.slice(0, lastIndex + 1);
  const remedies = steps.slice(meaningful.length, meaningful.length + 1).flatMap(selectRemedy);
  const translate = createTranslator(lab);
  const entries = [...meaningful.map(describeStep), ...remedies.map(describeRemedy)]
    .map((entry) => withCitedLines(entry, lines))
    .map((entry) => translateEntry(entry, translate));
  const inconclusive = { section: 'rollout', kind: 'inconclusive' } as const;
  if (meaningful.length + remedies.length < steps.length)
    entries.push({ ...inconclusive, text: 'the later stages began with a service down' });
  if (report.error) entries.push({ ...inconclusive, text: 'it ended early', details: report.error.split('\n') });
  return entries;
}

function translateEntry(entry: ChangeEntry, translate: (text: string) => string): ChangeEntry {
  const { text, title, details } = entry;
  return {
    ...entry,
    text: translate(text),
    ...(title && { title: translate(title) }),
    ...(details && { details: details.map(translate) }),
  };
}

/** The comparison with a fresh start shows what brings back a service that the last update has taken down. */
function selectRemedy(results: StepResults): readonly KeyedResult[] {
  return results.filter(
    (one) => getStage(one) === 'compare' && one.id === 'rollout.applied' && one.verdict === 'failed',
  );
}

function describeRemedy(remedy: KeyedResult): ChangeEntry {
  const details = ['the new version works after a fresh start', remedy.actual];
  // Whoever accepts the loss has also accepted that it takes a restart to end it.
  return { ...describeStep([remedy]), details, names: ['rollout'] };
}

/** Adds the changed lines that an entry quotes, and those that make the same edit elsewhere. */
function withCitedLines(entry: ChangeEntry, lines: readonly ChangedLine[]): ChangeEntry {
  const isCited = ({ file, line }: ChangedLine) => entry.details?.some((text) => text.includes(`${file}:${line}: `));
  const statements = lines.filter(isCited).flatMap(({ after }) => after ?? []);
  const alike = lines.filter(({ before, after }) => statements.includes(after ?? before ?? ''));
  return alike.length > 0 ? { ...entry, lines: formatLocations(alike) } : entry;
}

function getStage({ definition }: KeyedResult) {
  return definition.kind === 'change' ? definition.stage : undefined;
}

/** Returns whether the old version alone also breaks an invariant in that state. The report lists that once. */
function isOldFailure(result: KeyedResult, { lab, results }: VersionRun): boolean {
  if (result.verdict !== 'failed') return false;
  const oldFailures = results.filter(({ id, verdict }) => id === result.id && verdict === 'failed');
  const unstable = oldFailures.flatMap(({ definition, about }) =>
    definition.kind === 'fault' ? [] : (about?.unstable ?? []),
  );
  if (result.about?.unstable?.every((subject) => unstable.includes(subject))) return true;
  const failover = createFailoverStep(lab);
  if (!failover || getStage(result) !== 'failover' || !['cluster.stable', 'service.available'].includes(result.id))
    return false;
  return oldFailures.some(
    ({ stepKey, isHealed }) => stepKey === getStepKey(lab, failover) && isHealed === result.isHealed,
  );
}

/** A service that does not survive a failover comes back with its master. */
function isUnrecovered(result: KeyedResult): boolean {
  return getOutageMs(result) === Infinity && (getStage(result) !== 'failover' || result.isHealed);
}

function describeStep(results: StepResults): ChangeEntry {
  const [{ step: text, definition }] = results;
  const problems = results.filter(({ verdict }) => verdict !== 'passed' && verdict !== 'measured');
  if (problems.length === 0) return describePassedStep(results);
  if (problems.every(({ verdict }) => verdict === 'warning'))
    return { section: 'rollout', kind: 'warning', text, details: describeProblems(problems) };

  const failures = problems.filter(({ verdict }) => verdict === 'failed');
  const needsRestart = failures.some(({ id }) => id === 'rollout.applied');
  const isLasting = failures.some((failure) => failure.id === 'rollout.master' || isUnrecovered(failure));
  const name = needsRestart && !isLasting ? 'restart' : 'rollout';
  const isRollback = 'version' in definition && definition.version === 'old';
  return {
    section: 'rollout',
    kind: failures.length > 0 ? 'failed' : 'inconclusive',
    text,
    details: describeProblems(problems),
    names: isRollback ? ['rollback', name] : [name],
  };
}

/** The rollout's own checks come first, because they name causes. */
function describeProblems(problems: readonly KeyedResult[]): readonly string[] {
  const isCause = ({ id }: KeyedResult) => Number(CHECKS[id].kind === 'rollout');
  const distinct = uniqueBy(problems, ({ actual }) => actual).toSorted((a, b) => isCause(b) - isCause(a));
  return listGroups(distinct, ({ id }) => id)
    .flatMap((same) => same.slice(0, MAX_RESULTS_PER_CHECK))
    .map((result) => (getOutageMs(result) === undefined ? result.actual : `${result.subject}: ${result.actual}`));
}

/** Lists what a reload does beyond applying the change, without failing a check. */
function listRemarks(results: StepResults): readonly string[] {
  return results.flatMap(({ id, verdict, actual }) =>
    ['rollout.applied', 'rollout.degraded'].includes(id) && verdict === 'measured' ? actual : [],
  );
}

function describePassedStep(results: StepResults): ChangeEntry {
  const [first] = results;
  const hasTraffic = getStage(first) !== 'compare' && getStage(first) !== 'degraded';
  const text = hasTraffic ? `${first.step} (${describeCost(results)})` : first.step;
  const details = listRemarks(results);
  if (details.length > 0) return { section: 'rollout', kind: 'changed', text, title: first.step, details };
  // What a failover costs is not due to the change.
  const hasCost = results.some(({ metrics }) => metrics?.['lost'] || metrics?.['flowsBroken']);
  const isDetail = !hasCost || getStage(first) === 'failover';
  return { section: 'rollout', kind: 'passed', text, title: first.step, isDetail };
}

function describeCost(results: StepResults): string {
  // A rollback is the recovery from the update, so only a failover has a recovery to leave out.
  const isFailback = (result: KeyedResult) => result.isHealed && getStage(result) === 'failover';
  const outages = results.filter((result) => !isFailback(result) && getOutageMs(result) !== undefined);
  if (outages.length === 0)
    return results.find(({ id }) => id === 'rollout.traffic')?.actual ?? 'no service survives it';
  const total = (metric: string) => sum(outages.map(({ metrics }) => metrics?.[metric] ?? 0));
  const outageMs = Math.max(...outages.map((result) => getOutageMs(result) ?? 0));
  const parts = [
    total('lost') > 0 && `outage ${formatMs(outageMs)}`,
    `${total('lost')} of ${pluralize(total('attempts'), 'request')} lost`,
    total('flowsBroken') > 0 && `${pluralize(total('flowsBroken'), 'open connection')} ended`,
  ];
  return parts.filter(Boolean).join(', ');
}
