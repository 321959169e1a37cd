// The parts of a cluster that can fail. Alike parts are sampled.

import { LOCAL_BACKEND } from '../../cluster/backend-stand-ins.ts';
import { listNodePrograms } from '../../cluster/faults/enumerate.ts';
import { findServerProgram } from '../../cluster/faults/server-effects.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getDirectors,
  getNode,
  getNodeVrrpInstances,
  getPreferredMasters,
  getRoutingDomains,
  listServedServices,
  listServices,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getRequestKey, listFallbacks, type ObservedBackend } from '../../core/model/proxy.ts';
import { findServerNode } from '../../core/model/proxy-servers.ts';
import { getRoutingDaemon, isStatic } from '../../core/model/routing-protocols.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import {
  type BlackBoxService,
  isVirtualService,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import { isAlikeService } from '../../core/model/service-classes.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { groupBy, listGroups } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { getScriptPath } from '../../programs/common/statements.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getProxyProgram } from '../../programs/index.ts';
import type { DeriveContext } from './context.ts';
import { hasStandInRoute, listRedundantNextHops } from './routing.ts';
import { hasStandIn } from './scripts.ts';
import { type Checker, checksApplication } from './services.ts';
import { listUnknownPeers } from './unknown-timers.ts';

/**
 * What the health check of a server watches:
 * - `service`: the port of the service.
 * - `other`: the host or another port, which says nothing about the service.
 * - `agent`: a script or another port that may report on the service. A stand-in there does not.
 * - `requests`: only the requests of clients, as in nginx.
 * - `forgotten`: nothing, although the service has a health check. `none`: the service has none.
 * - `unknown`: only the lab file names the server.
 */
type CheckTarget = 'service' | 'other' | 'agent' | 'requests' | 'forgotten' | 'none' | 'unknown';

/** A node in its role as a server of one service. */
export interface ServerRole {
  readonly node: string;
  readonly service: Service;
  readonly port: number;
  /** The program that serves the port, if the lab can stop it. */
  readonly program: string | undefined;
  readonly checkTarget: CheckTarget;
  /** Equal for the servers whose health checks work in the same way. */
  readonly checkKey: string;
  /** The script of its health check, if a stand-in runs in its place. */
  readonly missingScript?: string | undefined;
  /** Whether its health check needs a response, and not only a connection. */
  readonly needsResponse: boolean;
  /** Whether a proxy keeps it as a backup, and whether each of its backends has one. */
  readonly isBackup?: boolean;
  readonly hasBackup?: boolean;
}

export interface ScenarioContext extends DeriveContext {
  readonly lab: Lab;
  readonly servers: readonly ServerRole[];
  /** The servers that each of several proxies has on its own node. They are no loss to a service when that node fails. */
  readonly localServers: readonly ServerRole[];
  /** Set for a large cluster. */
  readonly classes: ServiceClasses | undefined;
}

/** Stopping a server takes two cycles of its health check, so large clusters get a sample. */
const MAX_SAMPLED_SERVERS = 4;
/** The sample grows by at most this many servers, so that each service of a proxy loses one. */
const MAX_FURTHER_BACKENDS = 12;

export function listServerRoles(lab: Lab, context: DeriveContext): readonly ServerRole[] {
  const realServers = lab.services.flatMap((service) =>
    getSchedulableServers(service).map((server) => describeRealServer(lab, service, server, context)),
  );
  const backends = (lab.blackBoxServices ?? []).flatMap((service) =>
    (service.backends ?? service.servers ?? []).flatMap((node) =>
      describeBackendPorts(lab, service, getNode(lab, node), context),
    ),
  );
  return [...realServers, ...backends];
}

/** Lists the stand-ins of the services whose proxies pass requests only to their own nodes, such as to a loopback address. */
export function listLocalServerRoles(lab: Lab, context: DeriveContext): readonly ServerRole[] {
  const services = (lab.blackBoxServices ?? []).filter((one) => one.reachesStandIns && one.backends?.length === 0);
  // The stand-ins of a node may share a process, and the lab does not know which services need its subrequests.
  const getsSubrequests = ({ name }: LabNode) =>
    context.proxies
      .flatMap(({ node, backends }) => (node === name ? backends : []))
      .some(
        ({ isIndirect, servers }) => isIndirect && servers.some((one) => findServerNode(lab, one, name)?.name === name),
      );
  const directors = getDirectors(lab).filter((node) => !getsSubrequests(node));
  return directors.flatMap((node) =>
    services
      .filter((service) => listBackendEntries(lab, service, node, context).length > 0)
      .flatMap((service) => describeBackendPorts(lab, service, node, context)),
  );
}

/** Lists the health checks of a service that only the lab file describes. */
function listDeclaredCheckers({ health }: VirtualService): readonly Checker[] {
  if (!health || health.probe.kind === 'custom') return [];
  return [{ kind: health.probe.kind, port: health.port, target: '' }];
}

function describeRealServer(lab: Lab, service: VirtualService, server: RealServer, context: DeriveContext): ServerRole {
  const { node, address, port } = server;
  const tablePort = service.entry?.kind === 'ports' ? 0 : service.port;
  const config = context.cluster.services.find(
    (own) => own.vip.text === service.vip && own.protocol === service.protocol && own.port === tablePort,
  );
  const candidates = config?.realServers.filter((own) => own.address.text === address) ?? [];
  const serverConfig = candidates.find((own) => own.port === port) ?? candidates[0];
  const checkers = config ? (serverConfig?.checkers ?? []) : listDeclaredCheckers(service);
  const servicePorts = listServedServices(lab, node).flatMap(({ realServers }) =>
    realServers.filter((other) => other.node === node).map((other) => other.port),
  );
  const mayReportOnService = ({ kind, port: checkPort = port }: Checker) => {
    if (kind === 'ping') return false;
    // One program usually has a port for both protocols, and all ports of a table entry.
    if (kind === 'misc' || checkPort === port || service.entry) return true;
    return kind !== 'tcp' && !servicePorts.includes(checkPort);
  };
  // keepalived has no check for QUIC. The server that speaks it also serves HTTPS on the same port.
  const checksHttp3Server = ({ kind, port: checkPort = port }: Checker) =>
    service.app === 'http3' && kind === 'ssl' && checkPort === port;
  const checksNameServer = ({ kind, port: checkPort = port }: Checker) =>
    service.app === 'dns' && ['tcp', 'udp'].includes(kind) && checkPort === port;
  const findTarget = (): CheckTarget => {
    if (!service.health) return 'none';
    if (checkers.length === 0) return 'forgotten';
    if (checkers.some((checker) => checksApplication(checker, service, serverConfig ?? server))) return 'service';
    if (checkers.some(checksHttp3Server) || checkers.some(checksNameServer)) return 'service';
    return checkers.some(mayReportOnService) ? 'agent' : 'other';
  };
  const program = getNode(lab, node).container ? undefined : findServerProgram(lab, service, node, port);
  // Each server's script has arguments of its own.
  const checkKey = checkers.map(({ kind, target }) => (kind === 'misc' ? target : kind)).join();
  const needsResponse = ['http', 'ssl', 'dns'].includes(service.health?.probe.kind ?? '');
  const scripts = checkers.flatMap(({ kind, target }) => (kind === 'misc' ? getScriptPath(target) : []));
  const missingScript = scripts.find((path) => [...context.plans.values()].some((plan) => hasStandIn(plan, path)));
  return { node, service, port, program, checkTarget: findTarget(), checkKey, needsResponse, missingScript };
}

/** Lists the backends through which a proxy passes the requests of a service. */
function listRoutedBackends(proxy: DeriveContext['proxies'][number], service: Service): readonly ObservedBackend[] {
  const routes = proxy.listeners.filter(({ port }) => port === service.port).flatMap((listener) => listener.routes);
  const own = routes.filter(({ request }) => getRequestKey(request) === getRequestKey(service.request ?? {}));
  const names = (own.length > 0 ? own : routes).flatMap((route) => [
    ...route.backends,
    ...listFallbacks(proxy.hints, service.port, route),
  ]);
  return proxy.backends.filter(({ name }) => names.includes(name));
}

/** Lists the servers of a service's backends that are on a node. */
function listBackendEntries(lab: Lab, service: BlackBoxService, node: LabNode, { proxies }: DeriveContext) {
  return proxies.flatMap((proxy) =>
    listRoutedBackends(proxy, service).flatMap((backend) =>
      backend.servers
        .filter((server) => !server.isInner && findServerNode(lab, server, proxy.node)?.name === node.name)
        .map((server) => ({ proxy, backend, server })),
    ),
  );
}

/** Returns a role for each port of a node if one backend has several of them, or else one for the node. */
function describeBackendPorts(lab: Lab, service: BlackBoxService, node: LabNode, context: DeriveContext) {
  const entries = listBackendEntries(lab, service, node, context);
  const hasSibling = ({ backend, server }: BackendEntry) =>
    entries.some((other) => other.backend === backend && other.server.port !== server.port);
  const groups = entries.some(hasSibling) ? listGroups(entries, ({ server }) => server.port) : [entries];
  return groups.map((own) => describeBackend(lab, service, node, own));
}

type BackendEntry = ReturnType<typeof listBackendEntries>[number];

function describeBackend(
  lab: Lab,
  service: BlackBoxService,
  node: LabNode,
  entries: readonly BackendEntry[],
): ServerRole {
  const findTarget = (): CheckTarget => {
    if (!service.backends) return 'unknown';
    if (entries.every(({ proxy }) => !getProxyProgram(proxy.program).state)) return 'requests';
    const hasCheck = ({ hasCheckRequest, servers }: ObservedBackend) =>
      hasCheckRequest || servers.some(({ isUnchecked }) => !isUnchecked);
    if (!entries.some(({ backend }) => hasCheck(backend))) return 'none';
    if (entries.some(({ server }) => server.isUnchecked)) return 'forgotten';
    const indirect = entries.find(({ server }) => (server.checkPort ?? server.port) !== server.port);
    if (!indirect) return 'service';
    return indirect.backend.hasCheckRequest ? 'agent' : 'other';
  };
  const port = entries[0]?.server.port ?? service.port;
  const programs = node.kind === 'director' ? [LOCAL_BACKEND] : listNodePrograms(lab, node);
  const listener = node.programs?.find(({ ready }) => ready.includes(`${service.protocol}:${port}`))?.name;
  const standIn = node.standIns?.find((one) => one.port === port)?.program;
  const program = standIn ?? (programs.length === 1 ? programs[0] : (listener ?? node.responder));
  const needsResponse = entries.some(({ backend }) => backend.hasCheckRequest);
  const checkKey = needsResponse ? 'request' : '';
  const role = { node: node.name, service, port, program, checkTarget: findTarget(), checkKey, needsResponse };
  if (entries.length === 0) return role;
  return {
    ...role,
    isBackup: entries.every(({ server }) => server.isBackup),
    hasBackup: entries.every(({ backend }) => backend.servers.some(({ isBackup }) => isBackup)),
  };
}

/** Returns a key that is equal for servers that fail in the same way. */
export function getServerKind(roles: readonly ServerRole[]): string {
  const kinds = roles.map(({ service, checkTarget, checkKey }) => `${service.protocol} ${checkTarget} ${checkKey}`);
  return [...new Set(kinds)].sort().join();
}

/** Lists the services of proxies that have several servers. With only one, no setting can hide its failure. */
export function listBalancingProxyServices(roles: readonly ServerRole[]): readonly Service[] {
  return listGroups(roles, ({ service }) => service.name).flatMap(([{ service }, other]) =>
    other && !isVirtualService(service) ? service : [],
  );
}

/** Returns the roles of each server that takes faults. */
export function sampleServers({ lab, servers, classes }: ScenarioContext): readonly ServerRoles[] {
  return classes ? sampleServerClasses(lab, servers, classes) : sampleFewServers(servers);
}

/** The classes of a large cluster. See service-classes.ts. */
export interface ServiceClasses {
  /** See `Lab.representatives`. */
  readonly representatives: Readonly<Record<string, string>>;
  /** Returns a key that is equal for the servers that have the same settings and path, in services of one class. */
  readonly getServerKey: (service: Service, node: string) => string;
}

/** Of more classes of servers than this, some take no faults. */
const MAX_SERVER_CLASSES = 16;

/** The roles of one node. */
type ServerRoles = readonly [ServerRole, ...ServerRole[]];

/** Takes one server of each class. If there are too many, the smallest classes come first, because a mistake is usually alone. */
function sampleServerClasses(lab: Lab, roles: readonly ServerRole[], classes: ServiceClasses): readonly ServerRoles[] {
  const getKey = (role: ServerRole) => `${classes.getServerKey(role.service, role.node)} ${getServerKind([role])}`;
  const isTestedInFull = ({ service }: ServerRole) => !isAlikeService(lab, service.name);
  const nodes = listGroups(roles, getKey)
    .sort((a, b) => a.length - b.length)
    .flatMap((members) => members.find(isTestedInFull)?.node ?? []);
  const rolesByNode = groupBy(roles.filter(isTestedInFull), ({ node }) => node);
  const sample = [...new Set(nodes)].slice(0, MAX_SERVER_CLASSES);
  return sample.map((node) => requireDefined(rolesByNode.get(node), `role of ${node}`));
}

function sampleFewServers(roles: readonly ServerRole[]): readonly ServerRoles[] {
  const byService = [...groupBy(roles, ({ service }) => service).values()];
  const ranked = byService.flatMap((own) => own.map((role, index) => ({ role, index })));
  const interleaved = ranked.sort((a, b) => a.index - b.index).map(({ role }) => role);
  const servers = [...groupBy(interleaved, ({ node }) => node).values()];
  const firstOfEachKind = [...groupBy(servers, getServerKind).values()].map(([first]) => first);
  const ordered = [...new Set([...firstOfEachKind, ...servers])];
  // The last server of a list is the likeliest to differ from the others.
  const sample =
    ordered.length > MAX_SAMPLED_SERVERS
      ? [...ordered.slice(0, MAX_SAMPLED_SERVERS - 1), ...ordered.slice(-1)]
      : ordered;
  const unusual = firstOfEachKind.filter((own) => own.some(({ checkTarget }) => checkTarget !== 'agent'));
  const chosen = new Set([...sample, ...unusual]);
  // Each backend of a proxy has its own checks and retries, so a server of another says nothing about it.
  const maxSize = chosen.size + MAX_FURTHER_BACKENDS;
  for (const service of listBalancingProxyServices(roles)) {
    const isUsed = (own: readonly ServerRole[]) => own.some((role) => role.service === service);
    const server = servers.find(isUsed);
    if (server && chosen.size < maxSize && ![...chosen].some(isUsed)) chosen.add(server);
  }
  return [...chosen];
}

export function getMaster({ members }: VrrpInstance): string {
  return members[0]?.node ?? '';
}

/** Groups the redundant instances by the director that has the highest priority. */
export function groupByMaster({ vrrp }: Pick<Lab, 'vrrp'>): ReadonlyMap<string, readonly VrrpInstance[]> {
  const redundant = vrrp.filter(({ members }) => members.length > 1);
  return groupBy(redundant, getMaster);
}

/** Groups them by every director that can be master while all are healthy, and makes that their first member. */
export function groupByPossibleMaster({ vrrp }: Lab): ReturnType<typeof groupByMaster> {
  return groupByMaster({
    vrrp: vrrp.flatMap((instance) =>
      getPreferredMasters(instance).map((master) => ({
        ...instance,
        members: [master, ...instance.members.filter((member) => member !== master)],
      })),
    ),
  });
}

/** Lists the directors that can have traffic while all are healthy, and for which another can take over. */
export const listRedundantDirectors = memoize((lab: Lab): readonly string[] => [
  ...new Set([...groupByPossibleMaster(lab).keys(), ...listRedundantNextHops(lab), ...listUnknownPeers(lab)]),
]);

export function sampleDirectors({ lab, proxies }: ScenarioContext): readonly LabNode[] {
  const redundant = listRedundantDirectors(lab).map((name) => getNode(lab, name));
  // Without a failover or a request, a fault would show nothing.
  const hasService = listServices(lab).length + proxies.length > 0;
  return redundant.length > 0 || !hasService
    ? redundant
    : getDirectors(lab)
        .filter((node) => !hasStandInRoute(lab, node))
        .slice(0, 1);
}

/** Lists the user's programs that serve a VIP on a director: proxies, and others such as a web server. */
export function listServingPrograms({ name, programs = [] }: LabNode, { lab, proxies }: ScenarioContext): string[] {
  const ports = (lab.blackBoxServices ?? []).map(({ protocol, port }) => `${protocol}:${port}`);
  const serving = programs.filter(({ ready, isStandIn }) => !isStandIn && ready.some((one) => ports.includes(one)));
  const own = proxies.filter(({ node }) => node === name);
  return [...new Set([...own.map(({ program }) => program), ...serving.map((program) => program.name)])];
}

/** Lists the programs of a director that carry or direct traffic. Of FRR, that is the daemon of each protocol. */
export function listDirectorPrograms(node: LabNode, context: ScenarioContext): readonly string[] {
  const daemons = getRoutingDomains(context.lab).flatMap((domain) =>
    isStatic(domain) ? [] : (domain.program ?? getRoutingDaemon(domain)),
  );
  // Nothing withdraws an address of the kernel, whereas a real KNI device would stop with DPVS.
  const dataPlane = node.driver && !node.kernelVips ? (getDriver(node).dataPlane?.(node).program ?? []) : [];
  // For ipvsadm rules, keepalived is only the lab's way to load them.
  const hasChecks = context.lab.services.some(({ health }) => health);
  const hasKeepalived = node.keepalived || hasChecks || getNodeVrrpInstances(context.lab, node).length > 0;
  const names = new Set(
    [
      listServingPrograms(node, context),
      hasKeepalived ? KEEPALIVED : [],
      node.tableManager?.program ?? [],
      daemons,
      dataPlane,
    ].flat(),
  );
  const running = listNodePrograms(context.lab, node);
  return [...names].filter((name) => running.includes(name));
}
