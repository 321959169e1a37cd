import { ObservationError } from '../../core/errors/observation-error.ts';
import { getRealServerName } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import { findRealServerRow, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import type { Testbed } from '../collect/testbed.ts';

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
  service: VirtualService,
  realServers: readonly RealServer[],
  exclusion: ServerExclusion,
  work: () => Promise<T>,
): Promise<T> {
  const directors = getActiveDirectors(testbed.recording, service);
  testbed.probes.addTableChange(directors);
  const changes = await Promise.all(
    directors.map(async ({ name }) => {
      const match = findTableEntry(await testbed.getAdmin(name).readServers(), service);
      return realServers.map((requested) => {
        const realServer = match?.service.realServers.find(
          (r) => getRealServerName(r) === getRealServerName(requested),
        );
        const row = match && realServer && findRealServerRow(match.entry, realServer);
        if (!row) throw new ObservationError(`${getRealServerName(requested)} is not in the table of ${name}`);
        const admin = testbed.getAdmin(name);
        const target = [match.service, realServer] as const;
        const [action, command, undo] =
          exclusion === 'removed'
            ? ['removed from', admin.removeServer(...target), admin.restoreServer(...target, row.weight)]
            : ['drained in', admin.setWeight(...target, 0), admin.restoreWeight(...target, row.weight)];
        const description = `${getRealServerName(realServer)} ${action} ${service.name} on ${name}`;
        return { director: name, command, change: createCommandChange(description, name, undo) };
      });
    }),
  );
  return testbed.changes.withChanges(
    changes.flat().map(({ change }) => change),
    async (executor) => {
      for (const { director, command } of changes.flat()) await executor.run(director, command);
    },
    work,
  );
}
