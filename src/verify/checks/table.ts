import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getDirectors,
  getForwardingMode,
  getNode,
  getRealServerName,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Persistence, RealServer, Service } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { runsCustomCommand } from '../../core/model/step.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { ExpectedSnatEntry } from '../../nodes/drivers/driver.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { ServiceTable, TableRealServer, TableService, TableTimeouts } from '../../nodes/drivers/service-table.ts';
import {
  deduplicateByTableEntry,
  findTableEntry,
  formatTableEntryKey,
  getRowsWithEffectivePorts,
  getTableEntryKey,
} from '../../nodes/drivers/table-entry.ts';
import { getEffectiveTimeouts } from '../../nodes/drivers/timeouts.ts';
import type { CheckSpec } from './check.ts';
import { getHealthCheckingDirectors } from './health.ts';
import type { Observation } from './observation.ts';
import type { Testbed } from './testbed.ts';

/** How many existing entries to list when the expected one is missing. */
const MAX_ENTRIES_SHOWN = 5;

/**
 * Returns a service's table entry, filling in the real servers' ports where the entry preserves the destination port.
 */
function findResolvedEntry(table: ServiceTable, service: Service): TableService | undefined {
  const found = findTableEntry(table, service);
  return found && { ...found.entry, realServers: getRowsWithEffectivePorts(found) };
}

/** Reads a real server's weight on each running director. The weight is `none` if the server is not in the table. */
export async function readServerWeights(
  testbed: Testbed,
  service: Service,
  node: string,
  candidates: readonly LabNode[] = getDirectors(testbed.lab),
): Promise<readonly { readonly director: string; readonly weight: number | 'none' }[]> {
  const server =
    service.realServers.find((r) => getRealServerName(r) === node) ?? service.realServers.find((r) => r.node === node);
  return Promise.all(
    candidates
      .filter((d) => testbed.running.nodes.get(d.name)?.running)
      .map(async (d) => {
        const realServers = findResolvedEntry(await testbed.getAdmin(d.name).readServers(), service)?.realServers ?? [];
        const entry = realServers.find((r) => r.address === server?.address && r.port === server.port);
        return { director: d.name, weight: entry?.weight ?? 'none' };
      }),
  );
}

/** A property of a service in a director's table. Expected and actual values are compared as strings. */
interface TableProperty {
  readonly id: string;
  readonly label: string;
  /** The value is a list, so extra and missing items are reported individually. */
  readonly isList?: boolean;
  readonly getExpected: (director: LabNode) => string;
  readonly getActual: (entry: TableService, table: ServiceTable) => string;
  /** Selects the directors to check. Defaults to all. */
  readonly selectDirectors?: (testbed: Testbed) => readonly LabNode[];
  /** Returns extra details to include in the result. */
  readonly notes?: (table: ServiceTable, director: string) => readonly string[];
}

/** Returns all properties that a director's table shows of a service. */
function getTableProperties(lab: Lab, service: Service): readonly TableProperty[] {
  const listExpected = (describe: (r: RealServer) => string) => () =>
    formatSorted(service.realServers.map((r) => describe(r)));
  const listActual = (describe: (r: TableRealServer) => string) => (entry: TableService) =>
    formatSorted(entry.realServers.map((r) => describe(r)));
  const formatServer = (r: { address: string; port: number }) => formatEndpoint(r.address, r.port);
  // A director without the VIP has a stale list of real servers, or an empty one with `alpha`.
  const suspended = service.suspends
    ? { selectDirectors: (testbed: Testbed) => getHealthCheckingDirectors(testbed, service) }
    : {};
  const properties: readonly TableProperty[] = [
    {
      id: 'table.servers',
      label: 'real servers',
      isList: true,
      getExpected: listExpected(formatServer),
      getActual: listActual(formatServer),
      ...suspended,
    },
    {
      ...suspended,
      id: 'table.weight',
      label: 'weights',
      getExpected: listExpected((r) => `${formatServer(r)} ${r.weight}`),
      getActual: listActual((r) => `${formatServer(r)} ${r.weight}`),
    },
    {
      ...suspended,
      id: 'table.forward',
      label: 'forwarding method',
      getExpected: (d) =>
        formatSorted(
          service.realServers.map(
            (r) =>
              `${formatServer(r)} ${getDriver(d).getExpectedEntry({ ...service, mode: getForwardingMode(service, r) }).forward}`,
          ),
        ),
      getActual: listActual((r) => `${formatServer(r)} ${r.forward}`),
    },
    {
      ...suspended,
      id: 'table.limits',
      label: 'connection limits',
      getExpected: listExpected(
        (r) => `${formatServer(r)} ${describeLimits({ upper: r.limit?.upper ?? 0, lower: r.limit?.lower ?? 0 })}`,
      ),
      getActual: listActual((r) => `${formatServer(r)} ${describeLimits(r)}`),
    },
    {
      id: 'table.scheduler',
      label: 'scheduler',
      getExpected: () => service.scheduler,
      getActual: (entry) => entry.scheduler,
    },
    {
      id: 'table.flags',
      label: 'flags',
      getExpected: (d) => describeFlags(getDriver(d).getExpectedEntry(service)),
      getActual: describeFlags,
    },
    {
      id: 'table.persistence',
      label: 'persistence',
      getExpected: () => describePersistence(service, service.persistence),
      getActual: ({ persistence, mask }) =>
        describePersistence(
          service,
          persistence === undefined
            ? undefined
            : { timeoutMs: persistence * 1000, mask: mask ?? hostPrefixLength(service) },
        ),
    },
    ...(getDirectors(lab).every((d) => getDriver(d).reportsTimeouts) ? [getTimeoutProperty(lab)] : []),
  ];
  return service.suspends === 'table' ? properties.map((property) => ({ ...property, ...suspended })) : properties;
}

function getTimeoutProperty(lab: Lab): TableProperty {
  return {
    id: 'table.timeouts',
    label: 'connection timeouts',
    getExpected: (d) => describeTimeouts(getEffectiveTimeouts(lab, getDriver(d))),
    getActual: (_, { timeouts }) => (timeouts ? describeTimeouts(timeouts) : 'unknown'),
  };
}

const ABSENT = 'no such service';

/** Describes the extra and missing items in a director's list. */
function describeListDifference(director: LabNode, expected: string, actual: string): readonly string[] {
  if (actual.startsWith(ABSENT)) return [];
  const [expectedItems, actualItems] = [expected, actual].map((list) =>
    list.split(', ').filter((entry) => entry !== ''),
  );
  const subtract = (items: readonly string[] = [], others: readonly string[] = []) =>
    items.filter((entry) => !others.includes(entry)).join(', ');
  const extra = subtract(actualItems, expectedItems);
  const missing = subtract(expectedItems, actualItems);
  return [
    ...(extra === '' ? [] : [`${director.name} has ${extra}, which is not in the lab file`]),
    ...(missing === '' ? [] : [`${director.name} is missing ${missing}`]),
  ];
}

function formatSorted(values: readonly string[]): string {
  return [...values].sort().join(', ');
}

function describeFlags({ flags }: { readonly flags: readonly string[] }): string {
  return flags.join(' ') || 'none';
}

function describeLimits({ upper, lower }: Pick<TableRealServer, 'upper' | 'lower'>): string {
  if (upper === undefined || lower === undefined) return 'unknown';
  if (upper === 0 && lower === 0) return 'none';
  return `upper ${upper}, lower ${lower === 0 ? '3/4 of upper' : lower}`;
}

function hostPrefixLength({ vip }: Service): number {
  return getAddressFamily(vip) === 4 ? 32 : 128;
}

function describePersistence(service: Service, persistence: Persistence | undefined): string {
  if (!persistence) return 'none';
  const scope = persistence.mask === hostPrefixLength(service) ? '' : ` per /${persistence.mask} client network`;
  return `${Math.ceil(persistence.timeoutMs / 1000)} s${scope}`;
}

function describeTimeouts({ tcp, fin, udp }: TableTimeouts): string {
  return `tcp ${tcp} s, tcpfin ${fin} s, udp ${udp} s`;
}

/** Reports a missing entry and lists what the table has instead. */
function describeMissingEntry({ services }: ServiceTable): string {
  const listed = services.slice(0, MAX_ENTRIES_SHOWN).map(formatTableEntryKey).join(', ');
  const more = services.length > MAX_ENTRIES_SHOWN ? ` and ${services.length - MAX_ENTRIES_SHOWN} more` : '';
  return `${ABSENT}${listed === '' ? ' (the table is empty)' : ` (the table has ${listed}${more})`}`;
}

function allEqual(values: readonly string[]): boolean {
  return values.every((s) => s === values[0]);
}

function formatPerDirector(names: readonly string[], values: readonly string[]): string {
  return names.map((n, i) => `${n}: ${values[i]}`).join('; ');
}

/** Returns a check that each of these directors' tables has the expected value. */
function buildPropertyCheck(
  subject: string,
  nodes: readonly LabNode[],
  timeoutMs: number,
  { id, label, getExpected, isList, selectDirectors, notes = () => [] }: Omit<TableProperty, 'getActual'>,
  getActual: (table: ServiceTable) => string,
): CheckSpec {
  const names = nodes.map((n) => n.name);
  const expected = nodes.map((n) => getExpected(n) || 'none');
  const evaluate = (testbed: Testbed, tables: readonly ServiceTable[]): Observation => {
    const actual = tables.map(getActual);
    const details = [
      ...(isList ? nodes.flatMap((n, i) => describeListDifference(n, getExpected(n), actual[i] ?? '')) : []),
      ...tables.flatMap((table, i) => notes(table, names[i] ?? '')),
    ];
    const checked = selectDirectors?.(testbed) ?? nodes;
    const shown = actual.map((value) => value || 'none');
    return {
      ok: checked.length > 0 && nodes.every((n, i) => actual[i] === getExpected(n) || !checked.includes(n)),
      actual: [
        allEqual(shown) ? `${shown[0]} on ${names.join(' and ')}` : formatPerDirector(names, shown),
        ...details,
      ].join('; '),
      evidence: names.map((n) => `table-${n}.json`),
    };
  };
  return {
    id,
    subject,
    expected: `${label} on ${allEqual(expected) ? `${names.join(' and ')}: ${expected[0]}` : formatPerDirector(names, expected)}${selectDirectors ? '; directors without the VIP may differ' : ''}`,
    timeoutMs,
    intervalMs: 250,
    observe: async (testbed) => {
      const cached = evaluate(
        testbed,
        await Promise.all(names.map((name) => testbed.readTable(name, { shared: true }))),
      );
      return cached.ok ? cached : evaluate(testbed, await Promise.all(names.map((name) => testbed.readTable(name))));
    },
  };
}

/**
 * Builds one check per table property of a service, plus one for unexpected services. Skips unbalanced services, which
 * directors serve directly.
 */
export function buildTableChecks(lab: Lab, service: Service, timeoutMs: number): readonly CheckSpec[] {
  if (service.unbalanced) return [];
  return [
    ...getTableProperties(lab, service).map((property) =>
      buildPropertyCheck(service.name, getDirectors(lab), timeoutMs, property, (table) => {
        const entry = findResolvedEntry(table, service);
        return entry ? property.getActual(entry, table) : describeMissingEntry(table);
      }),
    ),
    buildServiceListCheck(lab, service.name, getDirectors(lab), timeoutMs),
  ];
}

/**
 * Returns the services that may not be in the table yet during the contract of `subject`, because a command runs on a
 * director with a custom configuration before their own first contract.
 */
function findServicesAddedLater(lab: Lab, subject: string): readonly Service[] {
  const findContractIndex = (name: string) =>
    lab.scenario.findIndex((s) => s.kind === 'contract' && s.service === name);
  const customDirectors = getDirectors(lab).filter((d) => d.keepalived !== undefined);
  const contractIndex = findContractIndex(subject);
  return lab.services.filter((service) => {
    const between = lab.scenario.slice(contractIndex, Math.max(contractIndex, findContractIndex(service.name)));
    return customDirectors.some((d) => runsCustomCommand(d, between));
  });
}

/** Returns the check that the tables of these directors hold the lab's services and SNAT rules, and nothing else. */
function buildServiceListCheck(lab: Lab, subject: string, nodes: readonly LabNode[], timeoutMs: number): CheckSpec {
  const masterOnly = lab.services.filter((s) => s.suspends === 'table');
  // Services that exist only on the master are covered by their own table checks.
  const optional = [...findServicesAddedLater(lab, subject), ...masterOnly];
  const { untestedServices = [] } = lab;
  const ignored = [
    ...(untestedServices.length === 0 ? [] : [`untested: ${untestedServices.join(', ')}`]),
    ...(masterOnly.length === 0 ? [] : [`master-only: ${masterOnly.map((s) => s.name).join(', ')}`]),
  ];
  const label = ignored.length === 0 ? 'services' : `services (ignoring ${ignored.join('; ')})`;
  const describeEntries = (services: readonly Service[]) =>
    deduplicateByTableEntry(services).map((s) => formatTableEntryKey(getTableEntryKey(s)));
  const getExpected = (d: LabNode) =>
    formatSorted([
      ...describeEntries(lab.services.filter((s) => !optional.includes(s))),
      ...new Set(
        lab.snat.filter((rule) => rule.director === d.name).flatMap((rule) => getSnatMatchExpressions(d, rule)),
      ),
    ]);
  // A custom configuration may match a service with a wildcard-port or firewall mark entry.
  const createEntryMatcher = (table: ServiceTable) => {
    const matches = lab.services.map((service) => ({ service, entry: findTableEntry(table, service)?.entry }));
    return (entry: TableService) => describeEntries(matches.filter((t) => t.entry === entry).map((t) => t.service));
  };
  const getActual = (table: ServiceTable) => {
    const getMatchedServices = createEntryMatcher(table);
    const describe = (s: TableService) => (s.protocol === 'match' ? [s.address] : getMatchedServices(s));
    const present = table.services.flatMap((s) => (describe(s).length > 0 ? describe(s) : [formatTableEntryKey(s)]));
    return formatSorted(present.filter((s) => !describeEntries(optional).includes(s) && !untestedServices.includes(s)));
  };
  const notes = (table: ServiceTable, director: string) => {
    const getMatchedServices = createEntryMatcher(table);
    return table.services.flatMap((s) => {
      const others = getMatchedServices(s).filter((name) => name !== formatTableEntryKey(s));
      return others.length > 0 ? [`${formatTableEntryKey(s)} on ${director} covers ${others.join(', ')}`] : [];
    });
  };
  const check = buildPropertyCheck(
    subject,
    nodes,
    timeoutMs,
    { id: 'table.services', label, isList: true, getExpected, notes },
    getActual,
  );
  return {
    ...check,
    observe: (testbed) => testbed.observeCached(`${check.id} ${check.expected}`, () => check.observe(testbed)),
  };
}

/** Returns the match expressions that represent an SNAT rule in a director's table. */
function getSnatMatchExpressions(director: LabNode, rule: SnatRule): readonly string[] {
  return getDriver(director)
    .getExpectedSnatEntries(director, rule)
    .map((s) => s.address);
}

/**
 * Checks that the director's table contains an SNAT rule and no unexpected entries. Skipped if the driver does not list
 * SNAT rules.
 */
export function buildSnatTableChecks(lab: Lab, rule: SnatRule, timeoutMs: number): readonly CheckSpec[] {
  const director = getNode(lab, rule.director);
  const shown = getDriver(director).getExpectedSnatEntries(director, rule);
  if (shown.length === 0) return [];
  const describe = (
    s: Pick<TableService, 'address' | 'scheduler'> & { readonly realServers: ExpectedSnatEntry['realServers'] },
  ) =>
    `${s.address} ${s.scheduler} → ${formatSorted(s.realServers.map((r) => `${formatEndpoint(r.address, r.port)} ${r.forward} ${r.weight}`)) || 'no address'}`;
  const property = { id: 'table.snat', label: 'SNAT services', getExpected: () => formatSorted(shown.map(describe)) };
  const addresses = shown.map((s) => s.address);
  const getActual = ({ services }: ServiceTable) =>
    formatSorted(services.filter((s) => addresses.includes(s.address)).map(describe)) || ABSENT;
  return [
    buildPropertyCheck(rule.name, [director], timeoutMs, property, getActual),
    buildServiceListCheck(lab, rule.name, [director], timeoutMs),
  ];
}
