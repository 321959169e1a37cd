import { buildNodeConfig } from '../../cluster/provision/build-node-config.ts';
import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { createReloadFailure } from '../../deploy/edit/apply-edit.ts';
import { sortBackupsFirst } from '../../deploy/edit/plan-edit.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { formatTableEntryKey, getTableEntryKey } from '../../programs/drivers/table-entry.ts';
import { KEEPALIVED, KEEPALIVED_CONF } from '../../programs/keepalived/conf.ts';
import { type ConfiguredTable, parseConfiguredTable } from '../../programs/keepalived/configured-table.ts';
import { CONFIG_LOAD_TIMEOUT_MS, type ConfigLoad, parseConfigLoads } from '../../programs/keepalived/log.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { findUnapplied } from '../analysis/tables.ts';
import { readCheckerStates } from './readiness.ts';

/** How long keepalived gets to reload, and to bring the table in line with its configuration. */
const APPLY_TIMEOUT_MS = 3000;

/** The directors on which a reload was not enough. */
interface ReloadOutcome {
  readonly restarted: readonly string[];
  /** Those that must be recreated, because their table has old entries. DPVS's keepalived removes only those that it knows. */
  readonly stale: readonly string[];
}

/**
 * Returns a function to call after these directors were told to reload. It waits until they match the new configuration.
 * If one does not, it says why and restarts its keepalived.
 * @param executor Its lab is the one from before the reload.
 * @throws Failure from that function, if a restart does not apply the new configuration.
 */
export async function prepareReloadConfirmation(
  executor: LabExecutor,
  lab: Lab,
  directors: readonly string[],
  emit: EventSink,
) {
  const names = sortBackupsFirst(lab, directors);
  const waitForReloads = await Promise.all(names.map((name) => watchNextLoad(executor, name)));
  const findProblems = async (name: string, i: number) => {
    const reload = await waitForReloads[i]?.();
    // For example, because the new file fails `reload_check_config`.
    if (!reload) return ['it has not read its configuration'];
    if (reload.refusal) return [`it logged "${reload.refusal}"`];
    return [...listDynamicWeights(readConfiguredTable(lab, name)), ...(await waitForTable(executor, lab, name))];
  };
  return async (): Promise<ReloadOutcome> => {
    const problems = new Map(
      await Promise.all(names.map(async (name, i) => [name, (await findProblems(name, i)).join('; ')] as const)),
    );
    const restarted = names.filter((name) => problems.get(name));
    const stale: string[] = [];
    for (const name of restarted) {
      emit({ type: 'note', text: `${name}: restarting ${KEEPALIVED}, because after the reload ${problems.get(name)}` });
      await restartKeepalived(executor, name);
      const differences = await waitForTable(executor, lab, name);
      if (differences.length === 0) continue;
      const reason = `after a restart of ${KEEPALIVED}, ${differences.join('; ')}`;
      // Recreating only removes old entries, so everything else must be right already.
      if ((await waitForTable(executor, lab, name, lab)).length > 0)
        throw await createReloadFailure(executor, lab, name, reason);
      emit({ type: 'note', text: `${name}: recreate, because ${reason}` });
      stale.push(name);
    }
    return { restarted, stale };
  };
}

async function restartKeepalived(executor: LabExecutor, name: string): Promise<void> {
  await executor.run(name, ['svc', 'stop', KEEPALIVED]);
  const waitForStartup = await watchNextLoad(executor, name);
  // If it does not start, waitForTable says so.
  await executor.tryRun(name, ['svc', 'start', KEEPALIVED]);
  await waitForStartup();
}

/**
 * Returns a function that waits for the end of keepalived's next startup or reload, until which it can still exit on an
 * error in its configuration. That function resolves to undefined if none began.
 */
async function watchNextLoad(executor: LabExecutor, name: string): Promise<() => Promise<ConfigLoad | undefined>> {
  const { engine, clock, signal } = executor;
  const readLog = () => readContainerLog(engine, executor.getContainerId(name), { timestamps: false });
  const readLoads = async () => parseConfigLoads((await readLog()).split('\n'));
  const { length } = await readLoads();
  const readNext = async () => (await readLoads())[length];
  const readIfComplete = () => readNext().then((load) => (load?.complete ? load : undefined));
  const wait = { intervalMs: 20, signal };
  return async () => {
    const load = await clock.pollUntil(readNext, { ...wait, timeoutMs: APPLY_TIMEOUT_MS });
    if (!load || load.complete) return load;
    return (await clock.pollUntil(readIfComplete, { ...wait, timeoutMs: CONFIG_LOAD_TIMEOUT_MS })) ?? load;
  };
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
