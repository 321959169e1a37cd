// Divides the services and servers of a large cluster into classes that have the same settings and path.
//
// The key of a class has the model's settings, and also the statements themselves: a keyword that no reader knows, a line that only
// one director has, or a firewall rule for one VIP or port makes a class of its own.

import { getServerPathKey } from '../../cluster/server-pools.ts';
import { listExpectedClients } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findDirectLink,
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeAddresses,
  isVipManaged,
  listServices,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import {
  type BlackBoxService,
  type HealthCheck,
  isVirtualService,
  listServerNodes,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import { groupBy, listGroups, toSortedSet } from '../../core/util/lists.ts';
import type { DeriveContext } from './context.ts';
import { createMentionDescriber, createRuleDescriber, toTarget } from './mentions.ts';
import type { ServerRole, ServiceClasses } from './parts.ts';
import { listSourceItems } from './source-map.ts';
import { StatementPatterns } from './statement-patterns.ts';

/** A cluster with no more services and servers than this has each service tested in full. */
const MAX_SERVICES_IN_FULL = 8;
const MAX_SERVERS_IN_FULL = 16;

/** Returns the classes of a large cluster, or undefined for a small one. */
export function findServiceClasses(
  lab: Lab,
  roles: readonly ServerRole[],
  context: DeriveContext,
): ServiceClasses | undefined {
  const services = listServices(lab);
  const serverCount = new Set(services.flatMap(listServerNodes)).size;
  if (services.length <= MAX_SERVICES_IN_FULL && serverCount <= MAX_SERVERS_IN_FULL) return undefined;
  const items = listSourceItems(lab, context);
  const patterns = new StatementPatterns(items, context);
  const describeMentions = createMentionDescriber(lab, items);
  const rules = createRuleDescriber(lab, context.runningRules);
  const rolesByService = groupBy(roles, ({ service }) => service.name);
  const describeServer = (service: Service, node: string) => {
    const server = getNode(lab, node);
    const ports = (rolesByService.get(service.name) ?? []).flatMap((role) => (role.node === node ? role.port : []));
    const mentions = getNodeAddresses(server).map((address) => describeMentions({ address, ports }));
    const statements = [mentions, patterns.describeServer(service, node), rules.describeServer(service, node)];
    return JSON.stringify([getServerPathKey(server), statements]);
  };
  const describeService = (service: Service) => {
    if (!canHaveClass(lab, service)) return service.name;
    const serverKeys = listServerNodes(service).map((node) => describeServer(service, node));
    // The failure of a server has another effect if it is the only one of its kind.
    const servers = toSortedSet(listGroups(serverKeys, (key) => key).map((same) => `${same[0]} ${same.length > 1}`));
    const checkTargets = toSortedSet((rolesByService.get(service.name) ?? []).map(({ checkTarget }) => checkTarget));
    const instance = findVrrpInstanceByAddress(lab, service.vip);
    const statements = [
      patterns.describeService(service),
      describeMentions(toTarget(service)),
      rules.describeVip(service),
      instance && patterns.describeInstance(instance),
    ];
    return JSON.stringify([describeSettings(service), describePath(lab, service), servers, checkTargets, statements]);
  };
  const classes = listGroups(services, describeService);
  const positions = new Map(listVrrpAddresses(lab).map((address, i) => [address, i]));
  const representatives = Object.fromEntries(classes.flatMap((members) => assignRepresentative(members, positions)));
  const getServerKey = (service: Service, node: string) =>
    `${representatives[service.name] ?? service.name} ${describeServer(service, node)}`;
  return { representatives, getServerKey };
}

/** A master announces its VIPs in order, so the last one has the longest outage. */
function assignRepresentative(
  members: readonly [Service, ...Service[]],
  positions: ReadonlyMap<string, number>,
): (readonly [string, string])[] {
  const getPosition = ({ vip }: Service) => positions.get(vip) ?? 0;
  const representative = members.reduce((best, other) => (getPosition(other) > getPosition(best) ? other : best));
  return members.filter((member) => member !== representative).map(({ name }) => [name, representative.name]);
}

/** Nothing shows that two services are alike if an unknown program serves or moves them. */
function canHaveClass(lab: Lab, service: Service): boolean {
  const isMovedByUnknownProgram = !isVipManaged(lab, service) && getDirectors(lab).length > 1;
  if (service.unknownTimers || service.needsDetection || isMovedByUnknownProgram) return false;
  return isVirtualService(service) || (service as BlackBoxService).reachesStandIns === true;
}

/** Describes what the model says about a service, without the values that are checked for each service anyway. */
function describeSettings(service: Service): unknown {
  const { name: _name, vip: _vip, port: _port, ...settings } = service;
  if (isVirtualService(service)) return { ...settings, ...describeBalancing(service) };
  const { servers, backends, response } = service as BlackBoxService;
  const expectsText = response?.contains !== undefined;
  return {
    ...settings,
    servers: servers?.length,
    backends: backends?.length,
    response: [response?.status, expectsText],
  };
}

function describeHealthCheck(health: HealthCheck): unknown {
  return { ...health, probe: health.probe.kind, port: health.port !== undefined };
}

function describeBalancing({ port, realServers, health, entry, quorum, sorry }: VirtualService) {
  const weights = realServers.map(({ weight }) => weight);
  const describeServer = ({ mode, limit, weight, healthChecks, ...server }: RealServer) =>
    JSON.stringify([mode, limit, weight === 0, server.port === port, healthChecks?.map(describeHealthCheck)]);
  return {
    realServers: toSortedSet(realServers.map(describeServer)),
    hasSeveralServers: realServers.length > 1,
    hasEqualWeights: new Set(weights).size === 1,
    // Whether a service outlives a server then depends on each weight.
    quorum: quorum && [quorum.weight, weights],
    health: health && describeHealthCheck(health),
    entry: entry?.kind,
    sorry: sorry?.node,
  };
}

/** Describes how the requests of a service get to a director. */
function describePath(lab: Lab, service: Service): unknown {
  const { name, vip } = service;
  const vrrp = findVrrpInstanceByAddress(lab, vip);
  const prefix = vrrp?.addresses.find(({ address }) => address === vip)?.prefix;
  return {
    family: getAddressFamily(vip),
    instance: vrrp && { ...vrrp, name: '', id: 0, addresses: prefix, routedAddresses: [], services: [] },
    domain: findRoutingDomain(lab, name)?.name,
    clients: listExpectedClients(lab, service).map((client) => client.name),
    links: getDirectors(lab).map((director) => findDirectLink(director, vip)?.name),
  };
}
