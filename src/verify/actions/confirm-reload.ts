import { type ConfiguredTable, parseConfiguredTable } from '../../config/keepalived/configured-table.ts';
import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { createReloadFailure } from '../../deploy/edit/apply-edit.ts';
import { sortBackupsFirst } from '../../deploy/edit/plan-edit.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import { listReloadMessages } from '../../deploy/faults/injectors/director.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { formatTableEntryKey, getTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import { KEEPALIVED, KEEPALIVED_CONF } from '../../nodes/keepalived/conf.ts';
import { buildNodeConfig } from '../../nodes/provision/build-node-config.ts';
import { findUnapplied } from '../checks/reload.ts';
import { readCheckerStates } from './health-checkers.ts';

/** How long keepalived gets to reload, and to bring the table in line with its configuration. */
const APPLY_TIMEOUT_MS = 3000;
/** What keepalived logs if it keeps its old configuration (reload_config in core/main.c). */
const REFUSAL = /Cannot change .* at a reload/;

/**
 * Returns a function to call after these directors were told to reload. It waits until they match the new configuration.
 * If one does not, it says why and restarts its keepalived. It resolves to the restarted directors.
 * @param executor Its lab is the one from before the reload.
 * @throws Failure from that function, if a restart does not help.
 */
export async function prepareReloadConfirmation(
  executor: LabExecutor,
  lab: Lab,
  directors: readonly string[],
  emit: EventSink,
) {
  const names = sortBackupsFirst(lab, directors);
  const oldMessages = await Promise.all(names.map((name) => listReloadMessages(executor, name)));
  const findProblems = async (name: string, i: number) => {
    const listNewMessages = async () => (await listReloadMessages(executor, name)).slice(oldMessages[i]?.length);
    const hasReloaded = async () => (await listNewMessages()).length > 0 || undefined;
    if (!(await pollUntil(hasReloaded, { timeoutMs: APPLY_TIMEOUT_MS, intervalMs: 20, signal: executor.signal })))
      return ['it has not read its configuration'];
    const differences = await waitForTable(executor, lab, name);
    const refusals = (await listNewMessages()).flatMap((line) => REFUSAL.exec(line)?.[0] ?? []);
    return [
      ...refusals.map((text) => `it logged "${text}"`),
      ...listDynamicWeights(readConfiguredTable(lab, name)),
      ...differences,
    ];
  };
  return async (): Promise<readonly string[]> => {
    const problems = new Map(
      await Promise.all(names.map(async (name, i) => [name, (await findProblems(name, i)).join('; ')] as const)),
    );
    const restarted = names.filter((name) => problems.get(name));
    for (const name of restarted) {
      emit({ type: 'note', text: `${name}: restarting ${KEEPALIVED}, because after the reload ${problems.get(name)}` });
      await executor.run(name, ['svc', 'stop', KEEPALIVED]);
      // If it does not start, waitForTable says so.
      await executor.tryRun(name, ['svc', 'start', KEEPALIVED]);
      const remaining = await waitForTable(executor, lab, name);
      if (remaining.length > 0)
        throw await createReloadFailure(
          executor,
          lab,
          name,
          `after a restart of ${KEEPALIVED}, ${remaining.join('; ')}`,
        );
    }
    return restarted;
  };
}

/** Waits until keepalived runs and the table matches its configuration. Returns the differences on timeout. */
async function waitForTable(executor: LabExecutor, lab: Lab, name: string): Promise<readonly string[]> {
  const [oldConfig, config] = [readConfiguredTable(executor.lab, name), readConfiguredTable(lab, name)];
  const director = getNode(lab, name);
  const admin = getDriver(director).createAdmin((command) => executor.run(name, command), director);
  // A backup has no entries for a service with ha_suspend.
  const ignored = [...(lab.untestedServices ?? []), ...listSuspendedKeys(lab)];
  const findTableDifferences = async () => {
    if (oldConfig.services.length + config.services.length === 0) return [];
    const [table, { checkers = [] }] = await Promise.all([admin.readTable(), readCheckerStates(executor, name)]);
    return findUnapplied(table, config, oldConfig, checkers, ignored);
  };
  let differences: readonly string[] = [];
  const isApplied = async () => {
    const [status, table] = await Promise.all([
      executor.run(name, ['svc', 'status', KEEPALIVED]),
      findTableDifferences(),
    ]);
    differences = status.includes(' running ') ? table : ['it is not running'];
    return differences.length === 0 || undefined;
  };
  await pollUntil(isApplied, { timeoutMs: APPLY_TIMEOUT_MS, intervalMs: 50, signal: executor.signal });
  return differences;
}

function readConfiguredTable(lab: Lab, name: string): ConfiguredTable {
  const node = getNode(lab, name);
  const file = node.files[KEEPALIVED_CONF] ?? buildNodeConfig(lab, node).files[KEEPALIVED_CONF];
  return parseConfiguredTable(node, readFileText(file));
}

function listSuspendedKeys({ services }: Lab): readonly string[] {
  return services.filter(({ suspends }) => suspends === 'table').map((s) => formatTableEntryKey(getTableEntryKey(s)));
}

/** After a reload, keepalived 2.3.3 and 2.4.3 give weight 0 to a server whose `misc_dynamic` script exits with 0. */
function listDynamicWeights({ services }: ConfiguredTable): readonly string[] {
  return services
    .filter(({ realServers }) => realServers.some(({ settings }) => settings['weight'] === undefined))
    .map((service) => `the dynamic weights of ${formatTableEntryKey(service)} can be wrong`);
}
