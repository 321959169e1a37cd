import type {
  ConfiguredServer,
  ConfiguredService,
  ConfiguredSettings,
  ConfiguredTable,
} from '../../config/keepalived/configured-table.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { ServiceTable, TableRealServer, TableService } from '../../nodes/drivers/service-table.ts';
import { formatTableEntryKey, type TableEntryKey } from '../../nodes/drivers/table-entry.ts';
import { faultDefinitions } from '../../nodes/faults/index.ts';
import { type CheckerStatus, selectEntryCheckers } from '../../nodes/keepalived/checker-dump.ts';
import type { Action } from '../actions/action.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { type DirectorCheckers, readCheckerStates } from '../actions/health-checkers.ts';
import { createReadConfigurationAction } from '../actions/read-configuration.ts';
import { createRecoveryWaitAction } from '../actions/readiness.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import type { Evaluation, Stage } from './check.ts';
import { maxHealthSettleMs } from './health.ts';
import { getTableHistory } from './table.ts';

/** How long a table must be stable after a reload, since the director may not have read its configuration yet. */
const SETTLED_MS = 1000;

/** Checks that a reload applies the configuration and disturbs nothing else. The stages surround the reload. */
export function planReloadChecks(
  lab: Lab,
  { fault }: FaultStep,
  phase: 'fault' | 'heal',
): Record<'before' | 'after', readonly Stage[]> {
  if (faultDefinitions[fault.kind].losslessReason === undefined) return { before: [], after: [] };
  const { node } = fault;
  const { untestedServices = [] } = lab;
  const readOld = createReadConfigurationAction(`configuration before ${phase}`, node);
  const readNew = createReadConfigurationAction(`configuration after ${phase}`, node);
  const readCheckers: Action<DirectorCheckers> = {
    name: `checkers after ${phase}`,
    repeatMs: 500,
    run: (testbed) => readCheckerStates(testbed, node),
  };
  const evaluate = (recording: Recording): Evaluation => {
    const reload = recording.result((phase === 'fault' ? createInjectAction : createHealAction)(fault));
    const [oldConfig, config] = [recording.result(readOld).value, recording.result(readNew).value];
    const history = getTableHistory(recording, node, reload.startUs);
    const { checkers = [] } = recording.result(readCheckers).value;
    const changes = findServiceChanges(history).filter(({ key }) => !untestedServices.includes(key));
    const isUnchanged = (key: string) =>
      (findByKey(oldConfig, key) ?? oldConfig).digest === (findByKey(config, key) ?? config).digest;
    const flaps = changes.filter((c) => c.flappedMs > 0).map((c) => `${c.key} flapped for ${formatMs(c.flappedMs)}`);
    const unapplied = findUnapplied(recording.table(node), config, oldConfig, checkers, untestedServices);
    const changedServices = (history[0]?.table.services ?? []).filter((s) => !isUnchanged(formatTableEntryKey(s)));
    const problems = [
      ...flaps,
      ...changedServices.flatMap((service) => describeNewHealthFailures(service, config, checkers)),
      ...changes
        .filter((c) => c.outcome !== 'same' && isUnchanged(c.key))
        .map((c) => `${c.key} changed although its configuration did not`),
      ...unapplied.map((text) => `not applied: ${text}`),
    ];
    // A server also flaps if a stall outlasts every attempt of its health check.
    const delayMs = Math.min(...checkers.map((c) => c.timeoutMs + c.retry * (c.retryDelayMs + c.timeoutMs)));
    const nodes = [node, ...lab.services.flatMap((s) => s.realServers.map((r) => r.node))];
    const timing =
      unapplied.length === 0 ? { startUs: reload.startUs, endUs: recording.nowUs, nodes, delayMs } : undefined;
    if (problems.length > 0) return { verdict: 'failed', actual: problems.join('; '), final: flaps.length > 0, timing };
    if (recording.nowUs - Math.max(reload.endUs, ...history.map((t) => t.timeUs)) < 1000 * SETTLED_MS)
      return { verdict: 'inconclusive', actual: 'the table is still changing' };
    return {
      verdict: 'passed',
      actual: changes.map((c) => `${c.key}: ${c.outcome}`).join(', ') || 'the table has no service to test',
    };
  };
  const check = {
    id: `${phase}.table`,
    subject: node,
    expected: `the table of ${node} matches the reloaded configuration, no service flaps, no health check starts to fail, and services with unchanged configuration stay the same`,
    waitMs: 2 * SETTLED_MS + Math.max(0, ...lab.services.map((s) => (s.health ? maxHealthSettleMs(s.health) : 0))),
    evaluate,
  };
  const prepare = phase === 'fault' ? [createRecoveryWaitAction(node), readOld] : [readOld];
  return { before: [{ actions: prepare }], after: [{ actions: [readNew, readCheckers], checks: [check] }] };
}

function findByKey<T extends TableEntryKey>(
  { services }: { readonly services: readonly T[] },
  key: string,
): T | undefined {
  return services.find((service) => formatTableEntryKey(service) === key);
}

function getServiceSettings({
  scheduler,
  persistence = 0,
  mask,
  flags,
  address,
  family,
}: TableService): ConfiguredSettings {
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
function findServiceChanges(history: readonly RecordingEntry<'table'>[]) {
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
    return [
      ...compareSettings(key, service.settings, getServiceSettings(entry)),
      ...service.realServers.flatMap((server) =>
        compareServer(service, server, entry, selectEntryCheckers(checkers, service, service.realServers)),
      ),
      ...leftovers.map((row) => `${row.address} in ${key} is still in the table`),
    ];
  });
  return [
    ...differences,
    ...compareSettings('lvs_timeouts', config.settings, { ...table.timeouts, tcpfin: table.timeouts?.fin }),
  ];
}

/** Describes the real servers that were in service before a reload, and fail their health check after it. */
function describeNewHealthFailures(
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
