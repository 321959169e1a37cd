import { reloadsProxy } from '../../../cluster/faults/definitions.ts';
import type { Versions } from '../../../core/model/change.ts';
import { toQuotedFact } from '../../../core/model/facts.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNode } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { type Fault, KEEPALIVED } from '../../../core/model/step.ts';
import type { FileFinding } from '../../../core/model/user-files.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/format.ts';
import { formatBuild } from '../../../nodes/images/custom-build.ts';
import {
  type ConfiguredTable,
  compareTable,
  describeNewHealthFailures,
  findByKey,
} from '../../../programs/drivers/configured-table.ts';
import { formatTableEntryKey } from '../../../programs/drivers/table-entry.ts';
import { getProgram } from '../../../programs/index.ts';
import { restoreSourcePaths } from '../../../programs/source-paths.ts';
import type { Action } from '../../actions/action.ts';
import { createChangeAction, createUpgradeActions } from '../../actions/faults.ts';
import { createReadConfigurationAction } from '../../actions/node-state.ts';
import { type DirectorCheckers, readCheckerStates } from '../../actions/readiness.ts';
import { listBootedNodes, listBootFailures } from '../../analysis/boot.ts';
import { getConfigLog } from '../../analysis/logs.ts';
import { findServiceChanges, getTableHistory } from '../../analysis/tables.ts';
import { maxHealthSettleMs } from '../../prediction/budget.ts';
import type { Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation, Stage } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';
import { describeRefusedReload, planProxyReload } from './proxy-reload.ts';
import { evaluateReloadedTable } from './reloaded-table.ts';

/** Checks that the user's configuration files were loaded without warnings. */
export function buildConfigurationChecks(lab: Lab, subject: string): readonly Check[] {
  return [
    ...buildBootChecks(lab),
    ...buildKeepalivedChecks(getDirectors(lab), subject, lab.isStrict),
    ...buildDataPlaneChecks(lab),
    ...buildRoutingDaemonChecks(lab),
  ];
}

/**
 * A command may fail only because it needs hardware or a service that the node lacks. The machine then also runs the
 * commands after it, which the lab has not tested.
 */
function buildBootChecks(lab: Lab): readonly Check[] {
  const nodes = listBootedNodes(lab);
  if (nodes.length === 0) return [];
  const evaluate = (recording: Recording): Evaluation => {
    for (const node of nodes) recording.requireCollector('log', node);
    const failures = listBootFailures(recording, ...nodes);
    if (failures.length === 0) return { verdict: 'passed', actual: 'no command failed' };
    const advice =
      'if it also fails on the machine, correct it; if it does not affect the service, remove it from the copy';
    return { verdict: 'inconclusive', actual: `${failures.join('; ')}: ${advice}` };
  };
  const expected = `the boot commands succeed on ${formatList(nodes)}`;
  return [{ id: 'configuration.clean', subject: 'boot', expected, evaluate }];
}

/** A director is up only after its data plane has read its configuration, so there is nothing to wait for. */
function buildDataPlaneChecks(lab: Lab): readonly Check[] {
  return getDirectors(lab).flatMap((node) => {
    const { dpvsConf } = node;
    if (!dpvsConf) return [];
    const evaluate = (recording: Recording): Evaluation => {
      recording.requireCollector('log', node.name);
      const log = recording.logs(node.name).map(({ text }) => text);
      const { warnings, hidingSettings = [] } = getConfigLog('dpvs_conf').read(node, log);
      const messages = warnings.map(({ message }) => message);
      const facts = messages.map((message) => toQuotedFact(node.name, message));
      if (messages.length > 0) return { verdict: 'failed', actual: messages.join('; '), facts };
      if (hidingSettings.length === 0) return { verdict: 'passed', actual: 'no warnings' };
      const actual = `warnings cannot be seen with ${hidingSettings.join(' and ')}`;
      return { verdict: 'measured', value: 'not checked', actual };
    };
    const expected = `DPVS loads ${dpvsConf.path} on ${node.name} without warnings`;
    return { id: 'configuration.clean', subject: node.name, expected, evaluate };
  });
}

/** Checks that the routing daemons have skipped no statement. One that refuses to start instead has no `configLog`. */
function buildRoutingDaemonChecks(lab: Lab): readonly Check[] {
  const daemons = getDirectors(lab).flatMap((node) => {
    const configLog = node.routing && node.allowsConfigErrors && getProgram(node.routing.program).configLog;
    return configLog ? { node, configLog } : [];
  });
  if (daemons.length === 0) return [];
  const evaluate = (recording: Recording): Evaluation => {
    const warnings = daemons.flatMap(({ node, configLog }) => {
      recording.requireCollector('log', node.name);
      const log = recording.logs(node.name).map(({ text }) => text);
      return configLog.read(node, log).warnings.map((warning) => ({ ...warning, node: node.name }));
    });
    if (warnings.length === 0) return { verdict: 'passed', actual: 'no statement was skipped' };
    const errors = warnings.filter(({ mayNeedOtherBuild }) => !mayNeedOtherBuild);
    const reported = errors.length > 0 ? errors : warnings;
    const nodes = [...new Set(reported.map(({ node }) => node))];
    const messages = [...new Set(reported.map(({ message, hint }) => (hint ? `${message} (${hint})` : message)))];
    const actual = `on ${formatList(nodes)}, ${messages.join('; ')}`;
    if (errors.length === 0) return { verdict: 'inconclusive', actual };
    // A statement that moves to another line is the same error.
    const facts = errors.map(({ node, message }) => toQuotedFact(node, message.replace(/line \d+/, 'line')));
    return { verdict: 'failed', actual, facts, about: { nodes, messages } };
  };
  const expected = `the routing daemons of ${formatList(daemons.map(({ node }) => node.name))} load every statement`;
  return [{ id: 'configuration.clean', subject: 'routing', expected, evaluate }];
}

/**
 * Checks that keepalived loaded custom configurations without warnings. An unknown keyword, a script that is not
 * allowed to run or a missing interface shows up only in the log, yet can break every later check.
 */
export function buildKeepalivedChecks(
  directors: readonly LabNode[],
  subject: string,
  isStrict: boolean | undefined,
): readonly Check[] {
  const nodes = directors.filter((d) => d.keepalived !== undefined);
  if (nodes.length === 0) return [];
  const configLog = getConfigLog(KEEPALIVED);
  const evaluate = (recording: Recording): Evaluation => {
    const startups = nodes.map((node) => {
      recording.requireCollector('log', node.name);
      const lines = recording.logs(node.name).filter(({ text }) => text.startsWith('keepalived: '));
      const texts = lines.map(({ text }) => text);
      const { warnings: logged, pending } = configLog.read(node, texts);
      const warnings = logged.map((warning) => ({
        ...warning,
        message: restoreSourcePaths(node, warning.message),
        node: node.name,
        // A statement that moves to another file is the same mistake.
        fact: toQuotedFact(node.name, warning.message.replace(/^\([^)]*Line \d+\) /, '')),
      }));
      // The absence of warnings proves something only while keepalived runs.
      const last = lines.at(-1);
      const endUs = last?.text.startsWith('keepalived: ended ') ? last.timeUs : recording.nowUs;
      const ageUs = endUs - (lines[pending?.startIndex ?? -1]?.timeUs ?? endUs);
      return { node, warnings, isOver: !pending || ageUs >= 1000 * configLog.timeoutMs };
    });
    const starting = startups.find((s) => !s.isOver);
    const all = startups
      .flatMap((s) => s.warnings)
      .sort((a, b) => Number(a.isHarmless) - Number(b.isHarmless) || Number(!a.endsBlock) - Number(!b.endsBlock));
    const actual = all.map(({ node, message }) => `${node}: ${message}`).join('; ');
    const hint = all.find((warning) => warning.hint)?.hint;
    const about = {
      nodes: [...new Set(all.map(({ node }) => node))],
      messages: all.map(({ message }) => message),
      ...(all[0]?.hint && { explanation: all[0].hint }),
    };
    const explained = hint ? `${actual} (${hint})` : actual;
    if (all.some(({ isHarmless }) => isStrict || !isHarmless))
      return {
        verdict: 'failed',
        actual: explained,
        final: !starting,
        facts: all.map(({ fact }) => fact),
        about,
      };
    if (starting)
      return { verdict: 'inconclusive', actual: `keepalived on ${starting.node.name} did not log its startup` };
    if (!actual) return { verdict: 'passed', actual: 'no warnings' };
    const value = `warning: ignored without effect, which fails with --strict: ${explained}`;
    return { verdict: 'measured', value, actual, about };
  };
  const expected = `keepalived loads ${nodes.map((n) => `${n.keepalived?.path} on ${n.name}`).join(' and ')} without warnings`;
  return [{ id: 'configuration.clean', subject, expected, waitMs: 2 * configLog.timeoutMs, evaluate }];
}

const FINDING_EXPECTATIONS: Readonly<Record<FileFinding['id'], string>> = {
  'files.loaded': 'the program has loaded the file since it was last edited',
  'files.match': "the directors' files agree with each other and with the lab file",
  'files.safe': 'the statement does not harm clients outside the lab',
  'files.tested': 'the lab can test it, or `untested` in the lab file names it',
  'program.running': 'systemd does not report the program as failed',
  'proxy.rule': 'a request that meets the condition of a rule reaches its backend',
  'script.works': 'the script succeeds with everything that it looks for, and a tracked one fails without any of it',
};

export function buildFindingCheck(lab: Lab, finding: FileFinding): Check {
  const { id, subject, actual, node, facts } = finding;
  const about = { nodes: [node ?? []].flat(), messages: [actual] };
  const evaluate = (): Evaluation =>
    finding.verdict === 'warning'
      ? markUnprotected({ verdict: 'failed', actual: 'no step shows this' }, finding.warning, { lab })
      : { verdict: finding.verdict, actual, ...(facts && { facts }), ...(finding.verdict === 'failed' && { about }) };
  return { id, subject, expected: FINDING_EXPECTATIONS[id], evaluate };
}

/** How long a table must be stable after a reload, since the director may not have read its configuration yet. */
const SETTLED_MS = 1000;

/** Checks that a reload applies the configuration and disturbs nothing else. The stages surround the reload. */
export function planReloadChecks(change: Phase): Record<'before' | 'after', readonly Stage[]> {
  const { lab, fault, heals } = change;
  if (reloadsProxy(fault) && fault.configFile && !heals)
    return { before: [], after: [planProxyReload(change, fault.configFile.path)] };
  if (fault.kind !== 'reload' || fault.program !== KEEPALIVED) return { before: [], after: [] };
  const phase = heals ? 'heal' : 'fault';
  const { node } = fault;
  const { untestedServices = [] } = lab;
  const readOld = createReadConfigurationAction(`configuration before ${phase}`, fault);
  const readNew = createReadConfigurationAction(`configuration after ${phase}`, fault);
  const readCheckers: Action<DirectorCheckers> = {
    name: `checkers after ${phase}`,
    repeatMs: 500,
    run: (testbed) => readCheckerStates(testbed, node),
  };
  const evaluate = (recording: Recording): Evaluation => {
    const refusal = !heals && describeRefusedReload(recording, fault);
    if (refusal) return { verdict: 'failed', actual: refusal, final: true };
    const reload = recording.result(createChangeAction({ fault, heals }));
    const [oldConfig, config] = [recording.result(readOld).value, recording.result(readNew).value];
    const history = getTableHistory(recording, node, reload.startUs);
    const { checkers = [] } = recording.result(readCheckers).value;
    const changes = findServiceChanges(history).filter(({ key }) => !untestedServices.includes(key));
    const isUnchanged = (key: string) =>
      (findByKey(oldConfig, key) ?? oldConfig).digest === (findByKey(config, key) ?? config).digest;
    const flaps = changes.filter((c) => c.flappedMs > 0).map((c) => `${c.key} flapped for ${formatMs(c.flappedMs)}`);
    const unapplied = compareTable(recording.table(node), config, oldConfig, checkers, untestedServices);
    const changedServices = (history[0]?.table.services ?? []).filter((s) => !isUnchanged(formatTableEntryKey(s)));
    const problems = [
      ...flaps,
      ...changedServices.flatMap((service) => describeNewHealthFailures(service, config, checkers)),
      ...changes
        .filter((c) => c.outcome !== 'same' && isUnchanged(c.key))
        .map((c) => `${c.key} changed although its configuration did not`),
      ...unapplied.map((text) => `not applied: ${text}`),
    ];
    // A server also flaps if a stall outlasts every attempt of its health check.
    const delayMs = Math.min(...checkers.map((c) => c.timeoutMs + c.retry * (c.retryDelayMs + c.timeoutMs)));
    const nodes = [node, ...lab.services.flatMap((s) => s.realServers.map((r) => r.node))];
    const timing =
      unapplied.length === 0 ? { startUs: reload.startUs, endUs: recording.nowUs, nodes, delayMs } : undefined;
    if (problems.length > 0) return { verdict: 'failed', actual: problems.join('; '), final: flaps.length > 0, timing };
    if (recording.nowUs - Math.max(reload.endUs, ...history.map((t) => t.timeUs)) < 1000 * SETTLED_MS)
      return { verdict: 'inconclusive', actual: 'the table is still changing' };
    return {
      verdict: 'passed',
      actual: changes.map((c) => `${c.key}: ${c.outcome}`).join(', ') || 'the table has no service to test',
    };
  };
  const check = {
    id: `${phase}.table`,
    subject: node,
    expected: `the table of ${node} matches the reloaded configuration, no service flaps, no health check starts to fail, and services with unchanged configuration stay the same`,
    waitMs: 2 * SETTLED_MS + Math.max(0, ...lab.services.map((s) => (s.health ? maxHealthSettleMs(s.health) : 0))),
    evaluate,
  } as const;
  const fileChecks = buildReloadedFileChecks(change, { old: readOld, new: readNew });
  const after = [
    { actions: [readNew, readCheckers], checks: [check] },
    { requires: [{ id: check.id, subject: node }], checks: fileChecks },
  ];
  return { before: [{ actions: [readOld] }], after };
}

/** The files that a reload installs must load without warnings, as at a start, and the step must exercise them. */
function buildReloadedFileChecks(phase: Phase, readings: Versions<Action<ConfiguredTable>>): readonly Check[] {
  const { lab, fault, heals } = phase;
  const { node, configFile, includedFiles } = fault;
  if (heals || !configFile) return [];
  const director = getNode(lab, node);
  const reloaded = { ...director, keepalived: configFile, files: { ...director.files, ...includedFiles } };
  const evaluate = (recording: Recording) => {
    const tables = { old: recording.result(readings.old).value, new: recording.result(readings.new).value };
    return evaluateReloadedTable(recording, phase, tables);
  };
  const expected = `the step exercises the services, real servers and health checks of ${configFile.path}`;
  return [
    ...buildKeepalivedChecks([reloaded], configFile.path, lab.isStrict),
    { id: 'fault.applied', subject: node, expected, evaluate },
  ];
}

export const UPGRADE_CHECK_ID = 'upgrade.version';

/** Returns the stages of an upgrade: before keepalived is stopped, while it is stopped, and after it has started again. */
export function planUpgrade(lab: Lab, stop: Fault, build: string): Record<'copy' | 'install' | 'confirm', Stage> {
  const { node } = stop;
  const { identifyOld, copy, install, identifyNew } = createUpgradeActions(stop, build);
  const evaluate = (recording: Recording): Evaluation => {
    const target = recording.result(copy).value;
    recording.result(install); // throws if it failed
    const [before, after] = [identifyOld, identifyNew].map((action) => recording.result(action).value);
    const fail = (actual: string): Evaluation => ({ verdict: 'failed', actual });
    if (!after) return fail(`keepalived ${target.version} is not running on ${node}`);
    if (after.digest !== target.digest)
      return fail(`${node} runs keepalived ${after.version}, which is not the installed one`);
    if (before?.digest === target.digest)
      return fail(`${node} already ran this keepalived (${target.version}), so nothing was upgraded`);
    const actual = `from ${before?.version ?? 'none'} to ${after.version}`;
    return { verdict: 'passed', actual, value: actual };
  };
  const expected = `${node} changes to keepalived ${formatBuild(build)}, which keeps running`;
  const check = { id: UPGRADE_CHECK_ID, subject: node, expected, evaluate } as const;
  const warningChecks = buildKeepalivedChecks([getNode(lab, node)], node, lab.isStrict);
  return {
    copy: { waitingFor: 'the new keepalived', actions: [identifyOld, copy] },
    install: { actions: [install] },
    confirm: { actions: [identifyNew], checks: [check, ...warningChecks] },
  };
}
