import { getRealServerName } from '../../core/model/lookup.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { findRealServerRow, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import type { Testbed } from './testbed.ts';

/**
 * How a real server is taken out of service. `removed` deletes it from the table, which also invalidates its
 * persistence templates. `drained` sets its weight to 0, so it gets no new connections.
 */
export type ServerExclusion = 'removed' | 'drained';

/**
 * Runs `work` with real servers excluded on every active director, then restores them with their previous weights.
 * @throws ObservationError if a server is not in the table.
 */
export async function withServersExcluded<T>(
  testbed: Testbed,
  service: Service,
  realServers: readonly RealServer[],
  exclusion: ServerExclusion,
  work: () => Promise<T>,
): Promise<T> {
  const changes = await Promise.all(
    testbed.getActiveDirectors(service).map(async ({ name }) => {
      const match = findTableEntry(await testbed.getAdmin(name).readServers(), service);
      return realServers.map((requested) => {
        const realServer = match?.service.realServers.find(
          (r) => getRealServerName(r) === getRealServerName(requested),
        );
        const row = match && realServer && findRealServerRow(match.entry, realServer);
        if (!row) throw new ObservationError(`${getRealServerName(requested)} is not in the table of ${name}`);
        return { director: name, service: match.service, realServer, weight: row.weight };
      });
    }),
  );
  const removed = exclusion === 'removed';
  const operations = changes.flat().map(({ director, service: tableService, realServer, weight }) => {
    const admin = testbed.getAdmin(director);
    return {
      director,
      command: removed ? admin.removeServer(tableService, realServer) : admin.setWeight(tableService, realServer, 0),
      change: createCommandChange(
        `${getRealServerName(realServer)} ${removed ? 'removed from' : 'drained in'} ${service.name} on ${director}`,
        director,
        removed
          ? admin.restoreServer(tableService, realServer, weight)
          : admin.restoreWeight(tableService, realServer, weight),
      ),
    };
  });
  return testbed.changes.withChanges(
    operations.map((e) => e.change),
    async (executor) => {
      for (const { director, command } of operations) await executor.run(director, command);
    },
    work,
  );
}
