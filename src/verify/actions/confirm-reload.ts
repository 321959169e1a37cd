import { buildNodeConfig } from '../../cluster/provision/build-node-config.ts';
import { sortBackupsFirst } from '../../cluster/versions.ts';
import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { createReloadFailure } from '../../deploy/edit/apply-edit.ts';
import type { NodeUpdate } from '../../deploy/edit/plan-edit.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import { type NodeProgramName, reloadProgram, restartProgram } from '../../deploy/reload.ts';
import { waitFor } from '../../deploy/wait.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { formatTableEntryKey, getTableEntryKey } from '../../programs/drivers/table-entry.ts';
import { KEEPALIVED, KEEPALIVED_CONF } from '../../programs/keepalived/conf.ts';
import { type ConfiguredTable, parseConfiguredTable } from '../../programs/keepalived/configured-table.ts';
import { compareSettings, type Difference, describeUnapplied } from '../analysis/snapshots.ts';
import { findUnapplied } from '../analysis/tables.ts';
import { readCheckerStates } from './readiness.ts';
import { readProgramSettings } from './snapshot.ts';

/** How long a program gets to bring its settings in line with its configuration. */
const APPLY_TIMEOUT_MS = 3000;

/** The nodes on which a reload was not enough. */
interface ReloadOutcome {
  readonly restarted: readonly string[];
  /** Those that must be recreated, because old table entries or a saved server state outlast a restart. */
  readonly stale: readonly string[];
}

/**
 * Reloads the programs whose files have changed. If one then differs from a fresh start, it says why and restarts it.
 * @param executor Its lab is the one from before the edit.
 * @throws Failure if a restart does not apply the new configuration.
 */
export async function reloadUpdatedNodes(
  executor: LabExecutor,
  lab: Lab,
  updates: readonly NodeUpdate[],
  emit: EventSink,
): Promise<ReloadOutcome> {
  const nodes = sortBackupsFirst(
    lab,
    updates.map(({ node }) => node),
  );
  const targets = nodes.flatMap((node) =>
    (updates.find((update) => update.node === node)?.programs ?? []).map(({ name, ready }) => ({
      node,
      program: name,
      ready,
    })),
  );
  const compare = async (target: NodeProgramName) =>
    target.program === KEEPALIVED ? waitForTable(executor, lab, target.node) : waitForProxy(executor, lab, target);
  const reload = async (target: NodeProgramName) => {
    const weights = target.program === KEEPALIVED ? listDynamicWeights(readConfiguredTable(lab, target.node)) : [];
    return (await reloadProgram(executor, target)) ?? [...weights, ...(await compare(target))].join('; ');
  };
  const problems = new Map<NodeProgramName, string>();
  // keepalived may track the node's other programs, so it comes last.
  const reloadNode = async (name: string) => {
    for (const target of targets.filter(({ node }) => node === name)) problems.set(target, await reload(target));
  };
  await Promise.all(nodes.map(reloadNode));
  const restarted = targets.filter((target) => problems.get(target));
  const stale: string[] = [];
  for (const target of restarted) {
    const { node, program } = target;
    const problem = problems.get(target);
    emit({ type: 'note', text: `${node}: restarting ${program}, because after the reload ${problem}` });
    const failure = await restartProgram(executor, target);
    const differences = failure ?? (await compare(target)).join('; ');
    if (!differences) continue;
    const reason = `after a restart of ${program}, ${differences}`;
    // Recreating only removes old state, so everything else must be right already.
    if (failure || (program === KEEPALIVED && (await waitForTable(executor, lab, node, lab))[0]))
      throw await createReloadFailure(executor, lab, node, reason);
    emit({ type: 'note', text: `${node}: recreate, because ${reason}` });
    stale.push(node);
  }
  for (const { node, program, ready } of targets.filter((target) => target.ready[0])) {
    const wait = shellCommand('until nodectl await "$@"; do sleep 0.02; done', ...ready);
    if ((await executor.tryRun(node, ['timeout', '10', ...wait])).code !== 0)
      throw await createReloadFailure(
        executor,
        lab,
        node,
        `${program} is not ready after its reload: ${ready.join(' ')}`,
      );
  }
  return { restarted: restarted.map(({ node }) => node), stale };
}

/** Waits until a proxy has the settings of the fresh start in which it was observed. Returns the differences on timeout. */
async function waitForProxy(executor: LabExecutor, lab: Lab, target: NodeProgramName): Promise<readonly string[]> {
  const fresh = lab.proxyObservations?.find(({ node, program }) => node === target.node && program === target.program);
  let differences: readonly Difference[] = [];
  const isApplied = async () => {
    differences = compareSettings(fresh?.settings, await readProgramSettings(executor, target));
    return !differences[0];
  };
  if (fresh) await waitFor(executor, isApplied, { timeoutMs: APPLY_TIMEOUT_MS, intervalMs: 100 });
  return differences.map(describeUnapplied);
}

/**
 * Waits until keepalived runs and the table matches its configuration. Returns the differences on timeout.
 * @param oldLab The entries that only this lab has must be gone.
 */
async function waitForTable(executor: LabExecutor, lab: Lab, name: string, oldLab = executor.lab) {
  const [oldConfig, config] = [readConfiguredTable(oldLab, name), readConfiguredTable(lab, name)];
  const director = getNode(lab, name);
  const admin = getDriver(director).createAdmin((command) => executor.run(name, command), director);
  // A backup has no entries for a service with ha_suspend.
  const suspended = lab.services.filter(({ suspends }) => suspends === 'table').map(getTableEntryKey);
  const ignored = [...(lab.untestedServices ?? []), ...suspended.map(formatTableEntryKey)];
  const findTableDifferences = async () => {
    if (oldConfig.services.length + config.services.length === 0) return [];
    const [table, { checkers = [] }] = await Promise.all([admin.readTable(), readCheckerStates(executor, name)]);
    return findUnapplied(table, config, oldConfig, checkers, ignored);
  };
  let differences: readonly string[] = [];
  const isApplied = async () => {
    const readingStatus = executor.run(name, ['svc', 'status', KEEPALIVED]);
    const [status, table] = await Promise.all([readingStatus, findTableDifferences()]);
    differences = status.includes(' running ') ? table : ['it is not running'];
    return differences.length === 0 || undefined;
  };
  await executor.clock.pollUntil(isApplied, { timeoutMs: APPLY_TIMEOUT_MS, intervalMs: 50, signal: executor.signal });
  return differences;
}

function readConfiguredTable(lab: Lab, name: string): ConfiguredTable {
  const node = getNode(lab, name);
  const file = node.files[KEEPALIVED_CONF] ?? buildNodeConfig(lab, node).files[KEEPALIVED_CONF];
  return parseConfiguredTable(node, readFileText(file));
}

/** After a reload, keepalived 2.3.3 and 2.4.3 give weight 0 to a server whose `misc_dynamic` script exits with 0. */
function listDynamicWeights({ services }: ConfiguredTable): readonly string[] {
  return services
    .filter(({ realServers }) => realServers.some(({ settings }) => settings['weight'] === undefined))
    .map((service) => `the dynamic weights of ${formatTableEntryKey(service)} can be wrong`);
}
