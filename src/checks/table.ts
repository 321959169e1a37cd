import type { ExpectedSnatEntry } from '../drivers/driver.ts';
import { distinctEntries, entryName, entryWords, findEntry, rowsAsAnswered } from '../drivers/entry.ts';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable, TableRealServer, TableService, TableTimeouts } from '../drivers/service-table.ts';
import { timeoutsOf } from '../drivers/timeouts.ts';
import type { Lab } from '../model/lab.ts';
import { directors, familyOf, modeOf, nodeOf, realName } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Persistence, RealServer, Service } from '../model/service.ts';
import type { SnatRule } from '../model/snat.ts';
import { isCommanded } from '../model/step.ts';
import { endpoint } from '../net/cidr.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { checkersOf } from './health.ts';
import type { Observation } from './observation.ts';

/** How many existing entries to list when the expected one is missing. */
const SHOWN = 5;

/**
 * Returns a service's table entry, filling in the real servers' ports where the entry preserves the destination port.
 */
function entryOf(table: ServiceTable, service: Service): TableService | undefined {
  const found = findEntry(table, service);
  return found && { ...found.entry, reals: rowsAsAnswered(found) };
}

/** Reads a real server's weight on each running director. The weight is `none` if the server is not in the table. */
export async function weightsOf(
  bed: Testbed,
  service: Service,
  node: string,
  on: readonly LabNode[] = directors(bed.lab),
): Promise<readonly { readonly director: string; readonly weight: number | 'none' }[]> {
  const own = service.reals.find((r) => realName(r) === node) ?? service.reals.find((r) => r.node === node);
  return Promise.all(
    on
      .filter((d) => bed.running.nodes.get(d.name)?.running)
      .map(async (d) => {
        const reals = entryOf(await bed.control(d.name).servers(), service)?.reals ?? [];
        const entry = reals.find((r) => r.address === own?.address && r.port === own.port);
        return { director: d.name, weight: entry?.weight ?? 'none' };
      }),
  );
}

/** A property of a service in a director's table. Expected and actual values are compared as strings. */
interface TableProperty {
  readonly id: string;
  readonly what: string;
  /** The value is a list, so extra and missing items are reported individually. */
  readonly listed?: boolean;
  readonly wanted: (director: LabNode) => string;
  readonly of: (entry: TableService, table: ServiceTable) => string;
  /** Selects the directors to check. Defaults to all. */
  readonly judged?: (bed: Testbed) => readonly LabNode[];
  /** Returns extra details to include in the result. */
  readonly notes?: (table: ServiceTable, director: string) => readonly string[];
}

/** Returns all properties that a director's table shows of a service. */
function aspects(lab: Lab, service: Service): readonly TableProperty[] {
  const wanted = (words: (r: RealServer) => string) => () => sorted(service.reals.map((r) => words(r)));
  const of = (words: (r: TableRealServer) => string) => (entry: TableService) =>
    sorted(entry.reals.map((r) => words(r)));
  const at = (r: { address: string; port: number }) => endpoint(r.address, r.port);
  // A director without the VIP has a stale list of real servers, or an empty one with `alpha`.
  const suspended = service.suspends ? { judged: (bed: Testbed) => checkersOf(bed, service) } : {};
  const all: readonly TableProperty[] = [
    { id: 'table.servers', what: 'real servers', listed: true, wanted: wanted(at), of: of(at), ...suspended },
    {
      ...suspended,
      id: 'table.weight',
      what: 'weights',
      wanted: wanted((r) => `${at(r)} ${r.weight}`),
      of: of((r) => `${at(r)} ${r.weight}`),
    },
    {
      ...suspended,
      id: 'table.forward',
      what: 'forwarding method',
      wanted: (d) =>
        sorted(
          service.reals.map((r) => `${at(r)} ${driverOf(d).shows({ ...service, mode: modeOf(service, r) }).forward}`),
        ),
      of: of((r) => `${at(r)} ${r.forward}`),
    },
    {
      ...suspended,
      id: 'table.limits',
      what: 'connection limits',
      wanted: wanted((r) => `${at(r)} ${limitWords({ upper: r.limit?.upper ?? 0, lower: r.limit?.lower ?? 0 })}`),
      of: of((r) => `${at(r)} ${limitWords(r)}`),
    },
    { id: 'table.scheduler', what: 'scheduler', wanted: () => service.scheduler, of: (entry) => entry.scheduler },
    {
      id: 'table.flags',
      what: 'flags',
      wanted: (d) => flagWords(driverOf(d).shows(service)),
      of: flagWords,
    },
    {
      id: 'table.persistence',
      what: 'persistence',
      wanted: () => persistenceWords(service, service.persistence),
      of: ({ persistence, mask }) =>
        persistenceWords(
          service,
          persistence === undefined ? undefined : { time: persistence * 1000, mask: mask ?? wholeMask(service) },
        ),
    },
    ...(directors(lab).every((d) => driverOf(d).tellsTimeouts) ? [timeoutAspect(lab)] : []),
  ];
  return service.suspends === 'table' ? all.map((aspect) => ({ ...aspect, ...suspended })) : all;
}

function timeoutAspect(lab: Lab): TableProperty {
  return {
    id: 'table.timeouts',
    what: 'connection timeouts',
    wanted: (d) => timeoutWords(timeoutsOf(lab, driverOf(d))),
    of: (_, { timeouts }) => (timeouts ? timeoutWords(timeouts) : 'unknown'),
  };
}

const ABSENT = 'no such service';

/** Describes the extra and missing items in a director's list. */
function moreWords(director: LabNode, wanted: string, seen: string): readonly string[] {
  if (seen.startsWith(ABSENT)) return [];
  const [right, has] = [wanted, seen].map((list) => list.split(', ').filter((entry) => entry !== ''));
  const only = (these: readonly string[] = [], others: readonly string[] = []) =>
    these.filter((entry) => !others.includes(entry)).join(', ');
  const [more, less] = [only(has, right), only(right, has)];
  return [
    ...(more === '' ? [] : [`${director.name} has ${more}, which is not in the lab file`]),
    ...(less === '' ? [] : [`${director.name} is missing ${less}`]),
  ];
}

function sorted(values: readonly string[]): string {
  return [...values].sort().join(', ');
}

function flagWords({ flags }: { readonly flags: readonly string[] }): string {
  return flags.join(' ') || 'none';
}

function limitWords({ upper, lower }: Pick<TableRealServer, 'upper' | 'lower'>): string {
  if (upper === undefined || lower === undefined) return 'unknown';
  if (upper === 0 && lower === 0) return 'none';
  return `upper ${upper}, lower ${lower === 0 ? '3/4 of upper' : lower}`;
}

function wholeMask({ vip }: Service): number {
  return familyOf(vip) === 4 ? 32 : 128;
}

function persistenceWords(service: Service, persistence: Persistence | undefined): string {
  if (!persistence) return 'none';
  const whose = persistence.mask === wholeMask(service) ? '' : ` per /${persistence.mask} client network`;
  return `${Math.ceil(persistence.time / 1000)} s${whose}`;
}

function timeoutWords({ tcp, fin, udp }: TableTimeouts): string {
  return `tcp ${tcp} s, tcpfin ${fin} s, udp ${udp} s`;
}

/** Reports a missing entry and lists what the table has instead. */
function absentWords({ services }: ServiceTable): string {
  const some = services.slice(0, SHOWN).map(entryWords).join(', ');
  const more = services.length > SHOWN ? ` and ${services.length - SHOWN} more` : '';
  return `${ABSENT}${some === '' ? ' (the table is empty)' : ` (the table has ${some}${more})`}`;
}

function isOne(all: readonly string[]): boolean {
  return all.every((s) => s === all[0]);
}

function eachWords(names: readonly string[], words: readonly string[]): string {
  return names.map((n, i) => `${n}: ${words[i]}`).join('; ');
}

/** Returns a check that each of these directors' tables has the expected value. */
function saysCheck(
  subject: string,
  nodes: readonly LabNode[],
  within: number,
  { id, what, wanted, listed, judged, notes = () => [] }: Omit<TableProperty, 'of'>,
  of: (table: ServiceTable) => string,
): CheckSpec {
  const names = nodes.map((n) => n.name);
  const promised = nodes.map((n) => wanted(n) || 'none');
  const judge = (bed: Testbed, tables: readonly ServiceTable[]): Observation => {
    const seen = tables.map(of);
    const more = [
      ...(listed ? nodes.flatMap((n, i) => moreWords(n, wanted(n), seen[i] ?? '')) : []),
      ...tables.flatMap((table, i) => notes(table, names[i] ?? '')),
    ];
    const those = judged?.(bed) ?? nodes;
    const shown = seen.map((value) => value || 'none');
    return {
      ok: those.length > 0 && nodes.every((n, i) => seen[i] === wanted(n) || !those.includes(n)),
      seen: [isOne(shown) ? `${shown[0]} on ${names.join(' and ')}` : eachWords(names, shown), ...more].join('; '),
      evidence: names.map((n) => `table-${n}.json`),
    };
  };
  return {
    id,
    subject,
    promise: `${what} on ${isOne(promised) ? `${names.join(' and ')}: ${promised[0]}` : eachWords(names, promised)}${judged ? '; directors without the VIP may differ' : ''}`,
    within,
    every: 250,
    look: async (bed) => {
      const earlier = judge(bed, await Promise.all(names.map((name) => bed.table(name, { shared: true }))));
      return earlier.ok ? earlier : judge(bed, await Promise.all(names.map((name) => bed.table(name))));
    },
  };
}

/**
 * Builds one check per table property of a service, plus one for unexpected services. Skips unbalanced services, which
 * directors serve directly.
 */
export function tableChecks(lab: Lab, service: Service, within: number): readonly CheckSpec[] {
  if (service.unbalanced) return [];
  return [
    ...aspects(lab, service).map((aspect) =>
      saysCheck(service.name, directors(lab), within, aspect, (table) => {
        const entry = entryOf(table, service);
        return entry ? aspect.of(entry, table) : absentWords(table);
      }),
    ),
    servicesCheck(lab, service.name, directors(lab), within),
  ];
}

/**
 * Returns the services that may not be in the table yet during the contract of `subject`, because a command runs on a
 * director with a custom configuration before their own first contract.
 */
export function laterServices(lab: Lab, subject: string): readonly Service[] {
  const first = (name: string) => lab.scenario.findIndex((s) => s.kind === 'contract' && s.service === name);
  const own = directors(lab).filter((d) => d.keepalived !== undefined);
  const at = first(subject);
  return lab.services.filter((service) => {
    const between = lab.scenario.slice(at, Math.max(at, first(service.name)));
    return own.some((d) => isCommanded(d, between));
  });
}

/** Returns the check that the tables of these directors hold the lab's services and SNAT rules, and nothing else. */
function servicesCheck(lab: Lab, subject: string, nodes: readonly LabNode[], within: number): CheckSpec {
  const moving = lab.services.filter((s) => s.suspends === 'table');
  // Services that exist only on the master are covered by their own table checks.
  const later = [...laterServices(lab, subject), ...moving];
  const { untested = [] } = lab;
  const beside = [
    ...(untested.length === 0 ? [] : [`untested: ${untested.join(', ')}`]),
    ...(moving.length === 0 ? [] : [`master-only: ${moving.map((s) => s.name).join(', ')}`]),
  ];
  const what = beside.length === 0 ? 'services' : `services (ignoring ${beside.join('; ')})`;
  const named = (services: readonly Service[]) => distinctEntries(services).map((s) => entryWords(entryName(s)));
  const wanted = (d: LabNode) =>
    sorted([
      ...named(lab.services.filter((s) => !later.includes(s))),
      ...new Set(lab.snat.filter((rule) => rule.director === d.name).flatMap((rule) => shownOf(d, rule))),
    ]);
  // A custom configuration may match a service with a wildcard-port or firewall mark entry.
  const takenBy = (table: ServiceTable) => {
    const takers = lab.services.map((own) => ({ own, entry: findEntry(table, own)?.entry }));
    return (entry: TableService) => named(takers.filter((t) => t.entry === entry).map((t) => t.own));
  };
  const of = (table: ServiceTable) => {
    const taken = takenBy(table);
    const words = (s: TableService) => (s.protocol === 'match' ? [s.address] : taken(s));
    const there = table.services.flatMap((s) => (words(s).length > 0 ? words(s) : [entryWords(s)]));
    return sorted(there.filter((s) => !named(later).includes(s) && !untested.includes(s)));
  };
  const notes = (table: ServiceTable, director: string) => {
    const taken = takenBy(table);
    return table.services.flatMap((s) => {
      const others = taken(s).filter((own) => own !== entryWords(s));
      return others.length > 0 ? [`${entryWords(s)} on ${director} covers ${others.join(', ')}`] : [];
    });
  };
  const check = saysCheck(subject, nodes, within, { id: 'table.services', what, listed: true, wanted, notes }, of);
  return { ...check, look: (bed) => bed.shared(`${check.id} ${check.promise}`, () => check.look(bed)) };
}

/** Returns the match expressions that represent an SNAT rule in a director's table. */
function shownOf(director: LabNode, rule: SnatRule): readonly string[] {
  return driverOf(director)
    .showsSnat(director, rule)
    .map((s) => s.address);
}

/**
 * Checks that the director's table contains an SNAT rule and no unexpected entries. Skipped if the driver does not list
 * SNAT rules.
 */
export function snatTableChecks(lab: Lab, rule: SnatRule, within: number): readonly CheckSpec[] {
  const director = nodeOf(lab, rule.director);
  const shown = driverOf(director).showsSnat(director, rule);
  if (shown.length === 0) return [];
  const words = (s: Pick<TableService, 'address' | 'scheduler'> & { readonly reals: ExpectedSnatEntry['reals'] }) =>
    `${s.address} ${s.scheduler} → ${sorted(s.reals.map((r) => `${endpoint(r.address, r.port)} ${r.forward} ${r.weight}`)) || 'no address'}`;
  const aspect = { id: 'table.snat', what: 'SNAT services', wanted: () => sorted(shown.map(words)) };
  const addresses = shown.map((s) => s.address);
  const of = ({ services }: ServiceTable) =>
    sorted(services.filter((s) => addresses.includes(s.address)).map(words)) || ABSENT;
  return [saysCheck(rule.name, [director], within, aspect, of), servicesCheck(lab, rule.name, [director], within)];
}
