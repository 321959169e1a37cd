import { ObservationError } from '../../core/errors/observation-error.ts';
import { getRealServerName } from '../../core/model/lookup.ts';
import { DETERMINISTIC_SCHEDULERS } from '../../core/model/scheduling.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { formatList } from '../../core/text/format.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import type { ServerExclusion } from '../../programs/drivers/driver.ts';
import { findRealServerRow, findTableEntry } from '../../programs/drivers/table-entry.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import type { Testbed } from '../collect/testbed.ts';

type CurrentTable = Awaited<ReturnType<typeof readCurrentTables>>[number];

/**
 * Returns the real servers that each active director has now, by name and with their current weights. The recorded tables
 * may not show yet that an exclusion was undone.
 */
export function readCurrentTables(testbed: Testbed, declared: VirtualService) {
  const tables = getActiveDirectors(testbed.recording, declared).map(async ({ name: director }) => {
    const admin = testbed.getAdmin(director);
    const match = findTableEntry(await admin.readServers(), declared);
    const service = match?.service ?? declared;
    const servers = new Map<string, RealServer>();
    for (const server of service.realServers) {
      const row = match && findRealServerRow(match.entry, server);
      if (row) servers.set(getRealServerName(server), { ...server, weight: row.weight });
    }
    return { director, admin, service, servers };
  });
  return Promise.all(tables);
}

function getListedServers(table: CurrentTable, servers: readonly RealServer[]): readonly RealServer[] {
  return servers.map(getRealServerName).map((name) => {
    const server = table.servers.get(name);
    if (!server) throw new ObservationError(`${name} is not in the table of ${table.director}`);
    return server;
  });
}

/** A server that is added again comes last. The directors would then hash differently from one that restarts later. */
async function saveServerOrder({ director, admin, service }: CurrentTable) {
  if (!DETERMINISTIC_SCHEDULERS.includes(service.scheduler)) return [];
  const undo = await admin.saveServerOrder?.(service);
  return undo ? [createCommandChange(`servers of ${service.name} reordered on ${director}`, director, undo)] : [];
}

/**
 * Runs `work`, which chooses any number of times which of `servers` are excluded from the tables. Then restores them all.
 * @throws ObservationError if a server is not in a table.
 */
export async function withExclusions<T>(
  testbed: Testbed,
  tables: readonly CurrentTable[],
  servers: readonly RealServer[],
  exclusion: ServerExclusion,
  work: (setExcluded: (servers: readonly RealServer[]) => Promise<void>) => Promise<T>,
): Promise<T> {
  testbed.probes.addTableChange(tables.map(({ director }) => director));
  const buildCommand = (table: CurrentTable, restored: readonly RealServer[], excluded: readonly RealServer[]) =>
    table.admin.changeServers(table.service, {
      exclusion,
      restored: getListedServers(table, restored),
      excluded: getListedServers(table, excluded),
    });
  const action = `${formatList(servers.map(getRealServerName))} ${exclusion === 'removed' ? 'removed from' : 'drained in'}`;
  const changes = tables.map((table) => {
    const { service, director } = table;
    return createCommandChange(`${action} ${service.name} on ${director}`, director, buildCommand(table, servers, []));
  });
  const orders = exclusion === 'removed' && tables.length > 1 ? await Promise.all(tables.map(saveServerOrder)) : [];
  let current: readonly RealServer[] = [];
  const setExcluded = (next: readonly RealServer[]) => {
    const restored = current.filter((server) => !next.includes(server));
    const excluded = next.filter((server) => !current.includes(server));
    current = next;
    // An interruption then waits for the commands before it undoes them.
    return testbed.changes.apply([], async (executor) => {
      if (restored.length + excluded.length === 0) return;
      for (const table of tables) await executor.run(table.director, buildCommand(table, restored, excluded));
    });
  };
  return testbed.changes.withChanges(
    [...orders.flat(), ...changes],
    async () => undefined,
    () => work(setExcluded),
  );
}

/**
 * Runs `work` with real servers excluded on every active director, then restores them with their previous weights.
 * @throws ObservationError if a server is not in a table.
 */
export async function withServersExcluded<T>(
  testbed: Testbed,
  service: VirtualService,
  servers: readonly RealServer[],
  exclusion: ServerExclusion,
  work: () => Promise<T>,
): Promise<T> {
  const tables = await readCurrentTables(testbed, service);
  return withExclusions(testbed, tables, servers, exclusion, async (setExcluded) => {
    await setExcluded(servers);
    return work();
  });
}
