import { fail } from '../../core/errors/result.ts';
import { formatConfigLocation } from '../../programs/common/notes.ts';
import { CUSTOM_BUILD_DRIVER } from '../../programs/drivers/index.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import { type DeclaredEntries, type Entries, mergeEntry, validateEntries } from '../declarations.ts';
import { LabErrors, toRawLab } from '../load.ts';
import { isSameEndpoint } from '../resolve/app.ts';
import { resolveModel } from '../resolve/lab.ts';
import type { Resolver } from '../resolve/resolver.ts';
import type { RawLab } from '../schema/lab.ts';
import type { DeriveContext, DerivedEntry } from './context.ts';
import { deriveDirectorKeys } from './nodes.ts';

type DeclaredEntry = NonNullable<DeclaredEntries[keyof Entries]>[string];

/** Gives each entry the name and the values of the lab file's entry for the same thing. */
export function mergeDeclarations(entries: readonly DerivedEntry[], { file, source }: DeriveContext) {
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

/** Resolves the nodes. `services` are the virtual servers that the lab tests. */
type Prepare = (raw: RawLab, errors: LabErrors, services: readonly VirtualServerConfig[]) => Resolver;

/**
 * Resolves the lab until no further entry is rejected. What keepalived accepts but the model does not is not the user's
 * error. It cannot be tested, and neither can the entries that relied on it.
 * @returns The last result, and the entries, of which each rejected one has an obstacle.
 */
export function resolveWithoutRejected(entries: readonly DerivedEntry[], context: DeriveContext, prepare: Prepare) {
  const getKey = ({ section, name }: DerivedEntry) => `${section}.${name}`;
  const tested = entries.filter((entry) => isTested(entry, context));
  const errors = new LabErrors(context.source, tested.filter(({ isDeclared }) => !isDeclared).map(getKey));
  const collect = (section: keyof Entries) => {
    const isDerived = (name: string) => entries.some((entry) => entry.section === section && entry.name === name);
    const own = tested.filter((entry) => entry.section === section).map(({ name, value }) => [name, value]);
    const others = Object.entries(context.file[section] ?? {}).filter(([name]) => !isDerived(name));
    return Object.fromEntries([...own, ...others]);
  };
  const valid = validateEntries(errors, {
    services: collect('services'),
    snat: collect('snat'),
    vrrp: collect('vrrp'),
  });
  // The entries of the virtual servers come first, in the same order.
  const services = context.cluster.services.filter((_, i) => entries[i] && isTested(entries[i], context));
  const raw = valid && buildRawLab(valid, entries, services, context);
  const result = raw ? resolveModel(prepare(raw, errors, services)) : fail(errors.list());
  if (errors.rejections.size === 0) return { result, entries };
  const vetted = entries.map((e) => ({ ...e, obstacle: e.obstacle ?? errors.rejections.get(getKey(e)) }));
  return resolveWithoutRejected(vetted, context, prepare);
}

/** Returns the resolver's input. Entries that are not tested may still be in the directors' tables. */
function buildRawLab(
  valid: Entries,
  entries: readonly DerivedEntry[],
  services: readonly VirtualServerConfig[],
  context: DeriveContext,
): RawLab {
  const { directors } = context.cluster;
  const needsDpvs = services.some(
    (s) => Object.keys(s.dpvs).length > 0 || s.realServers.some((r) => r.address.family !== s.vip.family),
  );
  const ownDriver = directors.find(({ config }) => config.driver)?.config.driver;
  // DPVS takes its timeouts from dpvs.conf.
  const timeouts =
    services[0] && !directors.some(({ dpvsConf }) => dpvsConf) ? directors[0]?.config.timeouts : undefined;
  const loadsOwnTable = directors.some(({ conf, config }) => conf ?? config.script);
  const untested = entries
    .filter((entry) => entry.section === 'services' && !isTested(entry, context) && (loadsOwnTable || entry.backends))
    .map(({ subject }) => subject);
  const nodes = Object.entries(context.file.nodes).map(([name, node]) => {
    const director = directors.find((d) => d.name === name && d.config.file !== '');
    return [name, director ? deriveDirectorKeys(director, services, node, context) : node] as const;
  });
  return toRawLab({
    driver: ownDriver ?? (needsDpvs ? CUSTOM_BUILD_DRIVER : undefined),
    timeouts: timeouts && { tcp: timeouts.tcpMs, fin: timeouts.finMs, udp: timeouts.udpMs },
    ...context.file,
    ...valid,
    nodes: Object.fromEntries(nodes),
    untested: [...new Set([...context.accepted, ...untested])],
  });
}
