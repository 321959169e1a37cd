import { formatMs } from '../../../core/net/duration.ts';
import { formatTableEntryKey } from '../../../nodes/drivers/table-entry.ts';
import { KEEPALIVED } from '../../../nodes/keepalived/conf.ts';
import type { Action } from '../../actions/action.ts';
import { createChangeAction } from '../../actions/faults.ts';
import type { DirectorCheckers } from '../../actions/health-checkers.ts';
import { readCheckerStates } from '../../actions/health-checkers.ts';
import { createReadConfigurationAction } from '../../actions/read-configuration.ts';
import {
  describeNewHealthFailures,
  findByKey,
  findServiceChanges,
  findUnapplied,
} from '../../analysis/table-changes.ts';
import { getTableHistory } from '../../analysis/tables.ts';
import { maxHealthSettleMs } from '../../prediction/health-budget.ts';
import type { Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';

/** How long a table must be stable after a reload, since the director may not have read its configuration yet. */
const SETTLED_MS = 1000;

/** Checks that a reload applies the configuration and disturbs nothing else. The stages surround the reload. */
export function planReloadChecks({ lab, fault, heals }: Phase): Record<'before' | 'after', readonly Stage[]> {
  if (fault.kind !== 'reload' || fault.program !== KEEPALIVED) return { before: [], after: [] };
  const phase = heals ? 'heal' : 'fault';
  const { node } = fault;
  const { untestedServices = [] } = lab;
  const readOld = createReadConfigurationAction(`configuration before ${phase}`, node);
  const readNew = createReadConfigurationAction(`configuration after ${phase}`, node);
  const readCheckers: Action<DirectorCheckers> = {
    name: `checkers after ${phase}`,
    repeatMs: 500,
    run: (testbed) => readCheckerStates(testbed, node),
  };
  const evaluate = (recording: Recording): Evaluation => {
    const reload = recording.result(createChangeAction({ fault, heals }));
    const [oldConfig, config] = [recording.result(readOld).value, recording.result(readNew).value];
    const history = getTableHistory(recording, node, reload.startUs);
    const { checkers = [] } = recording.result(readCheckers).value;
    const changes = findServiceChanges(history).filter(({ key }) => !untestedServices.includes(key));
    const isUnchanged = (key: string) =>
      (findByKey(oldConfig, key) ?? oldConfig).digest === (findByKey(config, key) ?? config).digest;
    const flaps = changes.filter((c) => c.flappedMs > 0).map((c) => `${c.key} flapped for ${formatMs(c.flappedMs)}`);
    const unapplied = findUnapplied(recording.table(node), config, oldConfig, checkers, untestedServices);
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
  };
  return { before: [{ actions: [readOld] }], after: [{ actions: [readNew, readCheckers], checks: [check] }] };
}
