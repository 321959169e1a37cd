// Compares the checks of two versions: what fails only now, what has failed before, and the outage of each fault.

import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { listRolloutOrder } from '../../cluster/versions.ts';
import { getRequestLabel, type Versions } from '../../core/model/change.ts';
import { CHECKS, type CheckId } from '../../core/model/checks.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDomains } from '../../core/model/lookup.ts';
import { ALIKE_SERVICES } from '../../core/model/service-classes.ts';
import { listStepFaults } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { formatList, pluralize } from '../../core/text/format.ts';
import { listGroups, uniqueBy } from '../../core/util/lists.ts';
import { type ChangedLine, findLinesBehind, scoreLine } from '../../verify/change/lines.ts';
import type { KeyedResult, VersionRun } from '../../verify/change/runs.ts';
import { getStepKey } from '../../verify/change/scenarios.ts';
import { createStepNamer, createTranslator } from '../../verify/steps/step-names.ts';
import { pairResults } from '../compare.ts';
import { formatLocations } from './behaviour.ts';
import type { ChangeEntry } from './entries.ts';

/** The ID of the check that measures an outage depends on what the version is expected to do. */
function isOutageCheck(id: CheckId): boolean {
  return CHECKS[id].kind === 'outage' || id === 'fault.unreachable';
}

/** These checks read files, logs and tables, so they say the same in every run. */
function isStaticCheck(id: CheckId): boolean {
  return ['files', 'table'].includes(CHECKS[id].kind);
}

function getKind({ id, isHealed }: KeyedResult): string {
  return `${isOutageCheck(id) ? 'outage' : id} ${isHealed}`;
}

function pairChecks(runs: Versions<VersionRun>) {
  // The subject of a combined result depends on which services have failed.
  const getSubject = ({ subject, unpassedServices }: KeyedResult) => (unpassedServices ? ALIKE_SERVICES : subject);
  return pairResults(runs.old.results, runs.new.results, (r) => `${r.stepKey} ${getKind(r)} ${getSubject(r)}`);
}

/** Returns Infinity for a service that stays down, and undefined for another check. */
export function getOutageMs(result: KeyedResult | undefined): number | undefined {
  if (!result || !isOutageCheck(result.id) || result.verdict === 'blocked') return undefined;
  const { outageMs, lost } = result.metrics ?? {};
  return result.id === 'fault.unreachable' || (outageMs === undefined && lost) ? Number.POSITIVE_INFINITY : outageMs;
}

/** The moment of a fault within the cycle of a timer changes an outage by less than this. */
function isClearlyLonger(ms = 0, otherMs = 0): boolean {
  return ms > 1.5 * otherMs + 1000;
}

/** Returns whether a check that fails in both versions has found something new: a longer outage, another fact or another culprit. */
function isWorse(
  before: KeyedResult,
  after: KeyedResult,
  directors: readonly string[],
  servers: readonly string[] = [],
): boolean {
  if (isOutageCheck(after.id)) return isClearlyLonger(getOutageMs(after), getOutageMs(before));
  if (after.unpassedServices?.some((label) => !before.unpassedServices?.includes(label))) return true;
  if (after.facts?.some((fact) => !before.facts?.includes(fact))) return true;
  const isNewServer = (node: string) => servers.includes(node) && before.about?.nodes?.includes(node) === false;
  if (after.about?.nodes?.some(isNewServer)) return true;
  // The facts of a static check have its nodes.
  if (isStaticCheck(after.id)) return false;
  return after.nodes.some((node) => directors.includes(node) && !before.nodes.includes(node));
}

/** Describes a result's moment in the words of the lab, which `findLinesBehind` looks for in the changed lines. */
function describeMoment({ definition, isHealed, step }: KeyedResult): string {
  if (definition.kind !== 'fault') return step;
  if (definition.simultaneousFaults)
    return `${listStepFaults(definition).length} servers ${isHealed ? 'return' : 'fail at once'}`;
  return formatList(definition.faults.map((f) => faultDefinitions[f.kind].describe(f)[isHealed ? 1 : 0]));
}

/** Names the row of a result as the table of a test does, such as `lb1 loses power, on return`. */
function nameRow(lab: Lab, { definition, isHealed }: KeyedResult): string {
  const name = createStepNamer(lab)(definition);
  return isHealed ? `${name}, on return` : name;
}

/** Names the row of a check, and its subject unless the row already says it. */
function nameCheck(lab: Lab, result: KeyedResult): string {
  // The files are checked in the first step, whatever that is about.
  const row = CHECKS[result.id].kind === 'files' ? 'the files' : nameRow(lab, result);
  const subject = createTranslator(lab)(result.subject);
  const isImplied =
    [lab.lab, lab.name, getFaultName(result)].includes(result.subject) || row.split(' ').includes(subject);
  return isImplied ? row : `${row} (${subject})`;
}

/** Says what else has failed in a step. One cause usually fails several checks, so only the first is shown. */
function describeOtherFailures(lab: Lab, others: readonly KeyedResult[]): readonly string[] {
  const [first, ...rest] = others;
  if (!first) return [];
  const count = rest.length > 0 ? ` (and ${pluralize(rest.length, 'more check')})` : '';
  return [`also:     ${createTranslator(lab)(first.actual)}${count}`];
}

function getFaultName({ definition }: KeyedResult): string | undefined {
  return definition.kind === 'fault' ? definition.faults.at(-1)?.text : undefined;
}

/** Lists the names by which `--accept` takes a fault: its row in the table, and its form in a lab file. */
function listAcceptedNames(lab: Lab, result: KeyedResult): readonly string[] | undefined {
  const fault = getFaultName(result);
  return fault === undefined ? undefined : [createStepNamer(lab)(result.definition), fault];
}

/** Classifies each check that does not pass in the new version. */
function classifyChecks(runs: Versions<VersionRun>, lines: readonly ChangedLine[]) {
  const directors = listRolloutOrder(runs.new.lab);
  // Another master makes the same weakness name another director.
  const hasSameRoles =
    directors.join() === listRolloutOrder(runs.old.lab).join() && runs.new.lab.vrrp.every((v) => v.preempt);
  const nodes = runs.new.lab.nodes.flatMap(({ name }) => (directors.includes(name) && hasSameRoles ? name : []));
  const servers = runs.new.lab.nodes.flatMap(({ name, kind }) => (kind === 'realserver' ? name : []));
  const oldFailures = runs.old.results.filter(({ verdict }) => verdict === 'failed');
  const getTarget = (r: KeyedResult) =>
    directors.some((d) => getFaultName(r)?.includes(`:${d}`)) ? r.stepKey : 'server';
  // A new service or server shares the weaknesses of the old ones.
  const isInherited = (after: KeyedResult) =>
    oldFailures.some(
      (old) =>
        getKind(old) === getKind(after) &&
        (after.definition.kind === 'fault'
          ? old.definition.kind === 'fault' && getTarget(old) === getTarget(after)
          : isStaticCheck(after.id) && !isWorse(old, after, nodes)),
    );
  const classify = (before: KeyedResult | undefined, after: KeyedResult) => {
    if (after.verdict === 'inconclusive') {
      // A part that cannot be tested is no obstacle to a change of another part.
      const subject = after.subject.replace(/^\S+ /, '');
      const isUntouched = lines.every((line) => scoreLine(line, subject) === 0);
      if (before?.verdict !== 'inconclusive' || !isStaticCheck(after.id) || !isUntouched) return 'inconclusive';
      // A check with a confounder has failed. Like one with facts, it may have found more than before.
      const isComparable = after.confounder !== undefined || after.facts !== undefined;
      return isComparable && isWorse(before, after, nodes, servers) ? 'inconclusive' : 'known';
    }
    if (!before) return isInherited(after) ? 'known' : 'failed';
    if (before.verdict === 'failed') return isWorse(before, after, nodes, servers) ? 'failed' : 'known';
    return ['blocked', 'inconclusive'].includes(before.verdict) ? 'inconclusive' : 'failed';
  };
  const pairs = pairChecks(runs);
  const classified = pairs.flatMap(({ before, after }) =>
    after && ['failed', 'inconclusive'].includes(after.verdict)
      ? ({ before, after, kind: classify(before, after) } as const)
      : [],
  );
  if (classified.some(({ kind }) => kind !== 'known')) return classified;
  // An old failure that blocks more than it did may have become worse.
  const hidden = pairs.flatMap(({ before, after }) =>
    before?.verdict === 'passed' && after?.verdict === 'blocked'
      ? ({ before, after, kind: 'inconclusive' } as const)
      : [],
  );
  return [...classified, ...hidden];
}

/** Lists the failures, one entry for each step. */
export function compareChecks(runs: Versions<VersionRun>, lines: readonly ChangedLine[]): readonly ChangeEntry[] {
  const classified = classifyChecks(runs, lines);
  const isBroken = classified.some(
    ({ kind, after }) => kind === 'failed' && !getFaultName(after) && !isStaticCheck(after.id),
  );
  const all = uniqueBy(
    // A cluster that fails without any fault also fails under each.
    classified.filter(({ after }) => !isBroken || !getFaultName(after)),
    ({ kind, after }) => `${kind} ${getFaultName(after)} ${after.id} ${after.actual}`,
  );
  // Equal messages share an entry only within a fault, because `--accept` names the fault.
  const getGroup = (r: KeyedResult) => (isStaticCheck(r.id) ? `${getFaultName(r)} ${r.actual}` : r.stepKey);
  // The versions may have given the same name to different servers.
  const translateOld = createTranslator(runs.old.lab);
  const translate = createTranslator(runs.new.lab);
  const entries = listGroups(all, ({ kind, after }) => `${kind} ${getGroup(after)}`).map((same): ChangeEntry => {
    const [{ kind, before, after }, ...others] = same;
    const { id, subject, actual, expected } = after;
    const text = nameCheck(runs.new.lab, after);
    if (kind === 'known') return { section: 'known', kind: 'note', text, details: [translate(actual)], isDetail: true };
    const details = [
      `expected: ${translate(expected)}`,
      ...(before ? [`before:   ${translateOld(before.value ?? before.actual)}`] : []),
      `now:      ${translate(actual)}`,
      ...describeOtherFailures(
        runs.new.lab,
        others.map((one) => one.after),
      ),
    ];
    const aspect = id === 'service.responds' ? 'routing' : undefined;
    const moment = getFaultName(after) ? `when ${describeMoment(after)}, ` : '';
    const clues = { text: `${moment}${id} ${subject} ${actual}`, request: subject, aspect } as const;
    const behind = kind === 'failed' ? formatLocations(findLinesBehind(lines, clues)) : [];
    return { section: 'checks', kind, text, details, lines: behind, names: listAcceptedNames(runs.new.lab, after) };
  });
  const fixed = pairChecks(runs).flatMap(({ before, after }) =>
    before?.verdict === 'failed' && after?.verdict === 'passed' ? before : [],
  );
  const firstOfEachStep = uniqueBy(fixed, ({ stepKey }) => stepKey);
  const fixes = uniqueBy(firstOfEachStep, ({ id }) => id).map(
    (r): ChangeEntry => ({
      section: 'behaviour',
      kind: 'added',
      trend: 'better',
      text: `${nameCheck(runs.old.lab, r)}: a check no longer fails`,
      details: [`before:   ${translateOld(r.actual)}`],
      lines: formatLocations(findLinesBehind(lines, { text: r.actual })),
    }),
  );
  return [...entries, ...fixes, ...listLostSafeguards(runs, lines), ...compareWarnings(runs)];
}

/** Lists the warnings that only one version has, where the other has completed the same step. */
function compareWarnings(runs: Versions<VersionRun>): readonly ChangeEntry[] {
  // The figures of a warning vary, so its facts leave them out. The outages already show them.
  const identify = ({ warning, facts = [] }: KeyedResult) => [warning, ...facts].join();
  const listOwn = (own: VersionRun, other: VersionRun) => {
    const known = other.results.map(identify);
    const hasPassed = ({ stepKey }: KeyedResult) => {
      const verdicts = other.results.filter((result) => result.stepKey === stepKey).map(({ verdict }) => verdict);
      return verdicts.length > 0 && verdicts.every((verdict) => ['passed', 'measured', 'warning'].includes(verdict));
    };
    const warnings = own.results.filter((r) => r.verdict === 'warning' && !known.includes(identify(r)));
    const translate = createTranslator(own.lab);
    const distinct = uniqueBy(warnings.filter(hasPassed), ({ gap }) => gap);
    return distinct.map(({ gap = '', hint = '' }) => ({ gap: translate(gap), hint: translate(hint) }));
  };
  const base = { section: 'behaviour', kind: 'changed' } as const;
  return [
    ...listOwn(runs.new, runs.old).map(({ gap, hint }): ChangeEntry => {
      return { ...base, trend: 'worse', text: `a new warning: ${gap}`, details: hint ? [`hint: ${hint}`] : [] };
    }),
    ...listOwn(runs.old, runs.new).map(
      ({ gap }): ChangeEntry => ({ ...base, trend: 'better', text: `this warning is gone: ${gap}` }),
    ),
  ];
}

/** Finds what the old version was seen to do, and the new one has no step for. */
function listLostSafeguards(
  { old, new: { lab } }: Versions<VersionRun>,
  lines: readonly ChangedLine[],
): readonly ChangeEntry[] {
  const keys = lab.scenario.map((step) => getStepKey(lab, step));
  const steps = listGroups(old.results, ({ stepKey }) => stepKey).filter((results) =>
    results.every(({ verdict, stepKey }) => !keys.includes(stepKey) && ['passed', 'measured'].includes(verdict)),
  );
  const losses = steps.flatMap(([result]) => {
    const step = result.definition;
    if (step.kind === 'snat' && !lab.snat.some(({ name }) => name === step.rule))
      return { name: step.rule, text: `SNAT rule ${step.rule} is gone` };
    const isTracked =
      lab.hasDerivedScenario && step.kind === 'fault' && step.during.some(({ kind }) => kind === 'master');
    return isTracked
      ? {
          names: listAcceptedNames(old.lab, result),
          text: `no tracker moves the VIP any more when ${nameRow(old.lab, result)}`,
        }
      : [];
  });
  const withoutSorry = lab.services.flatMap((service) => (service.sorry ? [] : getRequestLabel(service)));
  for (const service of old.lab.services)
    if (service.sorry && withoutSorry.includes(getRequestLabel(service)))
      losses.push({
        names: [service.sorry.address],
        text: `${getRequestLabel(service)}: the sorry server ${service.sorry.address} is gone`,
      });
  return losses.map(({ names, text }) => ({
    section: 'behaviour',
    kind: 'failed',
    text,
    names,
    lines: formatLocations(findLinesBehind(lines, { text })),
  }));
}

/** Lists the outage of each fault and recovery that has one. A service or connection that no longer survives it fails. */
export function compareOutages(runs: Versions<VersionRun>, lines: readonly ChangedLine[]): readonly ChangeEntry[] {
  const pairs = pairChecks(runs).flatMap(({ before, after }) => {
    const [oldMs, newMs] = [before, after].map(getOutageMs);
    return before && after && oldMs !== undefined && newMs !== undefined ? { before, after, oldMs, newMs } : [];
  });
  // With ECMP, chance decides how many connections move to another director.
  const mayUseEcmp = getRoutingDomains(runs.old.lab).length > 0;
  const format = (ms: number) => (Number.isFinite(ms) ? formatMs(ms) : 'no recovery');
  return listGroups(pairs, ({ after }) => `${after.stepKey} ${after.isHealed}`).flatMap((same): ChangeEntry | [] => {
    const lost = same.find(
      ({ oldMs, newMs, after }) => Number.isFinite(oldMs) && !Number.isFinite(newMs) && after.verdict !== 'failed',
    );
    const broken = same.find(({ before, after }) => {
      const { flows = 0, flowsBroken = 0 } = after.metrics ?? {};
      return (
        after.id === 'failover.outage' &&
        Number(before.metrics?.['flowsSurvived']) > 0 &&
        before.metrics?.['flowsBroken'] === 0 &&
        flowsBroken > 0 &&
        (!mayUseEcmp || flowsBroken === flows)
      );
    });
    const changed = same.find(({ oldMs, newMs }) => isClearlyLonger(oldMs, newMs) || isClearlyLonger(newMs, oldMs));
    const { after, oldMs, newMs } = lost ?? broken ?? changed ?? same.reduce((a, b) => (b.newMs > a.newMs ? b : a));
    const subject = same[1] && (lost ?? broken ?? changed) ? ` (${createTranslator(runs.new.lab)(after.subject)})` : '';
    const title = nameRow(runs.new.lab, after);
    const text = `${title}: ${format(oldMs)} → ${format(newMs)}${broken ? ', and open connections now break' : ''}${subject}`;
    const behind = formatLocations(findLinesBehind(lines, { text: '', request: after.subject, aspect: 'timers' }));
    if (lost ?? broken)
      return {
        section: 'outages',
        kind: 'failed',
        text,
        title,
        lines: behind,
        names: listAcceptedNames(runs.new.lab, after),
      };
    const trend = newMs > oldMs ? 'worse' : 'better';
    if (changed) return { section: 'outages', kind: 'changed', trend, text, title, lines: behind };
    return after.isHealed && Math.max(oldMs, newMs) < 1000
      ? []
      : { section: 'outages', kind: 'note', text, title, isDetail: true };
  });
}
