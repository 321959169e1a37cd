// Compares a director's table with its keepalived.conf.

import { type CheckerStatus, selectEntryCheckers } from './checkers.ts';
import {
  formatTableEntryKey,
  type ServiceTable,
  type TableEntryKey,
  type TableRealServer,
  type TableService,
} from './table-entry.ts';
import { type ConfiguredSettings, getServerSettings, getServiceSettings } from './table-settings.ts';

export interface ConfiguredServer {
  readonly address: string;
  /** 0 if keepalived or the kernel may list another port than the configuration. */
  readonly port: number;
  readonly hasCheckers: boolean;
  /** Changes with what its health checks request, but not with their timers. */
  readonly probeDigest: string;
  readonly settings: ConfiguredSettings;
}

export interface ConfiguredService extends TableEntryKey {
  /** Set if the table has it under a firewall mark that keepalived chooses. */
  readonly hasAutomaticMark?: true;
  /** Changes with the service's definition, but not with its position in the file. */
  readonly digest: string;
  /** Whether healthy servers can be held back because there are too few of them. */
  readonly needsQuorum: boolean;
  readonly settings: ConfiguredSettings;
  readonly realServers: readonly ConfiguredServer[];
}

/** The table that a keepalived.conf asks for. Contains no secrets. */
export interface ConfiguredTable {
  readonly digest: string;
  readonly settings: ConfiguredSettings;
  readonly services: readonly ConfiguredService[];
}

export function findByKey<T extends TableEntryKey>({ services }: { readonly services: readonly T[] }, key: string) {
  return services.find((service) => formatTableEntryKey(service) === key);
}

/** Describes how a table differs from the configuration. Entries that neither configuration has are not keepalived's. */
export function compareTable(
  table: ServiceTable,
  config: ConfiguredTable,
  oldConfig: ConfiguredTable,
  checkers: readonly CheckerStatus[],
  untestedKeys: readonly string[],
): readonly string[] {
  const keys = new Set([...config.services, ...oldConfig.services].map(formatTableEntryKey));
  for (const key of untestedKeys) keys.delete(key);
  const markedEntries = table.services.filter(
    (entry) => entry.protocol === 'fwm' && !findByKey(config, formatTableEntryKey(entry)),
  );
  const differences = [...keys].flatMap((key) => {
    const [service, oldService] = [findByKey(config, key), findByKey(oldConfig, key)];
    const ownEntry = findByKey(table, key);
    if (!service) return ownEntry ? `${key} is still in the table` : [];
    // The table does not say which packets have a mark, so the most similar of keepalived's own entries counts.
    const entries = ownEntry ? [ownEntry] : markedEntries.filter(() => service.hasAutomaticMark);
    const results = entries.map((entry) => compareEntry(entry, service, oldService, checkers));
    return results.toSorted((a, b) => a.length - b.length)[0] ?? `${key} is missing`;
  });
  const timeouts = { ...table.timeouts, tcpfin: table.timeouts?.fin };
  return [...differences, ...compareSettings('lvs_timeouts', config.settings, timeouts)];
}

function compareEntry(
  entry: TableService,
  service: ConfiguredService,
  oldService: ConfiguredService | undefined,
  checkers: readonly CheckerStatus[],
): readonly string[] {
  const key = formatTableEntryKey(service);
  const isIn = (row: TableRealServer, configured?: ConfiguredService) =>
    configured?.realServers.some((server) => isRowOf(server, row));
  const leftovers = entry.realServers.filter((row) => isIn(row, oldService) && !isIn(row, service));
  const own = selectEntryCheckers(checkers, service, service.realServers);
  return [
    ...compareSettings(key, service.settings, getServiceSettings(entry)),
    ...service.realServers.flatMap((server) => compareServer(service, server, entry, own)),
    ...leftovers.map((row) => `${row.address} in ${key} is still in the table`),
  ];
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
