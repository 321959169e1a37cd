import { getRealServerName, requireDefined } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import type { ServiceTable, TableService } from '../../nodes/drivers/service-table.ts';
import { findTableEntry, getRowsWithEffectivePorts } from '../../nodes/drivers/table-entry.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import { getHealthCheckingDirectors } from './directors.ts';

/**
 * Returns a service's table entry, filling in the real servers' ports where the entry preserves the destination port.
 */
export function findResolvedEntry(table: ServiceTable, service: VirtualService): TableService | undefined {
  const found = findTableEntry(table, service);
  return found && { ...found.entry, realServers: getRowsWithEffectivePorts(found) };
}

/** `none` if the server is not in the table. */
export type ServerWeight = number | 'none';

export function findServerWeight(
  table: ServiceTable,
  service: VirtualService,
  { address, port }: RealServer,
): ServerWeight {
  return (
    findResolvedEntry(table, service)?.realServers.find((r) => r.address === address && r.port === port)?.weight ??
    'none'
  );
}

/** Returns the real server with this name, or else the first one on this node. */
export function findRealServer({ realServers }: VirtualService, name: string): RealServer {
  return requireDefined(
    realServers.find((r) => getRealServerName(r) === name) ?? realServers.find((r) => r.node === name),
    `real server ${name}`,
  );
}

/**
 * Returns a director's table at `sinceUs` and each later version; by default, all versions.
 * @throws ObservationError if the table has not been recorded since then.
 */
export function getTableHistory(
  recording: Recording,
  director: string,
  sinceUs?: number,
): readonly RecordingEntry<'table'>[] {
  recording.table(director);
  recording.requireCollector('table', director, sinceUs);
  const tables = recording.entries('table').filter(({ node }) => node === director);
  const initial = tables.findLastIndex(({ timeUs }) => timeUs <= (sinceUs ?? -1));
  return tables.slice(Math.max(0, initial));
}

/** Like `getTableHistory`, for a real server's weight. Each change happened between `earliestUs` and `timeUs`. */
export function getWeightHistory(
  recording: Recording,
  service: VirtualService,
  server: RealServer,
  director: string,
  sinceUs?: number,
) {
  return getTableHistory(recording, director, sinceUs)
    .map((t) => ({
      timeUs: t.timeUs,
      earliestUs: t.sinceUs ?? t.timeUs,
      weight: findServerWeight(t.table, service, server),
    }))
    .filter(({ weight }, i, all) => weight !== all[i - 1]?.weight);
}

/** Returns a real server's weight, and since when it has had it, on each director that was not stopped on purpose. */
export function getServerWeights(
  recording: Recording,
  service: VirtualService,
  node: string,
  directors = getHealthCheckingDirectors(recording, service),
) {
  return directors
    .filter((d) => recording.findCollector('table', d.name)?.state !== 'stopped')
    .flatMap(({ name }) =>
      getWeightHistory(recording, service, findRealServer(service, node), name)
        .slice(-1)
        .map(({ weight, timeUs, earliestUs }) => ({ director: name, weight, sinceUs: timeUs, earliestUs })),
    );
}

/** Returns the last table that was recorded for a director by a time. */
export function findTableAt(recording: Recording, director: string, timeUs: number): ServiceTable | undefined {
  return recording.entries('table').findLast((entry) => entry.node === director && entry.timeUs <= timeUs)?.table;
}

/** Returns the real servers that had a weight on all of these directors at a time. */
export function listServersInService(
  recording: Recording,
  service: VirtualService,
  directors: readonly string[],
  timeUs: number,
): readonly RealServer[] {
  const tables = directors.map((director) => findTableAt(recording, director, timeUs));
  const getWeight = (server: RealServer, table: ServiceTable | undefined) =>
    table ? Number(findServerWeight(table, service, server)) : server.weight;
  return service.realServers.filter((server) => tables.every((table) => getWeight(server, table) > 0));
}
