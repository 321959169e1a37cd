import type { CheckId } from '../../../core/model/checks.ts';
import { type Fact, toFact } from '../../../core/model/facts.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDirectors,
  getForwardingMode,
  getNode,
  getServiceDirectors,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getDirectorSnatRules, type SnatRule } from '../../../core/model/snat.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatFirstItems, formatList } from '../../../core/text/format.ts';
import type { ExpectedSnatEntry } from '../../../programs/drivers/driver.ts';
import { getDriver, getEffectiveTimeouts } from '../../../programs/drivers/index.ts';
import {
  deduplicateByTableEntry,
  findCandidateEntries,
  findTableEntry,
  formatTableEntryKey,
  getTableEntryKey,
  type ServiceTable,
  type TableRealServer,
  type TableService,
  type TableTimeouts,
} from '../../../programs/drivers/table-entry.ts';
import { createEntryCountersAction } from '../../actions/scheduling.ts';
import { getHealthCheckingDirectors, getMaster } from '../../analysis/directors.ts';
import { explainFailedRequests } from '../../analysis/requests.ts';
import { findResolvedEntry } from '../../analysis/tables.ts';
import { describeServiceEndpoints } from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf, type Stage } from '../check.ts';

/** How many existing entries to list when the expected one is missing. */
const MAX_ENTRIES_SHOWN = 5;

/** A property of a director's table. Expected and actual values are compared as strings. */
interface TableProperty {
  readonly id: CheckId;
  readonly label: string;
  /** The value is a list, so extra and missing items are reported individually. */
  readonly isList?: boolean;
  readonly getExpected: (director: LabNode) => string;
  readonly getActual: (table: ServiceTable) => string;
  /** Selects the directors to check. Defaults to all. */
  readonly selectDirectors?: (recording: Recording) => readonly LabNode[];
  /** Returns extra details to include in the result. */
  readonly notes?: (table: ServiceTable, director: string) => readonly string[];
}

type ShownServer = Pick<TableRealServer, 'address' | 'port' | 'forward' | 'weight' | 'upper' | 'lower'>;

/** What a table shows of a service, or should show according to the lab file. */
interface ShownEntry extends Pick<TableService, 'scheduler' | 'flags' | 'persistence'> {
  readonly mask?: number | undefined;
  readonly realServers: readonly ShownServer[];
  readonly timeouts: TableTimeouts | undefined;
}

interface EntryProperty extends Pick<TableProperty, 'id' | 'label' | 'isList'> {
  readonly describe: (entry: ShownEntry, service: VirtualService) => string;
}

const SERVER_PROPERTIES: readonly EntryProperty[] = [
  { id: 'table.servers', label: 'real servers', isList: true, describe: (entry) => describeServers(entry, () => '') },
  { id: 'table.weight', label: 'weights', describe: (entry) => describeServers(entry, (r) => r.weight) },
  { id: 'table.forward', label: 'forwarding method', describe: (entry) => describeServers(entry, (r) => r.forward) },
  { id: 'table.limits', label: 'connection limits', describe: (entry) => describeServers(entry, describeLimits) },
];

const SERVICE_PROPERTIES: readonly EntryProperty[] = [
  { id: 'table.scheduler', label: 'scheduler', describe: (entry) => entry.scheduler },
  { id: 'table.flags', label: 'flags', describe: (entry) => entry.flags.join(' ') },
  { id: 'table.persistence', label: 'persistence', describe: describePersistence },
  { id: 'table.timeouts', label: 'connection timeouts', describe: describeTimeouts },
];

function getExpectedEntry(lab: Lab, service: VirtualService, director: LabNode): ShownEntry {
  const driver = getDriver(director);
  const { scheduler, persistence } = service;
  const realServers = service.realServers.map((r) => {
    const { forward } = driver.getExpectedEntry({ ...service, mode: getForwardingMode(service, r) });
    return { ...r, forward, upper: 0, lower: 0, ...r.limit };
  });
  return {
    scheduler,
    flags: driver.getExpectedEntry(service).flags,
    persistence: (persistence?.timeoutMs ?? 0) / 1000,
    mask: persistence?.mask,
    realServers,
    timeouts: getEffectiveTimeouts(lab, driver),
  };
}

const ABSENT = 'no such service';

/** Lists the items of a list that another does not have. */
function subtractList(list: string, other: string): readonly string[] {
  const others = new Set(['', ...other.split(', ')]);
  return [...new Set(list.split(', '))].filter((item) => !others.has(item));
}

/** Describes the extra and missing items in a director's list. */
function describeListDifference({ name }: LabNode, expected: string, actual: string): readonly string[] {
  if (actual.startsWith(ABSENT)) return [];
  const extra = subtractList(actual, expected).join(', ');
  const missing = subtractList(expected, actual).join(', ');
  return [
    extra && `${name} has ${extra}, which is not in the lab file`,
    missing && `${name} is missing ${missing}`,
  ].filter(Boolean);
}

function listDifferenceFacts({ name }: LabNode, expected: string, actual: string): readonly Fact[] {
  if (actual.startsWith(ABSENT)) return [toFact('absent', name)];
  return [
    ...subtractList(actual, expected).map((item) => toFact('extra', name, item)),
    ...subtractList(expected, actual).map((item) => toFact('missing', name, item)),
  ];
}

function formatSorted(values: readonly string[]): string {
  return [...values].sort().join(', ');
}

function describeServers(entry: Pick<ShownEntry, 'realServers'>, detail: (r: ShownServer) => string | number): string {
  return formatSorted(entry.realServers.map((r) => `${formatEndpoint(r.address, r.port)} ${detail(r)}`.trim()));
}

function describeLimits({ upper, lower }: ShownServer): string {
  if (upper === undefined || lower === undefined) return 'unknown';
  if (upper === 0 && lower === 0) return 'unlimited';
  return `upper ${upper}, lower ${lower === 0 ? '3/4 of upper' : lower}`;
}

function describePersistence({ persistence: seconds = 0, mask }: ShownEntry, { vip }: VirtualService): string {
  const isPerAddress = mask === undefined || mask === (getAddressFamily(vip) === 4 ? 32 : 128);
  return seconds === 0 ? 'none' : `${Math.ceil(seconds)} s${isPerAddress ? '' : ` per /${mask} client network`}`;
}

function describeTimeouts({ timeouts }: ShownEntry): string {
  return timeouts ? `tcp ${timeouts.tcp} s, tcpfin ${timeouts.fin} s, udp ${timeouts.udp} s` : 'unknown';
}

/** Reports a missing entry and lists what the table has instead. */
function describeMissingEntry({ services }: ServiceTable): string {
  const listed = formatFirstItems(services.map(formatTableEntryKey), MAX_ENTRIES_SHOWN);
  return `${ABSENT}${listed === '' ? ' (the table is empty)' : ` (the table has ${listed})`}`;
}

/** Returns a check that each of these directors' tables has the expected value. */
function buildPropertyCheck(
  subject: string,
  nodes: readonly LabNode[],
  waitMs: number,
  property: TableProperty,
): Check {
  const { id, label, isList, getExpected, getActual, selectDirectors, notes } = property;
  const describe = (values: readonly string[], describeCommon: (value: string, names: string) => string) =>
    new Set(values.map((value) => value || 'none')).size > 1
      ? nodes.map(({ name }, i) => `${name}: ${values[i] || 'none'}`).join('; ')
      : describeCommon(values[0] || 'none', formatList(nodes.map(({ name }) => name)));
  const evaluate = (recording: Recording) => {
    const actual = nodes.map(({ name }) => getActual(recording.table(name)));
    const checked = (selectDirectors?.(recording) ?? nodes).map(({ name }) => name);
    const isCorrect = nodes.every((node, i) => actual[i] === getExpected(node) || !checked.includes(node.name));
    const facts = nodes.flatMap((node, i) =>
      checked.includes(node.name) ? listDifferenceFacts(node, getExpected(node), actual[i] ?? '') : [],
    );
    return {
      verdict: passIf(checked.length > 0 && isCorrect),
      ...(!isCorrect && { facts }),
      actual: [
        describe(actual, (value, names) => `${value} on ${names}`),
        ...(isList ? nodes.flatMap((n, i) => describeListDifference(n, getExpected(n), actual[i] ?? '')) : []),
        ...nodes.flatMap(({ name }) => notes?.(recording.table(name), name) ?? []),
      ].join('; '),
    };
  };
  const expected = `${label} on ${describe(nodes.map(getExpected), (value, names) => `${names}: ${value}`)}${selectDirectors ? '; directors without the VIP may differ' : ''}`;
  return { id, subject, expected, waitMs, evaluate };
}

/** Builds one check per table property of a service, plus one for unexpected services. */
export function buildTableChecks(lab: Lab, service: VirtualService, waitMs: number): readonly Check[] {
  const serviceList = buildServiceListCheck(lab, service.name, getServiceDirectors(lab, service), waitMs);
  return [...buildEntryChecks(lab, service, waitMs), serviceList];
}

/** Builds one check per table property of a service. */
export function buildEntryChecks(lab: Lab, service: VirtualService, waitMs: number): readonly Check[] {
  const directors = getServiceDirectors(lab, service);
  const build = ({ describe, ...property }: EntryProperty, isMasterOnly: boolean) =>
    buildPropertyCheck(service.name, directors, waitMs, {
      ...property,
      getExpected: (director) => describe(getExpectedEntry(lab, service, director), service),
      getActual: (table) => {
        const entry = findResolvedEntry(table, service);
        return entry ? describe({ ...entry, timeouts: table.timeouts }, service) : describeMissingEntry(table);
      },
      ...(isMasterOnly && { selectDirectors: (recording) => getHealthCheckingDirectors(recording, service) }),
    });
  const isReported = ({ id }: EntryProperty) =>
    id !== 'table.timeouts' || directors.every((d) => getDriver(d).reportsTimeouts);
  return [
    // A director without the VIP has a stale list of real servers, or an empty one with `alpha`.
    ...SERVER_PROPERTIES.map((property) => build(property, Boolean(service.suspends))),
    ...SERVICE_PROPERTIES.filter(isReported).map((property) => build(property, service.suspends === 'table')),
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
  const foreign = lab.services.filter((s) => !nodes.every((node) => getServiceDirectors(lab, s).includes(node)));
  const optional = [...findServicesAddedLater(lab, subject), ...masterOnly, ...foreign];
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
  const matchEntries = (table: ServiceTable) => {
    const matches = lab.services.map((service) => findTableEntry(table, service)?.entry);
    // Nothing in the table tells apart the marks that keepalived has chosen for two groups with the same servers.
    const isTwin = (entry: TableService, match: TableService | undefined, service: VirtualService) =>
      lab.hasDerivedScenario &&
      !service.entry &&
      entry.protocol === 'fwm' &&
      match?.protocol === 'fwm' &&
      describeServers(entry, () => '') === describeServers(match, () => '');
    return table.services.map((entry) => {
      const covered = describeEntries(
        lab.services.filter((service, i) => matches[i] === entry || isTwin(entry, matches[i], service)),
      );
      return { ...entry, key: formatTableEntryKey(entry), covered };
    });
  };
  const getActual = (table: ServiceTable) => {
    // The lab file does not say how a custom configuration spells its SNAT rules.
    const ignoresSnat = lab.snat.length > 0 && nodes.some(hasCustomTable);
    const present = matchEntries(table).flatMap(({ protocol, address, key, covered }) => {
      if (protocol === 'match') return ignoresSnat ? [] : address;
      return covered.length > 0 ? covered : key;
    });
    const skipped = new Set([...describeEntries(optional), ...untestedServices]);
    return formatSorted([...new Set(present)].filter((s) => !skipped.has(s)));
  };
  const notes = (table: ServiceTable, director: string) =>
    matchEntries(table).flatMap(({ key, covered }) => {
      const others = covered.filter((name) => name !== key);
      return others.length > 0 ? `${key} on ${director} covers ${others.join(', ')}` : [];
    });
  const property = { id: 'table.services', label, isList: true, getExpected, getActual, notes } as const;
  const check = buildPropertyCheck(subject, nodes, waitMs, property);
  if (!lab.hasDerivedScenario || !nodes.every((node) => node.keepalived ?? node.tableManager)) return check;
  // The services come from the directors' own files, so a further one is no mistake, but one that lvslab has not read.
  const evaluate = (recording: Recording): Evaluation => {
    const lists = nodes.map((node) => ({
      node,
      expected: getExpected(node),
      actual: getActual(recording.table(node.name)),
    }));
    const lacksService = lists.some(({ expected, actual }) => subtractList(expected, actual).length > 0);
    const unknown = lists.flatMap(({ node, expected, actual }) =>
      subtractList(actual, expected).map((key) => `${node.name} has ${key}`),
    );
    if (lacksService || unknown.length === 0) return check.evaluate(recording);
    return {
      verdict: 'inconclusive',
      actual: `not tested: ${formatList(unknown)}, which lvslab did not find in the files`,
    };
  };
  return { ...check, evaluate };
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
  const describe = (entry: ExpectedSnatEntry) =>
    `${entry.address} ${entry.scheduler} → ${describeServers(entry, (r) => `${r.forward} ${r.weight}`) || 'no address'}`;
  const addresses = shown.map((s) => s.address);
  const check = buildPropertyCheck(rule.name, [director], waitMs, {
    id: 'table.snat',
    label: 'SNAT services',
    getExpected: () => formatSorted(shown.map(describe)),
    getActual: ({ services }) =>
      formatSorted(services.filter((s) => addresses.includes(s.address)).map(describe)) || ABSENT,
  });
  return [check, buildServiceListCheck(lab, rule.name, [director], waitMs)];
}

/** A custom configuration may spell a match otherwise, but backups too must translate each protocol to the address. */
function buildCustomSnatCheck(lab: Lab, rule: SnatRule, entries: readonly ExpectedSnatEntry[], waitMs: number): Check {
  const getProtocol = ({ address }: { readonly address: string }) => address.replace(/,.*/, '');
  const protocols = entries.map(getProtocol);
  const directors = getDirectors(lab).filter(({ name }) => getDirectorSnatRules([rule], name).length > 0);
  const getActual = ({ services }: ServiceTable) => {
    const active = services.filter((s) => s.realServers.some((r) => r.address === rule.to && r.weight > 0));
    return formatSorted(protocols.filter((protocol) => active.some((s) => getProtocol(s) === protocol)));
  };
  const label = `protocols translated to ${rule.to}`;
  const property = { id: 'table.snat', label, getExpected: () => formatSorted(protocols), getActual } as const;
  return buildPropertyCheck(rule.name, directors, waitMs, property);
}

const MATCH_CONNECTION_COUNT = 4;

function countEntryConnections(tables: readonly ServiceTable[], key: string): number {
  return tables
    .flatMap((table) => table.services.filter((entry) => formatTableEntryKey(entry) === key))
    .flatMap((entry) => entry.realServers)
    .reduce((sum, r) => sum + r.activeConnections + r.inactiveConnections, 0);
}

/**
 * Uses connection counters to check which table entry matches a service's traffic. Without this, an unset firewall mark
 * or a shadowed entry would only show up as an unresponsive service. The check is planned only if the entry is not
 * obvious, because it is custom or covers several ports.
 */
export function planTableEntryChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const directors = getDirectors(lab);
  const isCustom = directors.some((d) => hasCustomTable(d) || d.setup !== undefined);
  const isCountable = !service.ops && directors.every((d) => getDriver(d).supportsMultiPortEntries);
  if (!isCountable || (!isCustom && service.entry === undefined)) return [];
  const action = createEntryCountersAction(service, MATCH_CONNECTION_COUNT);
  const evaluate = (recording: Recording): Evaluation => {
    const { batch, before, after } = recording.result(action).value;
    const matches = after.flatMap((table) => findCandidateEntries(table, service));
    const candidates = new Set(matches.map(({ entry }) => formatTableEntryKey(entry)));
    const added = [...new Set(after.flatMap((table) => table.services.map(formatTableEntryKey)))]
      .map((key) => [key, countEntryConnections(after, key) - countEntryConnections(before, key)] as const)
      .filter(([, n]) => n > 0);
    const matched = findMatchedEntry(candidates, new Map(added));
    const summary = `of ${MATCH_CONNECTION_COUNT} connections, ${added.map(([key, n]) => `${n} matched ${key}`).join(', ') || 'none matched an entry'} on ${batch.directors.join(', ')}`;
    if (matched) return { verdict: 'passed', actual: summary + describeEntryScope(service, matched), value: matched };
    const actual = summary + diagnoseUnmatched(lab, service, candidates);
    const facts = [
      toFact('candidates', ...[...candidates].sort()),
      ...added.map(([key]) => toFact('matched', key)),
      ...batch.directors.map((name) => toFact('director', name)),
    ];
    return { verdict: 'failed', actual, facts, ...explainFailedRequests(lab, [batch]) };
  };
  const expected = `connections to ${describeServiceEndpoints(service)} match table entry ${formatTableEntryKey(getTableEntryKey(service))}${service.entry ? '' : ', a wildcard-port entry for the VIP, or a firewall mark entry'}`;
  const check = { id: 'table.match', subject: service.name, expected, waitMs: 2000, evaluate } as const;
  return [{ actions: [action], checks: [check] }];
}

/**
 * Returns the candidate entry that matched most of the connections. A majority is enough, because a client that gets no
 * response gives up early.
 */
export function findMatchedEntry(
  candidates: ReadonlySet<string>,
  connectionCounts: ReadonlyMap<string, number>,
): string | undefined {
  return [...connectionCounts].find(([entry, n]) => candidates.has(entry) && n > MATCH_CONNECTION_COUNT / 2)?.[0];
}

/** Notes when an entry matches more traffic than the lab file declares. */
function describeEntryScope({ vip, port, entry }: VirtualService, matchedEntry: string): string {
  if (entry !== undefined) return '';
  if (matchedEntry.startsWith('fwm')) return `; the entry matches all packets with this mark`;
  return matchedEntry.endsWith(':0')
    ? `; the entry matches every port of ${vip}, but the lab only tests port ${port} (set port: 0 to cover all ports)`
    : '';
}

/** Explains why none of a service's entries matched its connections. */
function diagnoseUnmatched(lab: Lab, { entry }: VirtualService, candidates: ReadonlySet<string>): string {
  if (candidates.size === 0) return '; the tables have no entry for the service';
  const usesMark = [...candidates].some((c) => c.startsWith('fwm'));
  if (!usesMark) return '';
  const scriptedDirectors = getDirectors(lab).filter((d) => d.setup !== undefined);
  const hint = scriptedDirectors.map((d) => `the setup script of ${d.name} must set it`).join(', ');
  return `; its packets do not have ${entry?.kind === 'mark' ? `mark ${entry.mark}` : 'the mark'}${hint === '' ? '' : `: ${hint}`}`;
}
