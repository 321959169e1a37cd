import { fail } from '../../core/errors/result.ts';
import type { Protocol } from '../../core/model/keywords.ts';
import { isLinkLocal } from '../../core/net/cidr.ts';
import { formatConfigLocation } from '../../programs/common/notes.ts';
import { CUSTOM_BUILD_DRIVER } from '../../programs/drivers/index.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import {
  type DeclaredEntries,
  type DeclaredInstance,
  type DeclaredLab,
  type DeclaredService,
  type Entries,
  hasWholeDeclarations,
  isWholeInstance,
  isWholeService,
  listDeclaredAddresses,
  mergeEntry,
  validateEntries,
} from '../declarations.ts';
import { type Cluster, findUnusedName, type SharedVrrpInstance } from '../import/cluster.ts';
import { LabErrors, toRawLab } from '../load.ts';
import { isSameEndpoint } from '../resolve/app.ts';
import { resolveModel } from '../resolve/lab.ts';
import type { Resolver } from '../resolve/resolver.ts';
import type { RawLab } from '../schema/lab.ts';
import type { DeriveContext, DerivedEntry } from './context.ts';
import { deriveDirectorKeys } from './nodes.ts';

type DeclaredEntry = NonNullable<DeclaredEntries[keyof Entries]>[string];

/** Gives the VRRP instances the names under which the lab file declares their addresses, or else their names or IDs. */
export function withDeclaredNames(cluster: Cluster, file: DeclaredLab): Cluster {
  const unmatched = new Map(Object.entries(file.vrrp ?? {}));
  const names = new Map<SharedVrrpInstance, string>();
  const match = (isSame: (shared: SharedVrrpInstance, name: string, declared: DeclaredInstance) => boolean) => {
    for (const shared of cluster.sharedInstances.filter((one) => !names.has(one))) {
      const [name] = [...unmatched].find((pair) => isSame(shared, ...pair)) ?? [];
      if (name !== undefined && unmatched.delete(name)) names.set(shared, name);
    }
  };
  match(({ instance }, _, declared) =>
    instance.vips.some(
      ({ address }) => !isLinkLocal(address) && listDeclaredAddresses(declared, file).includes(address.text),
    ),
  );
  match((shared, name) => shared.name === name);
  match(({ instance }, _, declared) => instance.id === declared.id);
  const declaredNames = Object.keys(file.vrrp ?? {});
  const taken = [...declaredNames, ...cluster.sharedInstances.map(({ name }) => name)];
  const toUndeclared = (name: string) => (declaredNames.includes(name) ? findUnusedName(`${name}_`, taken, 2) : name);
  const sharedInstances = cluster.sharedInstances.map((shared) => ({
    ...shared,
    name: names.get(shared) ?? toUndeclared(shared.name),
  }));
  return { ...cluster, sharedInstances };
}

/** Finds the declaration of a virtual server, if that has a mode and real servers. */
export function findWholeService(file: DeclaredLab, { vip, port, protocol }: VirtualServerConfig) {
  const endpoint = { vip: vip.text, port, protocol: protocol as Protocol };
  return Object.values(file.services ?? {}).find(
    (declared) => isWholeService(declared) && isSameEndpoint({ ...declared, vip: declared.vip ?? '' }, endpoint),
  );
}

/** Gives each entry the name and the values of the lab file's entry for the same thing. */
export function mergeDeclarations(entries: readonly DerivedEntry[], context: DeriveContext) {
  const { file, source, cluster } = context;
  const used = new Set<object>();
  const runsOwnFiles = cluster.directors.some(({ conf, config }) => conf ?? config.script);
  const generated = cluster.directors.find(({ name, config }) => config.file === '' && !file.nodes[name]?.manual);
  const hasGeneratedDirector = runsOwnFiles && generated !== undefined && hasWholeDeclarations(file);
  return entries.map((entry): DerivedEntry => {
    const { section, value, location } = entry;
    const declarations = Object.entries<DeclaredEntry>(file[section] ?? {});
    const isSame = (name: string, own: DeclaredEntry) => {
      if ('vip' in own && own.vip !== undefined)
        return value && 'vip' in value && isSameEndpoint({ ...own, vip: own.vip }, value);
      if ('from' in own && value && 'from' in value && own.from === value.from && own.to === value.to) return true;
      return name === entry.name;
    };
    const [name, declared] = declarations.find(([key, own]) => !used.has(own) && isSame(key, own)) ?? [];
    const names = declarations.map(([key]) => key);
    if (name === undefined || !declared) {
      // What one director's file says must not reach the configuration that is generated for another.
      const isOneSided = hasGeneratedDirector && !entry.backends && entry.probePort === undefined;
      const obstacle = isOneSided ? `${generated.name} is configured from the lab file, which lacks it` : undefined;
      const unique = names.includes(entry.name) ? findUnusedName(`${entry.name}_`, names, 2) : entry.name;
      return { ...entry, name: unique, obstacle: entry.obstacle ?? obstacle };
    }
    used.add(declared);
    const isWhole = isWholeService(declared as DeclaredService) || isWholeInstance(declared as DeclaredInstance);
    // The checks compare a whole declaration with the running director, unless the lab builds its table from the model.
    if (isWhole && (section === 'vrrp' || runsOwnFiles)) {
      const isCompleted = section === 'services' && !hasGeneratedDirector;
      const additions = isCompleted && value ? pickUnasserted(value, declared) : {};
      return { ...entry, name, value: { ...additions, ...declared } as never, obstacle: undefined, isDeclared: true };
    }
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

/** Returns the settings of the files about which a whole declaration says nothing, not even by a default. */
function pickUnasserted(value: object, declared: DeclaredEntry) {
  const healthKeys = 'health' in declared ? [] : ['health', 'quorum', 'alpha', 'omega', 'suspend', 'sorry'];
  const keys = [...healthKeys, 'synproxy', 'established_timeout', 'expire_quiescent'];
  return Object.fromEntries(Object.entries(value).filter(([key]) => keys.includes(key)));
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
    const order = Object.keys(context.file[section] ?? {}).map((name) => [name, undefined]);
    const kept = new Set([...own, ...others].map(([name]) => name));
    return Object.fromEntries([...order.filter(([name]) => kept.has(name)), ...own, ...others]);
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
    services[0] && !directors.some(({ dpvsConf }) => dpvsConf) && !hasWholeDeclarations(context.file)
      ? directors[0]?.config.timeouts
      : undefined;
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
