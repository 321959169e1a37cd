// Database pairs often use a virtual server as a tracker. Its only real server is the director itself, and a notify_down
// script stops keepalived when that server fails.

import { type Address, isLinkLocal, isLoopback } from '../../core/net/cidr.ts';
import type {
  DirectorConfig,
  RealServerConfig,
  VirtualServerConfig,
  VrrpInstanceConfig,
} from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { findFreeDirectorName, type PreprocessedConfig } from '../keepalived/preprocessor.ts';
import { findLastStatement, getCommandProgram, stripDeviceAlias, stripShell } from '../keepalived/statements.ts';
import type { ProxyConfig } from '../proxy/proxy-config.ts';
import type { MachineFacts } from './facts.ts';

/** A real server that is presumably the director itself. */
interface LocalServer {
  readonly service: VirtualServerConfig;
  readonly server: RealServerConfig;
  /** The device of the VRRP instance that has the service's VIP. */
  readonly device: string | undefined;
  /** The command of `notify_down`, and the program that it runs. */
  readonly command: string;
  readonly program: string;
}

/** Lists the single real servers that have a `notify_down` script, and health checks that a web server can pass. */
export function findLocalServers({ services, instances }: DirectorConfig): readonly LocalServer[] {
  return services.flatMap((service) => {
    const [server, other] = service.realServers;
    const instance = instances.find(({ vips }) => includesAddress(vips, service.vip));
    if (!server || other || !instance || service.protocol !== 'tcp') return [];
    const command = findLastStatement(server.statement.block ?? [], 'notify_down')?.tokens[1];
    const canPass = server.checkers.every((c) => c.kind === 'tcp' && (c.port ?? server.port) === server.port);
    // With unicast, the director's address comes from the instance.
    const isOwn = isLoopback(server.address) || instance.source?.text === server.address.text;
    const isElsewhere = (instance.source ?? instance.peers[0]) && !isOwn;
    if (command === undefined || server.checkers.length === 0 || !canPass || isElsewhere) return [];
    return { service, server, device: instance.device, command, program: getCommandProgram(stripShell(command)) };
  });
}

/** The files of a director. */
export interface DirectorSource {
  readonly config: DirectorConfig;
  /** Its keepalived.conf with the included files, if it has one. */
  readonly conf: PreprocessedConfig | undefined;
  readonly proxy?: ProxyConfig | undefined;
  /** The name in `@` conditionals, if it cannot be the node's name. */
  readonly configId: string | undefined;
  /** The `NAME=VALUE` pairs that its configuration uses. */
  readonly environment: readonly string[];
  /** Set if its configuration was derived from that of the first director. */
  readonly derived: boolean;
}

/** A director in the imported lab. */
export interface ImportedDirector extends DirectorSource {
  readonly name: string;
  readonly machine: MachineFacts | undefined;
  /** The director's addresses and their devices, inferred from its configuration or those of its peers. */
  readonly knownAddresses: readonly { readonly address: Address; readonly dev: string }[];
}

/** A VRRP instance and its member directors. */
export interface SharedVrrpInstance {
  readonly name: string;
  readonly instance: VrrpInstanceConfig;
  readonly members: InstanceMember[];
}

interface InstanceMember {
  readonly director: string;
  readonly priority: number;
  readonly instance: VrrpInstanceConfig;
}

/** Returns the member with the highest priority. The first one wins a tie. */
export function findHighestPriorityMember({ members }: SharedVrrpInstance): InstanceMember | undefined {
  return members.toSorted((a, b) => b.priority - a.priority)[0];
}

/**
 * Returns whether each director forwards a service to a different single server, presumably itself. This is common for
 * database pairs, where keepalived monitors only the local instance.
 */
export function isLocalOnlyService(
  configs: readonly DirectorConfig[],
  { vip, port, protocol }: VirtualServerConfig,
): boolean {
  const serversByDirector = configs.map((d) =>
    d.services
      .filter((s) => s.vip.text === vip.text && s.port === port && s.protocol === protocol)
      .flatMap((s) => s.realServers),
  );
  const machines = serversByDirector.flat().map(({ address }, i) => (isLoopback(address) ? i : address.text));
  return (
    serversByDirector.length > 1 &&
    serversByDirector.every((realServers) => realServers.length === 1) &&
    new Set(machines).size === serversByDirector.length
  );
}

/** Lists a director's local servers, except those that the other directors forward to as well. */
export function listOwnServers(config: DirectorConfig, configs: readonly DirectorConfig[]): readonly LocalServer[] {
  return findLocalServers(config).filter(({ service }) => isLocalOnlyService(configs, service));
}

/** Returns an instance's device, without any alias suffix. */
export function getInstanceDevice({ device }: Pick<VrrpInstanceConfig, 'device'>): string {
  return stripDeviceAlias(device ?? 'eth0');
}

/** Returns whether two instances of different directors are meant to be the same one, even if their IDs differ. */
function isSameInstance(a: VrrpInstanceConfig, b: VrrpInstanceConfig): boolean {
  if (a.vips.length + b.vips.length === 0) return a.id === b.id || a.name === b.name;
  const routable = a.vips.filter((v) => !isLinkLocal(v.address));
  return (
    (a.id === b.id && a.name === b.name) ||
    (a.id === b.id ? a.vips : routable).some((v) => b.vips.some((w) => w.address.text === v.address.text))
  );
}

/** Names the directors of the lab, and finds their addresses and machines. */
export function buildImportedDirectors(
  sources: readonly DirectorSource[],
  machines: readonly MachineFacts[],
): readonly ImportedDirector[] {
  const configs = sources.map((source) => source.config);
  const taken = new Set(configs.flatMap((d) => d.host ?? []));
  const assignName = ({ host }: DirectorConfig, i: number) => {
    if (host !== undefined) return host;
    const name = findFreeDirectorName(taken, i + 1);
    taken.add(name);
    return name;
  };
  const addressesByDirector = configs.map((d) => [
    ...inferAddresses(d, configs),
    ...listOwnServers(d, configs)
      .map((local) => ({ address: local.server.address, dev: getInstanceDevice(local) }))
      .filter(({ address }) => !isLoopback(address)),
  ]);
  const unmatchedMachines = [...machines];
  return sources.map((source, i): ImportedDirector => {
    const { config, configId, derived } = source;
    const name = assignName(config, i);
    const knownAddresses = addressesByDirector[i] ?? [];
    const machine =
      unmatchedMachines.find((m) => m.name === config.host) ??
      unmatchedMachines.find((m) => m.addresses.some((a) => includesAddress(knownAddresses, a.address))) ??
      unmatchedMachines.find(
        (m) => m.name === name || m.name === configId || (!derived && config.file.includes(m.name)),
      ) ??
      (i === 0 && sources.slice(1).every((s) => s.derived)
        ? unmatchedMachines.find((m) => !isServer(m, configs))
        : undefined);
    if (machine) unmatchedMachines.splice(unmatchedMachines.indexOf(machine), 1);
    const addresses = [...knownAddresses, ...(machine?.addresses ?? [])].map((a) => a.address);
    return { ...source, name, config: resolveLoopbackServers(config, addresses), machine, knownAddresses };
  });
}

/** Replaces real servers at 127.0.0.1 or ::1 with the director's address. */
function resolveLoopbackServers(config: DirectorConfig, addresses: readonly Address[]): DirectorConfig {
  const services = config.services.map((service) => {
    const localAddress = addresses.find((a) => a.family === service.vip.family);
    if (!localAddress || !service.realServers.some((r) => isLoopback(r.address))) return service;
    const realServers = service.realServers.map((r) => (isLoopback(r.address) ? { ...r, address: localAddress } : r));
    return { ...service, realServers, importBlocker: undefined };
  });
  return { ...config, services };
}

function isServer({ addresses }: MachineFacts, configs: readonly DirectorConfig[]): boolean {
  return configs.some((d) => d.services.some((s) => s.realServers.some((r) => includesAddress(addresses, r.address))));
}

/** Returns whether one of the items has an address. */
export function includesAddress(items: readonly { readonly address: Address }[], { text }: Address): boolean {
  return items.some(({ address }) => address.text === text);
}

/**
 * Infers a director's addresses from its source address setting, or else from the one address that all of its peers
 * list.
 */
function inferAddresses(
  config: DirectorConfig,
  configs: readonly DirectorConfig[],
): ImportedDirector['knownAddresses'] {
  // Without VRRP, a VIP that is a real server on another port is the director's own address, as with a node port.
  if (config.instances.length === 0) {
    const servers = config.services.flatMap((s) => s.realServers);
    const own = config.services.find(
      ({ vip, port }) => !isLoopback(vip) && servers.some((r) => r.address.text === vip.text && r.port !== port),
    );
    return own ? [{ address: own.vip, dev: 'eth0' }] : [];
  }
  return config.instances.flatMap((instance) => {
    const dev = getInstanceDevice(instance);
    if (instance.source) return [{ address: instance.source, dev }];
    const others = configs
      .filter((d) => d !== config)
      .flatMap((d) => d.instances.filter((i) => isSameInstance(i, instance)));
    const isOnlyTheirs = ({ address }: (typeof instance.peers)[number]) =>
      others.every((o) => includesAddress(o.peers, address)) && !includesAddress(instance.peers, address);
    const [only, second] = (others[0]?.peers ?? []).filter(isOnlyTheirs);
    return only && !second ? [{ address: only.address, dev }] : [];
  });
}

/** Returns the VRRP instances of the lab, each with its members. */
export function groupVrrpInstances(
  directors: readonly ImportedDirector[],
  notes: ImportNotes,
): readonly SharedVrrpInstance[] {
  const instances: SharedVrrpInstance[] = [];
  for (const director of directors)
    for (const instance of director.config.instances) {
      const existing = instances.find(
        (s) => isSameInstance(s.instance, instance) && !s.members.some((m) => m.director === director.name),
      );
      const member = { director: director.name, priority: instance.priority, instance };
      if (existing) {
        reportDifferences(existing.instance, instance, notes);
        existing.members.push(member);
      } else instances.push({ name: makeUniqueName(instance.name, instances), instance, members: [member] });
    }
  return instances;
}

function makeUniqueName(name: string, instances: readonly { readonly name: string }[]): string {
  const sanitized = name.replaceAll(/[^A-Za-z0-9_-]/g, '_').slice(0, 28);
  const baseName = /^[A-Za-z]/.test(sanitized) ? sanitized : `VI_${sanitized}`.slice(0, 28);
  for (let n = 1; ; n++) {
    const candidate = n === 1 ? baseName : `${baseName}_${n}`;
    if (!instances.some((s) => s.name === candidate)) return candidate;
  }
}

/** Warns about instance settings that differ between two directors, because the lab has only one value for each. */
function reportDifferences(a: VrrpInstanceConfig, b: VrrpInstanceConfig, notes: ImportNotes): void {
  const getSettings = ({ id, advertIntervalMs, version = 2, authentication, password, preempt, vips }: typeof a) => ({
    virtual_router_id: id,
    advert_int: advertIntervalMs / 1000,
    version,
    authentication,
    auth_pass: a.authentication === b.authentication && password,
    nopreempt: !preempt,
    virtual_ipaddress: vips
      .map(({ address }) => address.text)
      .sort()
      .join(', '),
  });
  const others: Record<string, unknown> = getSettings(b);
  for (const [keyword, value] of Object.entries(getSettings(a))) {
    const detail =
      keyword === 'auth_pass'
        ? "; using the first director's setting"
        : ` (${value} and ${others[keyword]}); using ${value}`;
    if (value !== others[keyword])
      notes.remark(b.location, `instance "${b.name}": ${keyword} differs between the directors${detail}`);
  }
}

/** Lists the programs that a director runs when it becomes master of an instance. */
export function listTakeoverPrograms(
  { director, instance }: InstanceMember,
  { directors }: { readonly directors: readonly ImportedDirector[] },
): DirectorConfig['programs'] {
  const owners = [`vrrp_instance ${instance.name}`, `vrrp_sync_group ${instance.sync}`];
  return (directors.find(({ name }) => name === director)?.config.programs ?? []).filter(
    ({ statement, owner }) => ['notify', 'notify_master'].includes(statement.tokens[0] ?? '') && owners.includes(owner),
  );
}
