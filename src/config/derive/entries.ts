// Merges the derived entries with the lab file, and leaves out those that the model cannot hold.

import { formatConfigLocation } from '../../programs/common/notes.ts';
import { CUSTOM_BUILD_DRIVER } from '../../programs/drivers/index.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import { type DeclaredEntries, type Entries, mergeEntry } from '../declarations.ts';
import { LabErrors, toRawLab } from '../load.ts';
import { isSameEndpoint } from '../resolve/app.ts';
import type { RawLab } from '../schema/lab.ts';
import type { DeriveContext, DerivedEntry } from './context.ts';
import { deriveDirectorKeys } from './nodes.ts';

type DeclaredEntry = NonNullable<DeclaredEntries[keyof Entries]>[string];

/** Gives each entry the name and the values of the lab file's entry for the same thing. */
export function mergeDeclarations(
  entries: readonly DerivedEntry[],
  { file, source }: DeriveContext,
): readonly DerivedEntry[] {
  const used = new Set<object>();
  return entries.map((entry): DerivedEntry => {
    const { section, value, location } = entry;
    const isSame = (name: string, own: DeclaredEntry) =>
      'vip' in own && own.vip !== undefined
        ? value && 'vip' in value && isSameEndpoint({ ...own, vip: own.vip }, value)
        : name === entry.name;
    const [name, declared] =
      Object.entries<DeclaredEntry>(file[section] ?? {}).find(([key, own]) => !used.has(own) && isSame(key, own)) ?? [];
    if (name === undefined || !declared) return entry;
    used.add(declared);
    const origin = location ? formatConfigLocation(location) : 'the files';
    return {
      ...entry,
      name,
      ...(value && mergeEntry(source, [section, name], value, declared, origin)),
      // The user's own request may get past what stops the lab's.
      obstacle: entry.backends && 'request' in declared ? undefined : entry.obstacle,
      reachesStandIns: entry.reachesStandIns === true && !('response' in declared),
      isDeclared: Object.keys(declared).some((key) => !['vip', 'port', 'protocol', 'mark'].includes(key)),
    };
  });
}

function isTested({ obstacle, subject }: DerivedEntry, { accepted }: DeriveContext): boolean {
  return obstacle === undefined && !accepted.includes(subject);
}

/** Lists the virtual servers whose entries are tested. Those entries come first, in the same order. */
export function listTestedServices(
  entries: readonly DerivedEntry[],
  context: DeriveContext,
): readonly VirtualServerConfig[] {
  return context.cluster.services.filter((_, i) => entries[i] && isTested(entries[i], context));
}

/**
 * Repeats an attempt until it rejects no further entry. Without a service, for example, its instance may have an address
 * that no client can reach. What keepalived accepts but the model does not is not the user's error. It cannot be tested.
 * @returns The entries, of which each rejected one has an obstacle, and the result and errors of the last attempt.
 */
export function retryWithoutRejected<T>(
  entries: readonly DerivedEntry[],
  context: DeriveContext,
  attempt: (entries: readonly DerivedEntry[], errors: LabErrors) => T,
): { readonly entries: readonly DerivedEntry[]; readonly result: T; readonly errors: LabErrors } {
  const getKey = ({ section, name }: DerivedEntry) => `${section}.${name}`;
  const errors = new LabErrors(
    context.source,
    entries.filter((e) => isTested(e, context) && !e.isDeclared).map(getKey),
  );
  const result = attempt(entries, errors);
  if (errors.rejections.size === 0) return { entries, result, errors };
  const vetted = entries.map((e) => ({ ...e, obstacle: e.obstacle ?? errors.rejections.get(getKey(e)) }));
  return retryWithoutRejected(vetted, context, attempt);
}

/** Returns the sections with the entries that are tested, followed by those that only the lab file has. */
export function collectEntries<T extends DeclaredEntries>(
  file: T,
  entries: readonly DerivedEntry[],
  context: DeriveContext,
) {
  const collect = <Section extends keyof Entries>(section: Section) => {
    const own = entries.filter((entry) => entry.section === section);
    const others = Object.entries(file[section] ?? {}).filter(([name]) => !own.some((entry) => entry.name === name));
    const tested = own.filter((entry) => isTested(entry, context)).map(({ name, value }) => [name, value]);
    return Object.fromEntries([...tested, ...others]) as T[Section];
  };
  return { services: collect('services'), snat: collect('snat'), vrrp: collect('vrrp') };
}

/** Returns the resolver's input. Entries that are not tested may still be in the directors' tables. */
export function buildRawLab(valid: Entries, entries: readonly DerivedEntry[], context: DeriveContext): RawLab {
  const {
    file,
    cluster: { directors },
  } = context;
  const services = listTestedServices(entries, context);
  const needsDpvs = services.some(
    (s) => Object.keys(s.dpvs).length > 0 || s.realServers.some((r) => r.address.family !== s.vip.family),
  );
  const ownDriver = directors.find(({ config }) => config.driver)?.config.driver;
  // DPVS takes its timeouts from dpvs.conf.
  const timeouts =
    services[0] && !directors.some(({ dpvsConf }) => dpvsConf) ? directors[0]?.config.timeouts : undefined;
  const loadsOwnTable = directors.some(({ conf, config }) => conf ?? config.script);
  const untested = new Set([
    ...context.accepted,
    ...entries.flatMap((entry) =>
      entry.section === 'services' && !isTested(entry, context) && (loadsOwnTable || entry.backends)
        ? entry.subject
        : [],
    ),
  ]);
  const nodes = Object.entries(file.nodes).map(([name, node]) => {
    const director = directors.find((d) => d.name === name && d.config.file !== '');
    return [name, director ? deriveDirectorKeys(director, services, node, context) : node] as const;
  });
  return toRawLab({
    driver: ownDriver ?? (needsDpvs ? CUSTOM_BUILD_DRIVER : undefined),
    timeouts: timeouts && { tcp: timeouts.tcpMs, fin: timeouts.finMs, udp: timeouts.udpMs },
    ...file,
    ...collectEntries(valid, entries, context),
    nodes: Object.fromEntries(nodes),
    untested: [...untested],
  });
}
