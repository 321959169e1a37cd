// Matches what the nodes' files define with what the lab file declares.

import type { Protocol } from '../../core/model/keywords.ts';
import { isLinkLocal } from '../../core/net/cidr.ts';
import { formatConfigLocation } from '../../programs/common/notes.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import {
  type Declarations,
  type DeclaredInstance,
  type DeclaredLab,
  type DeclaredService,
  hasWholeDeclarations,
  isWholeInstance,
  isWholeService,
  listDeclaredAddresses,
  mergeDeclaration,
  type Sections,
} from '../declarations.ts';
import { type Cluster, findUnusedName, type SharedVrrpInstance } from '../import/cluster.ts';
import { isSameEndpoint } from '../resolve/app.ts';
import type { Definition, DeriveContext } from './context.ts';

type Declaration = NonNullable<Declarations[keyof Sections]>[string];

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
  match(({ instance }, _, declared) => {
    const addresses = listDeclaredAddresses(declared, file);
    return instance.vips.some(({ address }) => !isLinkLocal(address) && addresses.includes(address.text));
  });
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

/** Gives each definition the name and the values of the lab file's declaration of the same thing. */
export function applyDeclarations(definitions: readonly Definition[], context: DeriveContext): readonly Definition[] {
  const used = new Set<Declaration>();
  return definitions.map((definition) => {
    const declarations = Object.entries<Declaration>(context.file[definition.section] ?? {});
    const [name, declared] =
      declarations.find(([key, own]) => !used.has(own) && isDeclaredBy(definition, key, own)) ?? [];
    if (name === undefined || !declared) return keepUndeclared(definition, context);
    used.add(declared);
    return applyDeclaration({ ...definition, name }, declared, context);
  });
}

function isDeclaredBy({ name, value }: Definition, declaredName: string, declared: Declaration): boolean {
  if ('vip' in declared && declared.vip !== undefined)
    return value !== undefined && 'vip' in value && isSameEndpoint({ ...declared, vip: declared.vip }, value);
  const isSameRule =
    value && 'from' in value && 'from' in declared && declared.from === value.from && declared.to === value.to;
  return isSameRule || declaredName === name;
}

/** Returns whether a director loads its table itself. From ipvsadm rules, the lab builds the table of the model. */
export function loadsOwnTable({ directors }: Cluster): boolean {
  return directors.some(({ conf, config }) => conf ?? config.script ?? config.manager);
}

/** Finds a director that is configured from the lab file, while another runs its own files. */
function findGeneratedDirector({ cluster, file }: DeriveContext): string | undefined {
  if (!loadsOwnTable(cluster) || !hasWholeDeclarations(file)) return undefined;
  return cluster.directors.find(({ name, config }) => config.file === '' && !file.nodes[name]?.manual)?.name;
}

function keepUndeclared(definition: Definition, context: DeriveContext): Definition {
  const taken = Object.keys(context.file[definition.section] ?? {});
  const name = taken.includes(definition.name) ? findUnusedName(`${definition.name}_`, taken, 2) : definition.name;
  // What one director's keepalived.conf says must not reach the one that is generated for another.
  const isFromKeepalived = !definition.backends && definition.probePort === undefined;
  const generated = isFromKeepalived ? findGeneratedDirector(context) : undefined;
  const obstacle = generated && `${generated} is configured from the lab file, which lacks it`;
  return { ...definition, name, obstacle: definition.obstacle ?? obstacle };
}

function applyDeclaration(definition: Definition, declared: Declaration, context: DeriveContext): Definition {
  const { section, name, value, location } = definition;
  const isWhole =
    isWholeInstance(declared as DeclaredInstance) ||
    (isWholeService(declared as DeclaredService) && loadsOwnTable(context.cluster));
  // The checks compare a whole declaration with the running directors.
  if (isWhole) {
    const additions = value && !findGeneratedDirector(context) ? pickUnasserted(value, declared) : {};
    return { ...definition, value: { ...additions, ...declared } as never, obstacle: undefined, isDeclared: true };
  }
  const origin = location ? formatConfigLocation(location) : 'the files';
  return {
    ...definition,
    ...(value && mergeDeclaration(context.source, [section, name], value, declared, origin)),
    // The user's own request may get past what stops the lab's.
    obstacle: definition.backends && 'request' in declared ? undefined : definition.obstacle,
    reachesStandIns: definition.reachesStandIns === true && !('response' in declared),
    isDeclared: Object.keys(declared).some((key) => !['vip', 'port', 'protocol', 'mark'].includes(key)),
  };
}

/** Returns the settings of a service's files about which a whole declaration says nothing, not even by a default. */
function pickUnasserted(value: object, declared: Declaration) {
  const healthKeys = 'health' in declared ? [] : ['health', 'quorum', 'alpha', 'omega', 'suspend', 'sorry'];
  const keys = [...healthKeys, 'synproxy', 'established_timeout', 'expire_quiescent'];
  return Object.fromEntries(Object.entries(value).filter(([key]) => keys.includes(key)));
}
