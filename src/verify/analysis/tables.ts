import { getRealServerName, requireDefined } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import {
  findTableEntry,
  formatTableEntryKey,
  getRowsWithEffectivePorts,
  type ServiceTable,
  type TableEntryKey,
  type TableRealServer,
  type TableService,
} from '../../programs/drivers/table-entry.ts';
import { type CheckerStatus, selectEntryCheckers } from '../../programs/keepalived/checker-dump.ts';
import type {
  ConfiguredServer,
  ConfiguredService,
  ConfiguredSettings,
  ConfiguredTable,
} from '../../programs/keepalived/configured-table.ts';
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
  const rows = findResolvedEntry(table, service)?.realServers;
  return rows?.find((r) => r.address === server.address && r.port === server.port)?.weight ?? 'none';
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
  const tables = directors.map((director) => findTableAt(recording, director, timeUs));
  const getWeight = (server: RealServer, table: ServiceTable | undefined) =>
    table ? Number(findServerWeight(table, service, server)) : server.weight;
  return service.realServers.filter((server) => tables.every((table) => getWeight(server, table) > 0));
}

export function findByKey<T extends TableEntryKey>({ services }: { readonly services: readonly T[] }, key: string) {
  return services.find((service) => formatTableEntryKey(service) === key);
}

/** Returns the settings of a table entry by their keywords in keepalived.conf. */
export function getServiceSettings(entry: TableService): ConfiguredSettings {
  const { scheduler, persistence = 0, mask, flags, address, family } = entry;
  return {
    lb_algo: scheduler,
    persistence_timeout: persistence,
    persistence_granularity: mask ?? (family === 6 || address.includes(':') ? 128 : 32),
    ...Object.fromEntries(
      ['ops', `${scheduler}-port`, `${scheduler}-fallback`].map((flag) => [flag, flags.join().includes(flag)]),
    ),
    flags: flags.join(),
  };
}

function getServerSettings({ weight, forward, upper, lower }: TableRealServer): ConfiguredSettings {
  return { weight, lb_kind: forward, uthreshold: upper, lthreshold: lower };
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

/** Describes how a table differs from the configuration. Entries that neither configuration has are not keepalived's. */
export function findUnapplied(
  table: ServiceTable,
  config: ConfiguredTable,
  oldConfig: ConfiguredTable,
  checkers: readonly CheckerStatus[],
  untestedKeys: readonly string[],
): readonly string[] {
  const keys = new Set([...config.services, ...oldConfig.services].map(formatTableEntryKey));
  for (const key of untestedKeys) keys.delete(key);
  const differences = [...keys].flatMap((key) => {
    const [service, entry] = [findByKey(config, key), findByKey(table, key)];
    if (!service) return entry ? `${key} is still in the table` : [];
    if (!entry) return `${key} is missing`;
    const isIn = (row: TableRealServer, configured?: ConfiguredService) =>
      configured?.realServers.some((server) => isRowOf(server, row));
    const leftovers = entry.realServers.filter((row) => isIn(row, findByKey(oldConfig, key)) && !isIn(row, service));
    const own = selectEntryCheckers(checkers, service, service.realServers);
    return [
      ...compareSettings(key, service.settings, getServiceSettings(entry)),
      ...service.realServers.flatMap((server) => compareServer(service, server, entry, own)),
      ...leftovers.map((row) => `${row.address} in ${key} is still in the table`),
    ];
  });
  const timeouts = { ...table.timeouts, tcpfin: table.timeouts?.fin };
  return [...differences, ...compareSettings('lvs_timeouts', config.settings, timeouts)];
}

/** Describes the real servers that were in service before a reload, and fail their health check after it. */
export function describeNewHealthFailures(
  before: TableService,
  config: ConfiguredTable,
  checkers: readonly CheckerStatus[],
): readonly string[] {
  const key = formatTableEntryKey(before);
  const service = findByKey(config, key);
  return (service ? selectEntryCheckers(checkers, service, service.realServers) : [])
    .filter((c) => c.state === 'down' && before.realServers.some((r) => r.address === c.realServer && r.weight > 0))
    .map((c) => `${c.realServer} in ${key} fails its ${c.method} since the reload`);
}

function isRowOf(server: ConfiguredServer, row: Pick<TableRealServer, 'address' | 'port'>): boolean {
  return row.address === server.address && [0, row.port].includes(server.port);
}

function compareServer(
  service: ConfiguredService,
  server: ConfiguredServer,
  entry: TableService,
  checkers: readonly CheckerStatus[],
): readonly string[] {
  const name = `${server.address} in ${formatTableEntryKey(service)}`;
  const row = entry.realServers.find((r) => isRowOf(server, r));
  const states = checkers.filter((c) => isRowOf(server, { address: c.realServer, port: c.port })).map((c) => c.state);
  if (row?.weight && states.includes('down')) return [`${name} is in service although its health check fails`];
  const isHealthy = states.length > 0 ? states.every((state) => state === 'passing') : !server.hasCheckers;
  const mayBeOut = !isHealthy || (service.needsQuorum && checkers.some((c) => c.state !== 'passing'));
  if (mayBeOut && !row?.weight) return [];
  return row ? compareSettings(name, server.settings, getServerSettings(row)) : [`${name} is missing`];
}

function compareSettings(name: string, expected: ConfiguredSettings, actual: ConfiguredSettings): readonly string[] {
  return Object.entries(expected)
    .filter(([keyword, value]) => value !== undefined && actual[keyword] !== undefined && actual[keyword] !== value)
    .map(([keyword, value]) => `${name} has ${keyword} ${actual[keyword]} instead of ${value}`);
}
