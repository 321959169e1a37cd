import type { Lab } from '../../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDirectors,
  getForwardingMode,
  getNode,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { getDirectorSnatRules, type SnatRule } from '../../../core/model/snat.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatList } from '../../../core/text/format.ts';
import type { ExpectedSnatEntry } from '../../../nodes/drivers/driver.ts';
import { getDriver, getEffectiveTimeouts } from '../../../nodes/drivers/index.ts';
import {
  deduplicateByTableEntry,
  findTableEntry,
  formatTableEntryKey,
  getTableEntryKey,
  type ServiceTable,
  type TableRealServer,
  type TableService,
  type TableTimeouts,
} from '../../../nodes/drivers/table-entry.ts';
import { getHealthCheckingDirectors, getMaster } from '../../analysis/directors.ts';
import { formatFirstItems } from '../../analysis/requests.ts';
import { findResolvedEntry } from '../../analysis/tables.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Check, passIf } from '../check.ts';

/** How many existing entries to list when the expected one is missing. */
const MAX_ENTRIES_SHOWN = 5;

/** A property of a service in a director's table. Expected and actual values are compared as strings. */
interface TableProperty {
  readonly id: string;
  readonly label: string;
  /** The value is a list, so extra and missing items are reported individually. */
  readonly isList?: boolean;
  readonly getExpected: (director: LabNode) => string;
  readonly getActual: (entry: TableService, table: ServiceTable) => string;
  /** Selects the directors to check. Defaults to all. */
  readonly selectDirectors?: (recording: Recording) => readonly LabNode[];
  /** Returns extra details to include in the result. */
  readonly notes?: (table: ServiceTable, director: string) => readonly string[];
}

/** Returns all properties that a director's table shows of a service. */
function getTableProperties(lab: Lab, service: VirtualService): readonly TableProperty[] {
  const forEachServer = (
    id: string,
    label: string,
    expected: (r: RealServer, director: LabNode) => string | number,
    actual: (r: TableRealServer) => string | number,
  ): TableProperty => ({
    id,
    label,
    getExpected: (d) =>
      formatSorted(service.realServers.map((r) => `${formatEndpoint(r.address, r.port)} ${expected(r, d)}`.trim())),
    getActual: (entry) =>
      formatSorted(entry.realServers.map((r) => `${formatEndpoint(r.address, r.port)} ${actual(r)}`.trim())),
  });
  const getForward = (r: RealServer, d: LabNode) =>
    getDriver(d).getExpectedEntry({ ...service, mode: getForwardingMode(service, r) }).forward;
  const noDetail = () => '';
  const getWeight = ({ weight }: { weight: number }) => weight;
  const serverProperties = [
    { ...forEachServer('table.servers', 'real servers', noDetail, noDetail), isList: true },
    forEachServer('table.weight', 'weights', getWeight, getWeight),
    forEachServer('table.forward', 'forwarding method', getForward, (r) => r.forward),
    forEachServer(
      'table.limits',
      'connection limits',
      (r) => describeLimits({ upper: 0, lower: 0, ...r.limit }),
      describeLimits,
    ),
  ];
  const serviceProperties: TableProperty[] = [
    { id: 'table.scheduler', label: 'scheduler', getExpected: () => service.scheduler, getActual: (e) => e.scheduler },
    {
      id: 'table.flags',
      label: 'flags',
      getExpected: (d) => getDriver(d).getExpectedEntry(service).flags.join(' '),
      getActual: (entry) => entry.flags.join(' '),
    },
    {
      id: 'table.persistence',
      label: 'persistence',
      getExpected: () =>
        describePersistence(service, (service.persistence?.timeoutMs ?? 0) / 1000, service.persistence?.mask),
      getActual: ({ persistence = 0, mask }) => describePersistence(service, persistence, mask),
    },
  ];
  if (getDirectors(lab).every((d) => getDriver(d).reportsTimeouts))
    serviceProperties.push({
      id: 'table.timeouts',
      label: 'connection timeouts',
      getExpected: (d) => describeTimeouts(getEffectiveTimeouts(lab, getDriver(d))),
      getActual: (_, { timeouts }) => (timeouts ? describeTimeouts(timeouts) : 'unknown'),
    });
  // A director without the VIP has a stale list of real servers, or an empty one with `alpha`.
  const onMaster = (p: TableProperty) => ({
    ...p,
    selectDirectors: (r: Recording) => getHealthCheckingDirectors(r, service),
  });
  return [
    ...(service.suspends ? serverProperties.map(onMaster) : serverProperties),
    ...(service.suspends === 'table' ? serviceProperties.map(onMaster) : serviceProperties),
  ];
}

const ABSENT = 'no such service';

/** Describes the extra and missing items in a director's list. */
function describeListDifference({ name }: LabNode, expected: string, actual: string): readonly string[] {
  if (actual.startsWith(ABSENT)) return [];
  const subtract = (list: string, other: string) => {
    const others = new Set(['', ...other.split(', ')]);
    return [...new Set(list.split(', '))].filter((item) => !others.has(item)).join(', ');
  };
  const [extra, missing] = [subtract(actual, expected), subtract(expected, actual)];
  return [
    extra && `${name} has ${extra}, which is not in the lab file`,
    missing && `${name} is missing ${missing}`,
  ].filter(Boolean);
}

function formatSorted(values: readonly string[]): string {
  return [...values].sort().join(', ');
}

function describeLimits({ upper, lower }: Pick<TableRealServer, 'upper' | 'lower'>): string {
  if (upper === undefined || lower === undefined) return 'unknown';
  if (upper === 0 && lower === 0) return 'unlimited';
  return `upper ${upper}, lower ${lower === 0 ? '3/4 of upper' : lower}`;
}

function describePersistence({ vip }: VirtualService, seconds: number, mask: number | undefined): string {
  const isPerAddress = mask === undefined || mask === (getAddressFamily(vip) === 4 ? 32 : 128);
  return seconds === 0 ? 'none' : `${Math.ceil(seconds)} s${isPerAddress ? '' : ` per /${mask} client network`}`;
}

function describeTimeouts({ tcp, fin, udp }: TableTimeouts): string {
  return `tcp ${tcp} s, tcpfin ${fin} s, udp ${udp} s`;
}

/** Reports a missing entry and lists what the table has instead. */
function describeMissingEntry({ services }: ServiceTable): string {
  const listed = formatFirstItems(services.map(formatTableEntryKey), MAX_ENTRIES_SHOWN);
  return `${ABSENT}${listed === '' ? ' (the table is empty)' : ` (the table has ${listed})`}`;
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
  waitMs: number,
  { id, label, getExpected, isList, selectDirectors, notes = () => [] }: Omit<TableProperty, 'getActual'>,
  getActual: (table: ServiceTable) => string,
): Check {
  const names = nodes.map((n) => n.name);
  const expected = nodes.map((n) => getExpected(n) || 'none');
  const allNames = formatList(names);
  const evaluate = (recording: Recording) => {
    const tables = names.map((name) => recording.table(name));
    const actual = tables.map(getActual);
    const details = [
      ...(isList ? nodes.flatMap((n, i) => describeListDifference(n, getExpected(n), actual[i] ?? '')) : []),
      ...tables.flatMap((table, i) => notes(table, names[i] ?? '')),
    ];
    const checked = selectDirectors?.(recording) ?? nodes;
    const shown = actual.map((value) => value || 'none');
    return {
      verdict: passIf(
        checked.length > 0 &&
          nodes.every((n, i) => actual[i] === getExpected(n) || !checked.some((d) => d.name === n.name)),
      ),
      actual: [allEqual(shown) ? `${shown[0]} on ${allNames}` : formatPerDirector(names, shown), ...details].join('; '),
    };
  };
  return {
    id,
    subject,
    expected: `${label} on ${allEqual(expected) ? `${allNames}: ${expected[0]}` : formatPerDirector(names, expected)}${selectDirectors ? '; directors without the VIP may differ' : ''}`,
    waitMs,
    evaluate,
  };
}

/** Builds one check per table property of a service, plus one for unexpected services. */
export function buildTableChecks(lab: Lab, service: VirtualService, waitMs: number): readonly Check[] {
  return [
    ...getTableProperties(lab, service).map((property) =>
      buildPropertyCheck(service.name, getDirectors(lab), waitMs, property, (table) => {
        const entry = findResolvedEntry(table, service);
        return entry ? property.getActual(entry, table) : describeMissingEntry(table);
      }),
    ),
    buildServiceListCheck(lab, service.name, getDirectors(lab), waitMs),
  ];
}

/** Returns the services that the scenario of an unconfigured lab may set up after the contract of `subject`. */
function findServicesAddedLater(
  { scenario, services, startsUnconfigured }: Lab,
  subject: string,
): readonly VirtualService[] {
  const findContractIndex = (name: string) => scenario.findIndex((s) => s.kind === 'contract' && s.service === name);
  return startsUnconfigured ? services.filter(({ name }) => findContractIndex(name) > findContractIndex(subject)) : [];
}

/** Returns the check that the tables of these directors hold the lab's services and SNAT rules, and nothing else. */
function buildServiceListCheck(lab: Lab, subject: string, nodes: readonly LabNode[], waitMs: number): Check {
  const masterOnly = lab.services.filter((s) => s.suspends === 'table');
  // Services that exist only on the master are covered by their own table checks.
  const optional = [...findServicesAddedLater(lab, subject), ...masterOnly];
  const { untestedServices = [] } = lab;
  const ignored = [
    ...(untestedServices.length === 0 ? [] : [`untested: ${untestedServices.join(', ')}`]),
    ...(masterOnly.length === 0 ? [] : [`master-only: ${masterOnly.map((s) => s.name).join(', ')}`]),
  ];
  const label = ignored.length === 0 ? 'services' : `services (ignoring ${ignored.join('; ')})`;
  const describeEntries = (services: readonly VirtualService[]) =>
    deduplicateByTableEntry(services).map((s) => formatTableEntryKey(getTableEntryKey(s)));
  const getExpected = (d: LabNode) =>
    formatSorted([
      ...describeEntries(lab.services.filter((s) => !optional.includes(s))),
      ...new Set(getDirectorSnatRules(lab.snat, d.name).flatMap((rule) => getSnatMatchExpressions(d, rule))),
    ]);
  // A custom configuration may match a service with a wildcard-port or firewall mark entry.
  const createEntryMatcher = (table: ServiceTable) => {
    const matches = new Map<TableService | undefined, readonly VirtualService[]>();
    for (const service of lab.services) {
      const entry = findTableEntry(table, service)?.entry;
      matches.set(entry, [...(matches.get(entry) ?? []), service]);
    }
    return (entry: TableService) => describeEntries(matches.get(entry) ?? []);
  };
  const getActual = (table: ServiceTable) => {
    const getMatchedServices = createEntryMatcher(table);
    const describe = (s: TableService) => (s.protocol === 'match' ? [s.address] : getMatchedServices(s));
    // The lab file does not say how a custom configuration spells its SNAT rules.
    const ignoresSnat = lab.snat.length > 0 && nodes.some(hasCustomTable);
    const present = table.services
      .filter((s) => !ignoresSnat || s.protocol !== 'match')
      .flatMap((s) => (describe(s).length > 0 ? describe(s) : [formatTableEntryKey(s)]));
    const skipped = new Set([...describeEntries(optional), ...untestedServices]);
    return formatSorted(present.filter((s) => !skipped.has(s)));
  };
  const notes = (table: ServiceTable, director: string) => {
    const getMatchedServices = createEntryMatcher(table);
    return table.services.flatMap((s) => {
      const others = getMatchedServices(s).filter((name) => name !== formatTableEntryKey(s));
      return others.length > 0 ? [`${formatTableEntryKey(s)} on ${director} covers ${others.join(', ')}`] : [];
    });
  };
  const property = { id: 'table.services', label, isList: true, getExpected, notes };
  return buildPropertyCheck(subject, nodes, waitMs, property, getActual);
}

function hasCustomTable({ manual, keepalived }: LabNode): boolean {
  return manual || keepalived !== undefined;
}

/** Returns the match expressions that represent an SNAT rule in a director's table, if the lab generates them. */
function getSnatMatchExpressions(director: LabNode, rule: SnatRule): readonly string[] {
  if (hasCustomTable(director)) return [];
  return getDriver(director)
    .getExpectedSnatEntries(director, rule)
    .map((s) => s.address);
}

/**
 * Checks that the director's table contains an SNAT rule and no unexpected entries. Skipped if the driver does not list
 * SNAT rules.
 */
export function buildSnatTableChecks(lab: Lab, rule: SnatRule, waitMs: number): readonly Check[] {
  const vrrp = rule.backups && findVrrpInstanceByAddress(lab, rule.to);
  return buildDirectorSnatChecks(lab, rule, waitMs).map((check, i) => ({
    ...check,
    evaluate: (recording) => {
      const [active = rule] = vrrp ? getDirectorSnatRules([rule], getMaster(recording, vrrp).name) : [];
      return (buildDirectorSnatChecks(lab, active, waitMs)[i] ?? check).evaluate(recording);
    },
  }));
}

function buildDirectorSnatChecks(lab: Lab, rule: SnatRule, waitMs: number): readonly Check[] {
  const director = getNode(lab, rule.director);
  const shown = getDriver(director).getExpectedSnatEntries(director, rule);
  if (shown.length === 0) return [];
  if (hasCustomTable(director)) return [buildCustomSnatCheck(lab, rule, shown, waitMs)];
  const describe = (
    s: Pick<TableService, 'address' | 'scheduler'> & { readonly realServers: ExpectedSnatEntry['realServers'] },
  ) =>
    `${s.address} ${s.scheduler} → ${formatSorted(s.realServers.map((r) => `${formatEndpoint(r.address, r.port)} ${r.forward} ${r.weight}`)) || 'no address'}`;
  const property = { id: 'table.snat', label: 'SNAT services', getExpected: () => formatSorted(shown.map(describe)) };
  const addresses = shown.map((s) => s.address);
  const getActual = ({ services }: ServiceTable) =>
    formatSorted(services.filter((s) => addresses.includes(s.address)).map(describe)) || ABSENT;
  return [
    buildPropertyCheck(rule.name, [director], waitMs, property, getActual),
    buildServiceListCheck(lab, rule.name, [director], waitMs),
  ];
}

/** A custom configuration may spell a match otherwise, but backups too must translate each protocol to the address. */
function buildCustomSnatCheck(lab: Lab, rule: SnatRule, entries: readonly ExpectedSnatEntry[], waitMs: number): Check {
  const getProtocol = ({ address }: { readonly address: string }) => address.replace(/,.*/, '');
  const protocols = entries.map(getProtocol);
  const directors = getDirectors(lab).filter(({ name }) => getDirectorSnatRules([rule], name).length > 0);
  const label = `protocols translated to ${rule.to}`;
  const property = { id: 'table.snat', label, getExpected: () => formatSorted(protocols) };
  return buildPropertyCheck(rule.name, directors, waitMs, property, ({ services }) => {
    const active = services.filter((s) => s.realServers.some((r) => r.address === rule.to && r.weight > 0));
    return formatSorted(protocols.filter((protocol) => active.some((s) => getProtocol(s) === protocol)));
  });
}
