import { getRealServerName, requireDefined } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import {
  findTableEntry,
  formatTableEntryKey,
  getRowsWithEffectivePorts,
  type ServiceTable,
  type TableService,
} from '../../programs/drivers/table-entry.ts';
import { getServerSettings, getServiceSettings } from '../../programs/drivers/table-settings.ts';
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

/** Returns `none` if the server is not in the table. */
export function findServerWeight(table: ServiceTable, service: VirtualService, server: RealServer): number | 'none' {
  return findWeightInEntry(findResolvedEntry(table, service), server);
}

function findWeightInEntry(entry: TableService | undefined, server: RealServer): number | 'none' {
  return entry?.realServers.find((r) => r.address === server.address && r.port === server.port)?.weight ?? 'none';
}

/** Returns the real server with this name, or else the first one on this node. */
export function findRealServer({ realServers }: VirtualService, name: string): RealServer {
  const server = realServers.find((r) => getRealServerName(r) === name) ?? realServers.find((r) => r.node === name);
  return requireDefined(server, `real server ${name}`);
}

/**
 * Returns a director's table at `sinceUs` and each later version; by default, all versions.
 * @throws ObservationError if the table has not been recorded since then.
 */
export function getTableHistory(recording: Recording, director: string, sinceUs?: number) {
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
  return directors.reduce((servers, director) => {
    const table = findTableAt(recording, director, timeUs);
    if (!table) return servers.filter(({ weight }) => weight > 0);
    const entry = findResolvedEntry(table, service);
    return servers.filter((server) => Number(findWeightInEntry(entry, server)) > 0);
  }, service.realServers);
}

/**
 * Returns how each service changed. keepalived applies a configuration row by row, so a service flaps only while one of
 * its rows is in neither its first nor its last state.
 */
export function findServiceChanges(history: readonly RecordingEntry<'table'>[]) {
  const toRows = (service: TableService) =>
    new Map([
      ['service', JSON.stringify(getServiceSettings(service))],
      ['has servers', service.realServers.length > 0 ? 'yes' : undefined],
      ...service.realServers.map(
        (r) => [formatEndpoint(r.address, r.port), JSON.stringify(getServerSettings(r))] as const,
      ),
    ]);
  const tables = history.map(({ table }) => new Map(table.services.map((s) => [formatTableEntryKey(s), toRows(s)])));
  return [...new Set(tables.flatMap((table) => [...table.keys()]))].map((key) => {
    const states = tables.map((table) => table.get(key));
    const [first, last] = [states[0], states.at(-1)];
    const rows = states.flatMap((state) => [...(state?.keys() ?? [])]);
    const flappedMs = history.reduce((sumMs, { timeUs }, i) => {
      const isFlap = rows.some((row) => ![first?.get(row), last?.get(row)].includes(states[i]?.get(row)));
      return isFlap ? sumMs + ((history[i + 1]?.timeUs ?? timeUs) - timeUs) / 1000 : sumMs;
    }, 0);
    if (rows.every((row) => first?.get(row) === last?.get(row))) return { key, flappedMs, outcome: 'same' };
    if (!first) return { key, flappedMs, outcome: 'new' };
    return { key, flappedMs, outcome: last ? 'changed' : 'gone' };
  });
}
