// The directors as their files describe them. `lab import` infers a topology from this, and every run derives the rest.

import type { Mode } from '../../core/model/keywords.ts';
import { isSocket } from '../../core/model/proxy.ts';
import {
  type Address,
  formatEndpoint,
  includesAddress,
  isLinkLocal,
  isLoopback,
  parseAddress,
  type Subnet,
} from '../../core/net/cidr.ts';
import type { LocalFile } from '../../programs/common/config-folder.ts';
import type { Risk } from '../../programs/common/notes.ts';
import type { ProxyConfig } from '../../programs/common/proxy-config.ts';
import type { RoutingHints } from '../../programs/common/routing-hints.ts';
import { type Block, findLastStatement, getScriptPath, stripDeviceAlias } from '../../programs/common/statements.ts';
import type {
  DirectorConfig,
  VirtualServerConfig,
  VrrpInstanceConfig,
} from '../../programs/keepalived/config-model.ts';
import type { PreprocessedConfig } from '../../programs/keepalived/preprocessor.ts';
import type { Endpoint } from '../../programs/keepalived/read-endpoints.ts';
import type { RoutingProgram } from '../../programs/program.ts';
import type { HostInterface } from '../hosts/network.ts';
import type { MachineFacts } from './facts.ts';

/** The files of a routing daemon. `included` has them by their path on the director. */
export interface RoutingSource {
  readonly program: RoutingProgram;
  readonly file: LocalFile;
  readonly included: ReadonlyMap<string, LocalFile>;
  readonly tree: Block;
  readonly hints: RoutingHints;
  /** The addresses without a link of their own that its machine has, if the files are in a host's folder. */
  readonly hostAddresses?: readonly Address[];
  /** The networks that a first attempt has shown it to announce. `hints` has them too. */
  readonly learnedNetworks?: readonly string[];
  /** The loose files that have those addresses instead, such as a script or a unit. */
  readonly addressFiles?: readonly string[];
  /** Set if those files do nothing else, and use the device on which the lab puts the VIPs. */
  readonly hasPlainAddressFiles?: boolean;
  /** The dummy device to which those files assign them. */
  readonly vipDevice?: string;
  /** The addresses of that machine's WireGuard interfaces, in CIDR notation. One that leads to a router becomes a plain link. */
  readonly tunnelAddresses?: RoutingHints['addresses'];
  /** The interfaces of that machine that lead to others. */
  readonly hostLinks?: readonly Pick<HostInterface, 'dev' | 'addresses' | 'routes' | 'usesDhcp'>[];
}

/** The directors of a lab, and what they have in common. */
export interface Cluster {
  readonly directors: readonly ImportedDirector[];
  readonly sharedInstances: readonly SharedVrrpInstance[];
  /** The addresses of the shared instances. */
  readonly vips: VrrpInstanceConfig['vips'];
  /** Each distinct service, with its name in the lab. */
  readonly services: readonly (VirtualServerConfig & { readonly name: string })[];
  /** See `listOwnServers`. */
  readonly ownServers: readonly (ReturnType<typeof listOwnServers>[number] & { readonly director: string })[];
  readonly machines: readonly MachineFacts[];
  readonly stages: readonly ProxyStage[];
  readonly risks: readonly Risk[];
  /** The loose routing files that seem to be those of routers. */
  readonly routers?: readonly RoutingSource[];
  /** The only networks whose clients a server on the directors answers. */
  readonly admittedNetworks?: readonly Subnet[];
  /** The addresses that an import has chosen for the real servers that the files only name. */
  readonly serverAddresses?: ReadonlyMap<string, Address>;
  /** Likewise for the VIPs. */
  readonly vipAddresses?: ReadonlyMap<string, Address>;
}

/** Describes a service for messages, such as `service tcp 10.0.0.100:80`. */
export function describeVirtualServer(service: Pick<VirtualServerConfig, 'vip' | 'port' | 'protocol'>): string {
  return `service ${service.protocol} ${formatEndpoint(service.vip.text, service.port)}`;
}

/** Names each item. Names that repeat are numbered: `tcp80`, `tcp80-2`. */
export function withNames<T>(items: readonly T[], getName: (item: T) => string): (T & { readonly name: string })[] {
  const counts = new Map<string, number>();
  return items.map((item) => {
    const name = getName(item);
    const count = (counts.get(name) ?? 0) + 1;
    counts.set(name, count);
    return { ...item, name: count === 1 ? name : `${name}-${count}` };
  });
}

/** Lists the addresses that a service forwards to: its real servers, and its sorry server unless that is the director. */
export function listServers({ realServers, sorry, mode }: VirtualServerConfig): { address: Address; mode: Mode }[] {
  return [...realServers, ...(sorry && !isLoopback(sorry.address) ? [{ address: sorry.address, mode }] : [])];
}

/** Lists the servers of all backends of the directors' proxies, by address or host name. A socket has no host. */
export function listBackendHosts(
  { directors, stages }: Cluster,
  others: readonly { readonly proxy: ProxyFiles }[] = [],
): readonly string[] {
  const backends = [...directors, ...stages, ...others].flatMap(({ proxy }) => proxy?.backends ?? []);
  const servers = backends.flatMap((backend) => backend.servers).filter((server) => !isSocket(server));
  return [...new Set(servers.map(({ host }) => host))];
}

/**
 * Lists the real servers that are presumably the director itself: single ones at a loopback address or with a `notify_down`
 * script, whose health checks connect to their port or run a script. Database pairs often use such a virtual server as a tracker:
 * the script, `program`, stops keepalived when that server fails. `instance` has the service's VIP.
 */
export function findLocalServers({ services, instances }: DirectorConfig) {
  return services.flatMap((service) => {
    const [server, other] = service.realServers;
    const instance = instances.find(({ vips }) => includesAddress(vips, service.vip));
    if (!server || other || !instance || service.protocol !== 'tcp') return [];
    const command = findLastStatement(server.statement.block ?? [], 'notify_down')?.tokens[1];
    // The address of the director may have taken the place of 127.0.0.1 already.
    const written = parseAddress(server.statement.tokens[1] ?? '') ?? server.address;
    const kinds = isLoopback(written) ? ['tcp', 'http'] : ['tcp'];
    const canPass = server.checkers.every(
      ({ kind, port = server.port, contentRequirements }) =>
        kind === 'misc' || (kinds.includes(kind) && port === server.port && contentRequirements.length === 0),
    );
    // With unicast, the director's address comes from the instance.
    const isOwn = isLoopback(written) || instance.source?.text === server.address.text;
    const isElsewhere = (instance.source ?? instance.peers[0]) && !isOwn;
    const isTracker = command !== undefined && server.checkers.length > 0;
    if (!(isTracker || isLoopback(written)) || !canPass || isElsewhere) return [];
    return { service, server, instance, program: isTracker ? getScriptPath(command) : undefined };
  });
}

export type ProxyFiles = ProxyConfig & { readonly program: string };

/** A proxy besides the first of each director. */
export interface ProxyStage {
  readonly proxy: ProxyFiles;
  /** The nodes that run it, each by its name, address or host name. Empty for every director. */
  readonly hosts: readonly string[];
}

/** The files of a director. */
export interface DirectorSource {
  readonly config: DirectorConfig;
  /** Its keepalived.conf with the included files, if it has one. */
  readonly conf?: PreprocessedConfig | undefined;
  /** The given files that the lab's copy of keepalived.conf includes at its end. */
  readonly appended?: readonly string[] | undefined;
  readonly proxy?: ProxyFiles | undefined;
  /** The given files with its firewall rules. */
  readonly firewall?: readonly string[];
  /** The single addresses from which those rules accept VRRP. */
  readonly vrrpSenders?: readonly Address[];
  readonly routing?: RoutingSource | undefined;
  /** The path of its dpvs.conf. */
  readonly dpvsConf?: string | undefined;
  /** The name in `@` conditionals, if it cannot be the node's name. */
  readonly configId?: string | undefined;
  /** The `NAME=VALUE` pairs that its configuration uses. */
  readonly environment?: readonly string[];
  /** Set if its configuration was derived from that of the first director. */
  readonly derived?: true;
}

/** A director in the imported lab. */
export interface ImportedDirector extends DirectorSource {
  readonly name: string;
  readonly machine: MachineFacts | undefined;
  /** The director's addresses and their devices, inferred from its configuration or those of its peers. */
  readonly knownAddresses: readonly DeviceAddress[];
}

export interface DeviceAddress {
  readonly address: Address;
  readonly dev: string;
  /** Set if no file has this address, and any free one would do. */
  readonly isGuessed?: boolean;
}

/** A VRRP instance and its member directors. */
export interface SharedVrrpInstance {
  readonly name: string;
  readonly instance: VrrpInstanceConfig;
  readonly members: InstanceMember[];
}

interface InstanceMember {
  readonly director: string;
  /** The configuration of that director. */
  readonly config: DirectorConfig;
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
export function isLocalOnlyService(configs: readonly DirectorConfig[], { vip, port, protocol }: Endpoint): boolean {
  const isSame = (s: Endpoint) => s.vip.text === vip.text && s.port === port && s.protocol === protocol;
  const serversByDirector = configs.map(({ services }) => services.filter(isSame).flatMap((s) => s.realServers));
  const machines = serversByDirector.flat().map(({ address }, i) => (isLoopback(address) ? i : address.text));
  const hasOneEach = serversByDirector.every((realServers) => realServers.length === 1);
  return configs.length > 1 && hasOneEach && new Set(machines).size === configs.length;
}

/** Lists a director's local servers, except those that the other directors forward to as well. */
export function listOwnServers(config: DirectorConfig, configs: readonly DirectorConfig[]) {
  return findLocalServers(config).filter(({ service }) => isLocalOnlyService(configs, service));
}

/** Returns an instance's device, without any alias suffix. */
export function getInstanceDevice({ device }: Pick<VrrpInstanceConfig, 'device'>): string {
  return stripDeviceAlias(device ?? 'eth0');
}

/** Returns whether two instances of different directors are meant to be the same one, even if their IDs differ. */
export function isSameInstance(a: VrrpInstanceConfig, b: VrrpInstanceConfig): boolean {
  if (a.vips.length + b.vips.length === 0) return a.id === b.id || a.name === b.name;
  const routable = a.vips.filter((v) => !isLinkLocal(v.address));
  return (
    (a.id === b.id && a.name === b.name) ||
    (a.id === b.id ? a.vips : routable).some(({ address }) => includesAddress(b.vips, address))
  );
}

/** Lists the programs that a director runs when it becomes master of an instance. */
export function listTakeoverPrograms({ config, instance }: InstanceMember): DirectorConfig['programs'] {
  const owners = [`vrrp_instance ${instance.name}`, `vrrp_sync_group ${instance.sync}`];
  return config.programs.filter(
    ({ statement, owner }) => ['notify', 'notify_master'].includes(statement.tokens[0] ?? '') && owners.includes(owner),
  );
}

/** Returns the first of the names PREFIX1, PREFIX2 and so on that is not taken. */
export function findUnusedName(prefix: string, taken: readonly (string | undefined)[], first = 1): string {
  const names = new Set(taken);
  let number = first;
  while (names.has(`${prefix}${number}`)) number++;
  return `${prefix}${number}`;
}

/** Returns the address of a host name, if the files of a machine have it. */
export function resolveHostName({ machines }: Cluster, name: string): Address | undefined {
  return machines.map(({ names }) => names?.get(name)).find(Boolean);
}
