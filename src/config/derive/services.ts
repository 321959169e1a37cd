// The virtual servers and SNAT rules of keepalived.conf and of ipvsadm rules.

import { isDeepStrictEqual } from 'node:util';
import {
  type App,
  DNS_TYPE_CODES,
  type DnsType,
  type Protocol,
  type Scheduler,
  type ServedProtocol,
} from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findRoute,
  findSubnetLink,
  getAddressFamily,
  getLinks,
  getNode,
  getNodeAddresses,
  listNodesOfKind,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { speaksHttp3 } from '../../core/model/proxy.ts';
import { modes } from '../../core/modes/index.ts';
import { type Address, formatEndpoint, formatSubnet, isLoopback, subnetContains } from '../../core/net/cidr.ts';
import type { ImportNotes } from '../../programs/common/notes.ts';
import { formatTableEntryKey } from '../../programs/drivers/table-entry.ts';
import type {
  CheckerConfig,
  CheckerKind,
  ImportBlocker,
  RealServerConfig,
  VirtualServerConfig,
} from '../../programs/keepalived/config-model.ts';
import { getPortDevice } from '../../programs/keepalived/read-dpvs.ts';
import { getCommonTunnel } from '../../programs/keepalived/read-service.ts';
import { hasGuesses } from '../guesses.ts';
import { type Cluster, describeVirtualServer, type ImportedDirector } from '../import/cluster.ts';
import {
  checksServicePort,
  findInstanceObstacle,
  findServiceObstacle,
  isUnannounced,
  UNANNOUNCED_REASON,
} from '../import/obstacles.ts';
import { getCoveringSubnet, inferSnatRules, isInRange, type SnatSide } from '../import/snat.ts';
import { listLinkSubnets } from '../resolve/links.ts';
import { resolveHealthCheck } from '../resolve/service.ts';
import type { RawEntry, RawHealth, RawService } from '../schema/lab.ts';
import { findCheckTargetObstacle } from './check-targets.ts';
import { findLimitObstacle } from './connection-limits.ts';
import { type Definition, type DeriveContext, findKernelLink, type NextHop } from './context.ts';
import { loadsOwnTable } from './declared.ts';
import { listExpectedPages } from './pages.ts';
import { listRealServerHops } from './stages.ts';

/** Returns the name of a virtual server in `untested`. */
export function getServiceSubject({ vip, port, protocol, mark }: VirtualServerConfig): string {
  return formatTableEntryKey(
    mark === undefined
      ? { protocol, address: vip.text, port }
      : { protocol: 'fwm', address: String(mark), port: 0, family: vip.family },
  );
}

/** Returns the subjects of the services on port 20 beside one for FTP. Nothing listens there; active transfers use them. */
export function listFtpDataSubjects({ services }: Cluster): readonly string[] {
  const vips = services.flatMap(({ vip, port, protocol }) => (port === 21 && protocol === 'tcp' ? vip.text : []));
  const dataServices = services.filter(({ vip, port, mark }) => port === 20 && !mark && vips.includes(vip.text));
  return dataServices.map(getServiceSubject);
}

export function deriveVirtualServices(context: DeriveContext): readonly Definition<'services'>[] {
  const { cluster } = context;
  const services = cluster.services.map((service): Definition<'services'> => {
    const { name, vip, port, protocol, location } = service;
    const subject = getServiceSubject(service);
    const blocker: ImportBlocker | undefined =
      findServiceObstacle(service, cluster) ??
      findLimitObstacle(service, context) ??
      findCheckTargetObstacle(service, context) ??
      findNetworkObstacle(service, context);
    const obstacle = blocker?.text ?? listExpectedPages(service, context).find(({ problem }) => problem)?.problem;
    // `validateSections` rejects a protocol, scheduler or record type that a lab does not have.
    const endpoint = { vip: vip.text, port, protocol: protocol as Protocol };
    const settings = obstacle ? undefined : buildService(service, context);
    return {
      section: 'services',
      name,
      subject,
      location: blocker?.location ?? location,
      obstacle,
      correction: blocker ? blocker.correction : adviseOnEmptyService(service),
      value: { ...endpoint, ...settings },
      outline: settings && outlineService({ ...endpoint, ...settings }, context),
      hops: listRealServerHops(context, service),
    };
  });
  const obstacle = 'lvslab has found no firewall rule that says which address and port get this mark';
  for (const mark of new Set(cluster.directors.flatMap(({ config }) => config.marks)))
    services.push({ section: 'services', name: `mark${mark}`, subject: `fwm ${mark}`, obstacle });
  return services;
}

function adviseOnEmptyService({ realServers, sorry }: VirtualServerConfig): string | undefined {
  if (realServers.length > 0 || sorry) return undefined;
  return 'unless another program adds some, no client can connect to it; add its real servers, or remove the service';
}

/** Explains why an inferred network has no place for a service. In a lab file that the user has written, the model does that. */
function findNetworkObstacle(service: VirtualServerConfig, context: DeriveContext): ImportBlocker | undefined {
  const { source, cluster, file, nodes } = context;
  if (!hasGuesses(source)) return undefined;
  const hasOwnRouting = () =>
    (file.ospf ?? file.bgp) !== undefined ||
    nodes.some(({ routes, programs }) => programs ?? routes.some(({ to }) => to.split('/')[0] === service.vip.text));
  if (isUnannounced(service, cluster) && !hasOwnRouting())
    return { location: service.location, text: UNANNOUNCED_REASON };
  const server = service.realServers.find(({ address }) => !findNodeByAddress(context, address.text));
  return server && { location: server.statement.location, text: `no node of the lab has ${server.address.text}` };
}

/** Returns a service without the settings that only its directors need. Undefined if the lab must load its table for them. */
function outlineService(service: RawService, { cluster, machines, file }: DeriveContext): RawService | undefined {
  const { vip, port, protocol, mode, app, tunnel, lips, mark, health } = service;
  const preparesServers = machines.length === 0 || file.stand_ins;
  if (!loadsOwnTable(cluster) || !preparesServers || port === 0 || mark !== undefined) return undefined;
  const reals = Object.entries(service.reals).map(([name, server]) => {
    const options = typeof server === 'number' ? { weight: server } : server;
    return [name, { ...options, weight: Math.min(1, options.weight), limit: undefined }] as const;
  });
  const unknownCheck = health && { custom: 1000, interval: 1000 };
  return { vip, port, protocol, mode, app, tunnel, lips, reals: Object.fromEntries(reals), health: unknownCheck };
}

function buildService(service: VirtualServerConfig, context: DeriveContext): Omit<RawService, 'vip' | 'port'> {
  const { mark, mode, scheduler, persistence, realServers, location, dpvs } = service;
  const app = findServiceApp(service, context);
  if (app === 'syslog')
    context.notes.assume(
      location,
      `${describeVirtualServer(service)} is one-way, like syslog; with ops, no reply could return`,
    );
  if (service.ops && service.protocol !== 'udp')
    context.notes.remark(location, `ops of ${describeVirtualServer(service)} has no effect: it applies only to UDP`);
  const tunnel = getCommonTunnel(service);
  const lips = listServiceLips(service, context.cluster);
  return {
    mark,
    mode,
    scheduler: scheduler as Scheduler,
    app,
    hash: service.hashesPort && /^[sm]h$/.test(scheduler) ? 'port' : undefined,
    fallback: (service.fallsBack && /^[sm]h$/.test(scheduler)) || undefined,
    persistence:
      persistence?.mask === undefined
        ? persistence?.timeoutMs
        : { time: persistence.timeoutMs, mask: persistence.mask },
    tunnel: typeof tunnel === 'object' ? tunnel : undefined,
    ops: (service.ops && service.protocol === 'udp') || undefined,
    reals: Object.fromEntries(realServers.map((server) => buildRealServer(server, service, context))),
    ...buildHealthSettings(service, context),
    lips: modes[mode].needsLips && lips[0] ? lips : undefined,
    synproxy: dpvs.synproxy,
    proxy_protocol: dpvs.proxyProtocol,
    allow: dpvs.allow?.slice(),
    deny: dpvs.deny?.slice(),
    established_timeout: dpvs.establishedTimeoutMs,
    expire_quiescent: dpvs.expiresQuiescent,
    passive_health: dpvs.passiveHealth,
  };
}

/** Returns the LIPs that the directors' files give a service, or none if one of them gives it none. */
function listServiceLips(service: VirtualServerConfig, { directors }: Cluster): string[] {
  const families = service.realServers.map(({ address }) => address.family);
  const lists = directors.map(({ config }) =>
    config.services
      .filter((s) => s.lips.length > 0 && describeVirtualServer(s) === describeVirtualServer(service))
      .flatMap((s) => s.lips.flatMap((lip) => (families.includes(lip.family) ? lip.text : []))),
  );
  const lips = lists.flat();
  return lists.some((list) => list.length === 0) || new Set(lips).size < lips.length ? [] : lips;
}

/** Returns the LIPs of a director, from its files and its node, that these services use. */
export function listUsedLips(
  { name, config }: ImportedDirector,
  services: readonly VirtualServerConfig[],
  { cluster, nodes }: DeriveContext,
): readonly string[] {
  const node = getNode({ nodes }, name);
  const isUsedBy = (lip: string, service: VirtualServerConfig) => {
    const lips = listServiceLips(service, cluster);
    const needsLip = service.realServers.some(
      (r) => modes[r.mode].needsLips && r.address.family === getAddressFamily(lip),
    );
    return needsLip && (lips.length === 0 || lips.includes(lip));
  };
  const all = new Set([...config.lips.map(({ text }) => text), ...node.lips.map(({ address }) => address)]);
  return [...all].filter((lip) => findSubnetLink(node, lip) && services.some((service) => isUsedBy(lip, service)));
}

function buildRealServer(realServer: RealServerConfig, service: VirtualServerConfig, context: DeriveContext) {
  const { address, port, mode, weight, limit } = realServer;
  const node = findNodeByAddress(context, address.text);
  const sharesNode = service.realServers.some(
    (r) => r !== realServer && findNodeByAddress(context, r.address.text) === node,
  );
  const options: Omit<Exclude<RawService['reals'][string], number>, 'weight'> = {
    mode: mode === service.mode ? undefined : mode,
    port: sharesNode || port === service.port ? undefined : port,
    address: node && getNodeAddresses(node).length > 1 ? address.text : undefined,
    limit: limit?.lower === undefined ? limit?.upper : { upper: limit.upper, lower: limit.lower },
  };
  const name = node?.name ?? 'unknown';
  const hasOptions = Object.values(options).some((value) => value !== undefined);
  return [sharesNode ? `${name}:${port}` : name, hasOptions ? { weight, ...options } : weight] as const;
}

/** Returns the health check and the settings that depend on it. */
function buildHealthSettings(
  service: VirtualServerConfig,
  context: DeriveContext,
): Pick<RawService, 'health' | 'quorum' | 'alpha' | 'omega' | 'suspend' | 'sorry'> {
  const { quorum, sorry, haSuspendLocation, alpha, omega } = service;
  const health = buildHealth(service, context.notes);
  if (!health) {
    const dependents = {
      quorum: quorum && service.location,
      alpha: alpha && service.location,
      ha_suspend: haSuspendLocation,
      sorry_server: sorry?.location,
    };
    for (const [keyword, location] of Object.entries(dependents))
      if (location)
        context.notes.warn(location, `${keyword} of ${describeVirtualServer(service)}: it requires a health check`);
    return {};
  }
  const usesDpvs = context.cluster.directors.some(({ config }) => config.driver);
  const isLocal = sorry && isLoopback(sorry.address);
  // The kernel does not translate to a loopback address, which has a remark of its own.
  const local = modes[service.mode].forwardingPath.target === 'vip' ? sorry?.address.text : undefined;
  return {
    health,
    quorum,
    alpha: alpha || undefined,
    omega: (omega && quorum?.down !== undefined) || undefined,
    suspend: (haSuspendLocation && !usesDpvs) || undefined,
    sorry: sorry && (isLocal ? local : findNodeByAddress(context, sorry.address.text)?.name),
  };
}

/** Derives the SNAT rules. Their inside and outside nodes are the hosts in their ranges. */
export function deriveSnatRules(context: DeriveContext): readonly Definition<'snat'>[] {
  const { cluster, nodes, notes } = context;
  const assigned = nodes.flatMap((node) =>
    getLinks(node)
      .flatMap(listLinkSubnets)
      .map((subnet) => ({ node, subnet })),
  );
  const findSubnet = (address: Address) => assigned.find(({ subnet }) => subnetContains(subnet, address))?.subnet;
  // An import adds two hosts for each rule. Beside blank directors, the user has chosen the nodes.
  const isHost = ({ kind, serve }: LabNode, side: SnatSide) =>
    context.machines.length > 0
      ? !['director', 'switch'].includes(kind) && (side === 'inside' || serve.length > 0)
      : kind === 'host' && serve.length > 0 === (side === 'outside');
  const findHost: Parameters<typeof inferSnatRules>[2] = (subnet, range, side) =>
    assigned
      .filter(({ node }) => isHost(node, side))
      .map((host) => host.subnet.address)
      .find((address) => subnetContains(subnet, address) && (!range || isInRange(address, range)));
  const rules = inferSnatRules(cluster, findSubnet, findHost, notes);
  return rules.map(({ name, director, config, protocols, inside, outside }) => {
    const { source, destination, iif, oif, to, location, alphaCheck } = config;
    const { ports = new Map(), tree = [] } = cluster.directors.find((d) => d.name === director)?.config ?? {};
    const findLinkName = (port: string | undefined) => {
      const link = port && findKernelLink(getNode(context, director), getPortDevice(ports, port));
      return link && ('segment' in link ? link.segment : link.name);
    };
    if (tree.length > 0 && !getNode(context, director).isBlank && findNodeByAddress(context, to.text))
      notes.assume(location, `${director} always has ${to.text}, with a port pool (sapool)`);
    const value: RawEntry<'snat'> = {
      from: formatSubnet(getCoveringSubnet(source)),
      to: to.text,
      out: findLinkName(oif) ?? '',
      in: findLinkName(iif),
      destination: destination && formatSubnet(getCoveringSubnet(destination)),
      protocols: protocols as RawEntry<'snat'>['protocols'],
      inside: findNodeByAddress(context, inside.text)?.name,
      outside: findNodeByAddress(context, outside.text)?.name,
      health: alphaCheck && { misc: alphaCheck.command, interval: alphaCheck.intervalMs },
      alpha: alphaCheck && true,
    };
    const otherAddresses = config.otherAddresses.map(({ text }) => text);
    return { section: 'snat', name, subject: `snat ${name}`, location, value, otherAddresses };
  });
}

/** The port on which directors without services or a proxy respond, so that the lab can measure their failovers. */
function findProbePort({ services }: Cluster): number {
  let port = 80;
  while (services.some((service) => service.port === port)) port++;
  return port;
}

/** Returns whether a client is on the subnet of an address, or has a route to it and a router is there. */
function isReachedByClient(nodes: readonly LabNode[], address: string): boolean {
  const hasRouter = listNodesOfKind({ nodes }, 'switch').some((node) => findSubnetLink(node, address));
  const clients = listNodesOfKind({ nodes }, 'client');
  return clients.some((client) => findSubnetLink(client, address) || (hasRouter && findRoute(client, address)));
}

/** Derives a service on each VIP that a client can reach. A director that is its own real server responds on that port instead. */
export function deriveProbeServices({ cluster, nodes }: DeriveContext): readonly Definition<'services'>[] {
  const isRouter = nodes.some(({ kind, serve }) => kind === 'client' && serve[0]);
  const targets = cluster.sharedInstances
    .filter((shared) => !findInstanceObstacle(shared))
    // Routers need not accept packets for their VIPs. For other directors, only no_accept says that this is intended.
    .filter(({ instance }) => !instance.noAcceptLocation || !(isRouter || instance.keywordLocations.has('no_accept')))
    .flatMap(({ instance }) => instance.vips)
    .filter(({ address, dev }) => dev !== 'lo' && isReachedByClient(nodes, address.text))
    .filter(({ address }) => !cluster.services.some(({ vip, port }) => vip.text === address.text && port === 0));
  return targets.map(({ address, location }, i) => {
    const local = cluster.ownServers.find(({ service }) => service.vip.text === address.text);
    const port = local?.service.port ?? findProbePort(cluster);
    return {
      section: 'services',
      name: `vip${i + 1}`,
      subject: `tcp ${formatEndpoint(address.text, port)}`,
      location,
      value: { vip: address.text, port, app: 'http' },
      probePort: local?.server.port ?? port,
    };
  });
}

export type Checker = Pick<CheckerConfig, 'kind' | 'port' | 'target'>;

/** Returns whether a health check contacts the application. A TCP_CHECK of a UDP service does not, even on its port. */
export function checksApplication(
  check: Checker,
  { protocol }: Pick<VirtualServerConfig, 'protocol'>,
  server: Pick<RealServerConfig, 'port'>,
) {
  if (check.kind === 'misc' || check.kind === 'ping' || !checksServicePort(check, server)) return false;
  return check.kind === 'dns' || protocol === (check.kind === 'udp' ? 'udp' : 'tcp');
}

/** SNMP traps, syslog, NetFlow, IPFIX, sFlow, StatsD and GELF. */
const ONE_WAY_PORTS = [162, 514, 2055, 4739, 6343, 8125, 12_201];

/** Infers the application protocol, mostly from the health checks on the service port. Returns undefined for HTTP. */
function inferServiceApp({ protocol, port, realServers, ops, mode }: VirtualServerConfig): App | undefined {
  const kinds = realServers.flatMap((realServer) =>
    realServer.checkers.filter((c) => checksServicePort(c, realServer)).map((c) => c.kind),
  );
  if (kinds.includes('ssl') && protocol === 'tcp') return 'https';
  // keepalived has no check for QUIC, so that of HTTPS on the same port takes its place.
  if (kinds.includes('ssl') && protocol === 'udp') return 'http3';
  if (kinds.includes('smtp') && protocol === 'tcp') return 'smtp';
  // A script probably asks a name server, which then has the port for both protocols.
  const isNameServer = realServers.every((r) => r.port === 53) && !kinds.includes('http');
  if (kinds.includes('dns') || (isNameServer && protocol !== 'sctp')) return 'dns';
  // One-packet scheduling keeps no entry with which the director could translate a reply.
  const losesReplies = ops && protocol === 'udp' && modes[mode].forwardingPath.replySender === 'director';
  const hasOneWayServers = realServers.length > 0 && realServers.every((r) => ONE_WAY_PORTS.includes(r.port));
  return losesReplies && (ONE_WAY_PORTS.includes(port) || hasOneWayServers) ? 'syslog' : undefined;
}

/** Like `inferServiceApp`, but the files of a real server's own web server say whether a port is one of HTTP/3. */
export function findServiceApp(service: VirtualServerConfig, context: DeriveContext): App | undefined {
  const speaksQuic = ({ node, port, protocol }: NextHop) =>
    context.cluster.stages
      .filter(({ hosts }) => hosts.includes(node))
      .flatMap(({ proxy }) => proxy.listeners)
      .some((listener) => listener.port === port && listener.protocol === protocol && speaksHttp3(listener));
  return listRealServerHops(context, service).some(speaksQuic) ? 'http3' : inferServiceApp(service);
}

/**
 * Builds a service's `health` value, if it has a check. A lab file supports a single check shared by all real
 * servers. Anything else becomes a custom check with the slowest timers, and a warning explains why.
 */
function buildHealth(service: VirtualServerConfig, notes: ImportNotes): RawHealth | undefined {
  const { realServers } = service;
  const checks = realServers.flatMap((r) => r.checkers);
  if (!checks[0]) return undefined;
  const [health, ...others] = realServers.flatMap((r) => r.checkers.map((check) => buildChecker(check, service, r)));
  const foreign = checks.find(isForeignCheck);
  const reason = [
    realServers.some((r) => r.checkers.length === 0) && 'some real servers have none',
    realServers.some((r) => r.checkers.length > 1) && 'a real server has several',
    foreign && `the requests of ${foreign.statement.tokens[0]} are not checked`,
    others.some((other) => !isDeepStrictEqual(other, health)) && 'it differs between the real servers',
  ].find(Boolean);
  if (!reason) return health;
  notes.warn(checks[0].statement.location, `health check: ${reason}; the limits are those of the slowest check`);
  const timeout = Math.max(MIN_DURATION_MS, getLongest(checks, 'timeoutMs'));
  const pages = Math.max(...checks.map((check) => check.pages.length));
  return { custom: pages > 1 ? { timeout, pages } : timeout, ...buildCommonFields(checks, realServers) };
}

function isForeignCheck({ kind, statement }: CheckerConfig): boolean {
  return kind === 'smtp' || statement.tokens[0] === 'BFD_CHECK';
}

/** Returns a lab in which each real server has its own health checks, where its service has no common one. */
export function withServerHealthChecks(lab: Lab, context: DeriveContext): Lab {
  // A generated configuration cannot have them.
  if (context.cluster.directors.some(({ conf, config }) => !conf && !config.manager)) return lab;
  const isKnown = (check: CheckerConfig) =>
    !isForeignCheck(check) && !check.importBlocker && (check.kind !== 'dns' || check.type in DNS_TYPE_CODES);
  const services = lab.services.map((service) => {
    const tablePort = service.entry?.kind === 'ports' ? 0 : service.port;
    const config = context.cluster.services.find(
      ({ vip, port, protocol }) => vip.text === service.vip && port === tablePort && protocol === service.protocol,
    );
    if (!config || service.health?.probe.kind !== 'custom') return service;
    const realServers = service.realServers.map((server) => {
      const own = config.realServers.find(
        ({ address, port }) => address.text === server.address && (port === server.port || tablePort === 0),
      );
      const checks = own?.checkers.filter(isKnown).map((check) => buildChecker(check, config, own)) ?? [];
      return { ...server, healthChecks: checks.map(resolveHealthCheck) };
    });
    return { ...service, realServers };
  });
  return { ...lab, services };
}

/** Returns a lab whose health checks say how long they can wait for each other. */
export function withCheckRounds(lab: Lab, { cluster }: DeriveContext): Lab {
  const services = lab.services.map((service) => {
    const { roundMs, roundWorkMs = 0 } = cluster.services.find(({ name }) => name === service.name) ?? {};
    return service.health && roundMs ? { ...service, health: { ...service.health, roundMs, roundWorkMs } } : service;
  });
  return { ...lab, services };
}

function getLongest(checks: readonly CheckerConfig[], key: Extract<keyof CheckerConfig, `${string}Ms`>): number {
  return Math.max(...checks.map((check) => check[key] ?? 0));
}

/** The shortest duration in a lab. keepalived also accepts 0. */
const MIN_DURATION_MS = 10;

/** Builds the fields that all kinds of health check have, without defaults. Of several checks, the slowest counts. */
function buildCommonFields(checks: readonly CheckerConfig[], servers: readonly RealServerConfig[]): RawHealth {
  const [intervalMs, warmupMs] = [getLongest(checks, 'intervalMs'), getLongest(checks, 'warmupMs')];
  const [retry, retryDelayMs] = [Math.max(...checks.map((check) => check.retry)), getLongest(checks, 'retryDelayMs')];
  return {
    interval: Math.max(MIN_DURATION_MS, intervalMs),
    retry: retry === 1 ? undefined : retry,
    retry_delay: retryDelayMs === 1000 ? undefined : Math.max(MIN_DURATION_MS, retryDelayMs),
    warmup: warmupMs <= intervalMs ? undefined : warmupMs,
    inhibit: servers.every(({ inhibit }) => inhibit) || undefined,
  };
}

/** What a real server must serve on the port of a health check, unless that is plain TCP. */
const CHECKER_PROTOCOLS: Partial<Record<CheckerKind, ServedProtocol>> = { ssl: 'tls', dns: 'dns', udp: 'udp' };

/**
 * Returns the additional ports a real server must serve for its health checks. keepalived connects to them even if the
 * lab file does not describe the checks.
 */
export function listHealthCheckPorts(service: VirtualServerConfig, realServer: RealServerConfig) {
  return realServer.checkers.flatMap(({ kind, port = realServer.port }) => {
    const protocol: ServedProtocol = CHECKER_PROTOCOLS[kind] ?? 'tcp';
    const isServicePort = port === realServer.port && (protocol === 'tls' ? 'tcp' : protocol) === service.protocol;
    const speaksSmtp = kind === 'smtp';
    const isServed = isServicePort && (!speaksSmtp || inferServiceApp(service) === 'smtp');
    return kind === 'misc' || kind === 'ping' || isServed ? [] : { port, protocol, speaksSmtp };
  });
}

function buildChecker(config: CheckerConfig, service: VirtualServerConfig, realServer: RealServerConfig): RawHealth {
  const check = { ...config, timeoutMs: Math.max(MIN_DURATION_MS, config.timeoutMs) };
  const overTcp = ['tcp', 'http', 'ssl'].includes(check.kind) && service.protocol !== 'tcp';
  // Services with the same mark share one check, which may use the port of any of them.
  const hasExplicitPort = check.port !== undefined && (check.port !== realServer.port || service.mark !== undefined);
  const defaultPort = overTcp ? realServer.port : undefined;
  return {
    ...buildProbe(check, realServer),
    timeout: ['tcp', 'udp', 'ping'].includes(check.kind) ? undefined : check.timeoutMs,
    port: hasExplicitPort ? check.port : defaultPort,
    ...buildCommonFields([check], [realServer]),
  };
}

function buildProbe(check: CheckerConfig, realServer: RealServerConfig): Partial<RawHealth> {
  const pages = check.pages.map(({ path, host, status, digest }) => ({
    path,
    ...(host !== undefined && { host }),
    ...(status && { status }),
    ...(digest !== undefined && { digest }),
  }));
  switch (check.kind) {
    case 'tcp':
    case 'udp':
    case 'ping':
      return { [check.kind]: check.timeoutMs } satisfies Pick<RawHealth, typeof check.kind>;
    case 'http':
    case 'ssl':
      return { [check.kind]: pages } satisfies Pick<RawHealth, typeof check.kind>;
    case 'dns':
      return { dns: { name: check.target, type: check.type as DnsType } };
    default: {
      const command = check.target
        .split(/(\s+)/)
        .map((token) =>
          token
            .replaceAll(realServer.address.text, '{address}')
            .replace(new RegExp(`(^|:)${realServer.port}$`), '$1{port}'),
        )
        .join('');
      return { misc: check.dynamic ? { script: command, dynamic: true } : command };
    }
  }
}
