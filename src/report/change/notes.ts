// The parts of a change's report that judge nothing: what has changed, and what the test has not covered.

import { listNewStandIns } from '../../cluster/versions.ts';
import type { Versions } from '../../core/model/change.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listAlikeServices } from '../../core/model/service-classes.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { formatFirstItems, formatList, pluralize } from '../../core/text/format.ts';
import { maskCredentials } from '../../core/text/secrets.ts';
import type { ChangedLine } from '../../verify/change/lines.ts';
import { listBlockedSteps, type VersionRun } from '../../verify/change/runs.ts';
import { listSkippedSteps } from '../../verify/change/scenarios.ts';
import { createStepNamer, createTranslator } from '../../verify/steps/step-names.ts';
import { describeEnvironmentChanges } from '../compare.ts';
import { formatMessage, toErrorMessage } from '../terminal/messages.ts';
import { formatLocations } from './behaviour.ts';
import type { ChangeEntry, Section } from './entries.ts';

/** Matches a line that configures a health check of keepalived or HAProxy. */
const HEALTH_CHECK_LINE =
  /chk\b|-check |\bcheck(-|.* (port|addr) )|connect_(port|ip)|_(GET|CHECK)|^(path|status_code|digest|regex) /;

export function createNote(section: Section, text: string, details?: readonly string[]): ChangeEntry {
  return { section, kind: 'note', text, details };
}

export function describeLine({ file, line, before, after, mayBeSecret }: ChangedLine): ChangeEntry {
  const show = (text = '') => maskCredentials(text.replaceAll(/[ \t]+/g, ' '));
  const text = `${file}:${line}${mayBeSecret ? '' : `  ${show(after ?? before)}`}`;
  if (before === undefined || after === undefined)
    return { section: 'lines', kind: before ? 'removed' : 'added', text };
  return { section: 'lines', kind: 'changed', text, details: mayBeSecret ? [] : [`was: ${show(before)}`] };
}

export function listSoftwareChanges(runs: Versions<VersionRun>): readonly ChangeEntry[] {
  const changes = describeEnvironmentChanges([runs.old.report], [runs.new.report]);
  return changes
    .filter((text) => !text.startsWith('load balancer'))
    .map((text) => ({ section: 'behaviour', kind: 'changed', text }));
}

/** Returns the diagnosis of a new failure, if `entries` have one. */
export function listCauses(runs: Versions<VersionRun>, entries: readonly ChangeEntry[]): readonly ChangeEntry[] {
  const hasNewFailure = entries.some(({ section, kind }) => section === 'checks' && kind === 'failed');
  const knownCauses = runs.old.report.diagnoses.map(({ cause }) => cause);
  const diagnosis = runs.new.report.diagnoses.find(({ cause }) => !knownCauses.includes(cause));
  if (!hasNewFailure || !diagnosis) return [];
  const [headline = '', ...details] = formatMessage(toErrorMessage(diagnosis), createTranslator(runs.new.lab));
  const unindented = details.map((line) => line.slice(2));
  return [createNote('checks', headline, unindented)];
}

/** Lists what a pass depends on, and what it does not cover. `entries` are the findings so far. */
export function listGaps(
  labs: Versions<Lab>,
  runs: Versions<VersionRun>,
  lines: readonly ChangedLine[],
  entries: readonly ChangeEntry[],
  grep?: RegExp,
): readonly ChangeEntry[] {
  const gaps = [
    describeUnexplainedLines(lines, entries),
    describeChangedVips(labs, runs.new.report.software),
    describeNewStandIns(labs),
    describeNewHealthChecks(labs.new, lines),
    ...describeSkippedSteps(labs.new, runs.new.lab, explainSelection(lines, grep)),
    describeBlockedFaults(runs.new),
  ];
  return gaps.filter((gap) => gap !== undefined);
}

/** A line without a visible effect may be harmless, or may need traffic or a peer that the lab does not have. */
function describeUnexplainedLines(lines: readonly ChangedLine[], entries: readonly ChangeEntry[]) {
  const explained = entries.flatMap((entry) => entry.lines ?? []);
  const statements = lines.filter(({ before, after }) => /\w/.test(after ?? before ?? ''));
  const unexplained = formatLocations(statements).filter((location) => !explained.includes(location));
  if (unexplained.length === 0) return undefined;
  const detail = 'no difference points there, but other requests, more load or your peers may show one';
  return createNote('skipped', `the effect of ${formatFirstItems(unexplained, 4)}`, [detail]);
}

/** While the directors' lists of VIPs differ, an older backup drops the master's adverts (vrrp_check_packet in vrrp/vrrp.c). */
export function describeChangedVips(labs: Versions<Lab>, software: readonly string[]): ChangeEntry | undefined {
  const listVips = ({ addresses }: VrrpInstance) =>
    addresses
      .map(({ address }) => address)
      .sort()
      .join();
  const changed = labs.new.vrrp
    .filter(({ members }) => members.length > 1)
    .filter((instance) =>
      labs.old.vrrp.some((old) => old.name === instance.name && listVips(old) !== listVips(instance)),
    );
  if (changed.length === 0) return undefined;
  const version = /keepalived (?:v|\d+:)?([\d.]+)/i.exec(software.join())?.[1] ?? "in the lab's version";
  const names = formatList(changed.map(({ name }) => name));
  const detail = `the VIPs of ${names} change, and a 2.2.7 backup with other VIPs than its master becomes master too; choose your version with --keepalived`;
  return createNote('assumed', `your directors run keepalived ${version}`, [detail]);
}

function describeNewStandIns(labs: Versions<Lab>): ChangeEntry | undefined {
  const standIns = listNewStandIns(labs);
  if (standIns.length === 0) return undefined;
  const detail = 'only the new version needs that, and the lab has added a stand-in';
  return createNote('assumed', `your machines have ${formatFirstItems(standIns, 8)}`, [detail]);
}

function describeNewHealthChecks(lab: Lab, lines: readonly ChangedLine[]): ChangeEntry | undefined {
  if (!lab.sourceMap || !lines.some(({ after = '' }) => HEALTH_CHECK_LINE.test(after))) return undefined;
  const text = "your servers pass the new health checks: the lab's servers give whatever response a check expects";
  return createNote('assumed', text);
}

function explainSelection(lines: readonly ChangedLine[], grep: RegExp | undefined): string {
  if (grep) return '--grep does not select them';
  const sections = formatList([...new Set(lines.flatMap(({ section }) => section ?? []))]);
  return sections ? `the change is within ${sections}` : 'no statement has changed';
}

function describeSkippedSteps(full: Lab, tested: Lab, reason: string): readonly ChangeEntry[] {
  const skipped = listSkippedSteps(full, tested);
  if (skipped.length === 0) return [];
  const alikeCount = skipped.some(({ kind }) => kind === 'alike-services') ? listAlikeServices(tested).length : 0;
  const contractCount = skipped.filter(({ kind }) => kind === 'contract').length + alikeCount;
  const services = `${pluralize(contractCount, 'other service')}, apart from their responses${alikeCount > 0 ? ' and settings' : ', settings and rollout'}`;
  const faultSteps = skipped.filter((step) => step.kind === 'fault');
  const faults = faultSteps.map(createStepNamer(full)).join(', ');
  const details = [contractCount > 0 ? services : '', faults].filter(Boolean);
  return [
    createNote('skipped', `${skipped.length} of ${full.scenario.length} steps, because ${reason}`),
    ...details.map((text) => ({ ...createNote('skipped', `  ${text}`), isDetail: true })),
  ];
}

function describeBlockedFaults(run: VersionRun): ChangeEntry | undefined {
  const count = listBlockedSteps(run).length;
  if (count === 0) return undefined;
  const text = `${pluralize(count, 'fault')}, because no service works without one`;
  return { section: 'skipped', kind: 'inconclusive', text };
}
