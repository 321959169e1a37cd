// The services of the user's proxies, and the stand-ins with which their files run unchanged.

import { posix } from 'node:path';
import {
  adaptStatements,
  formatHostCommand,
  formatTrustCommand,
  listFileCommands,
} from '../../cluster/proxy-stand-ins.ts';
import { extendNode, type NodeExtension, SAFE_NAME, SAFE_PATH } from '../../cluster/stand-ins.ts';
import { toFact } from '../../core/model/facts.ts';
import type { App } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findRoute,
  findSubnetLink,
  findWellKnownApp,
  getDirectors,
  getNode,
  getNodeAddresses,
  hasAddress,
  isFtp,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  type BackendServer,
  findListenerHints,
  isAnswered,
  isSocket,
  isWildcard,
  type Listener,
  type ListenerHint,
  listensOn,
  listFallbacks,
  MAX_REQUIRED_SERVERS,
  type MissedRule,
  type ObservedBackend,
  type ObservedListener,
  type ProxyObservation,
  type Route,
  type RouteRequest,
  speaksHttp3,
  type UserProxy,
} from '../../core/model/proxy.ts';
import {
  findServerNode,
  formatServerEndpoint,
  getServerAddress,
  guessRoutes,
  isInnerServer,
  listCounterparts,
} from '../../core/model/proxy-servers.ts';
import type { Affinity } from '../../core/model/service.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { type Address, formatEndpoint, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { groupBy, listGroups, uniqueBy } from '../../core/util/lists.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { createFile } from '../../nodes/base/node-config.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import { formatConfigLocation, toDisplayPath } from '../../programs/common/notes.ts';
import { flattenTree } from '../../programs/common/statements.ts';
import { getProgramTitle, getProxyProgram } from '../../programs/index.ts';
import { listBoundAddresses } from '../import/anycast.ts';
import { withNames } from '../import/cluster.ts';
import type { RawEntry } from '../schema/lab.ts';
import { hasUserServer } from './backends.ts';
import type { Definition, DeriveContext, DerivedProxy, NextHop, Topology } from './context.ts';
import { listMachineVips } from './machines.ts';
import { supplyNonlocalBind } from './nonlocal-bind.ts';
import { describeRequest, describeResponse, toResponseFact } from './responses.ts';
import { listAnycastVips } from './routing.ts';
import { findStageRoutes, isShadowed, listReachedBackends, listRealServerHops } from './stages.ts';

/** Lists the addresses at which clients may reach a proxy: those of VRRP and the routed ones, or else the directors' own. */
function listProxyAddresses(topology: Topology): readonly Address[] {
  const { cluster, nodes, file, machines } = topology;
  const routed = listAnycastVips(topology).map(({ text }) => text);
  const declared = Object.values(file.vrrp ?? {}).flatMap(({ addresses = [] }) => addresses);
  const floating = [
    ...cluster.vips.map(({ address }) => address.text),
    ...routed,
    ...(machines.length > 0 ? listMachineVips(topology) : []),
    ...declared.map((text) => text.replace(/\/.*/, '')),
    ...Object.values(file.services ?? {}).flatMap(({ vip }) => vip ?? []),
  ];
  const isReachable = (address: string) =>
    nodes.some((n) => n.kind === 'client' && (findSubnetLink(n, address) ?? findRoute(n, address)));
  const own = getDirectors({ nodes }).flatMap(getNodeAddresses);
  // Beside routed VIPs, an address of a director counts only if a listener names it.
  const named = routed[0]
    ? own.filter((address) => cluster.directors.some((d) => listBoundAddresses(d).includes(address)))
    : [];
  const texts = floating[0] ? [...floating, ...named] : own;
  return [...new Set(texts)].flatMap((text) => (isReachable(text) && parseAddress(text)) || []);
}

function toHop(
  lab: Pick<DeriveContext, 'nodes'>,
  server: BackendServer,
  proxyNode: string,
  isTransparent = false,
): NextHop | [] {
  const node = findServerNode(lab, server, proxyNode)?.name;
  const { port, protocol } = server;
  return node && !isSocket(server)
    ? { node, address: getServerAddress(lab, server), port, protocol, isTransparent }
    : [];
}

/** Lists the proxies of a lab, each with its observation if there is one. */
export function listProxies(
  context: Topology,
  observations: readonly ProxyObservation[] = [],
): readonly DerivedProxy[] {
  const clientVips = listProxyAddresses(context).map(({ text }) => text);
  const { cluster, nodes } = context;
  const placed = [
    ...cluster.directors.flatMap(({ name, proxy }) => (proxy ? { node: name, config: proxy } : [])),
    ...cluster.stages.flatMap(({ proxy, hosts }) => hosts.map((node) => ({ node, config: proxy }))),
  ].map((proxy) => ({ ...proxy, program: proxy.config.program }));
  const lab = { nodes, proxies: placed };
  const hops = cluster.services.flatMap((service) => listRealServerHops(context, service));
  return placed.map((proxy) => {
    const { node, program, config } = proxy;
    const { listeners, internalPorts, backends, requests } = config;
    const counterparts = listCounterparts(lab, placed, proxy);
    const proxied = placed
      .filter((other) => !counterparts.includes(other))
      .flatMap((other) =>
        other.config.backends.flatMap(({ servers }) => servers.flatMap((server) => toHop(lab, server, other.node))),
      );
    const entrances = [...hops, ...proxied].filter(
      (hop) => hop.node === node && listeners.some(({ port }) => port === hop.port),
    );
    const publicVips = getNode(lab, node).kind === 'director' ? clientVips : [];
    const vips = [...new Set([...publicVips, ...entrances.map(({ address }) => address)])];
    const sources = [...config.files].flatMap(([path, file]) =>
      typeof file === 'string' ? [] : [[path, toDisplayPath(file.path)]],
    );
    const hints = { listeners, internalPorts, backends, requests, vips, sources: Object.fromEntries(sources) };
    const endpoints = listeners.map(({ protocol, address, port }) => ({ protocol, address, port }));
    const sockets = uniqueBy(endpoints, JSON.stringify);
    const guess = () => ({
      node,
      program,
      files: {},
      names: [],
      listeners: sockets.map((listener) => ({ ...listener, routes: guessRoutes(lab, hints, listener) })),
      backends: backends.map((backend) => ({
        ...backend,
        servers: backend.servers.map((server) => ({
          ...server,
          isInner: isInnerServer(lab, { node, program, hints }, server, sockets),
        })),
      })),
    });
    const observed = observations.find((observation) => observation.node === node && observation.program === program);
    return { ...(observed ?? guess()), config, hints, publicVips, entrances };
  });
}

/** Returns what the model says about a proxy. It needs the hints only in order to observe it. */
export function toUserProxy(proxy: DerivedProxy, context: DeriveContext, isObserved: boolean): UserProxy {
  const { node, program, hints } = proxy;
  if (isObserved) return { node, program };
  const { programs = [], preparation = [] } = withProxy({ ...getNode(context, node), programs: [] }, proxy, context);
  return { node, program, hints, setup: { programs, preparation } };
}

function isBehindLoopback(backend: string, { hints }: DerivedProxy): boolean {
  const listeners = hints.listeners.filter(({ rules }) => rules.some((rule) => rule.backend === backend));
  const addresses = listeners.map(({ address }) => parseAddress(address));
  return addresses.length > 0 && addresses.every((address) => address && isLoopback(address));
}

/** Names the earlier rule that has taken the request of a rule, if it takes all of them. */
function describeShadow(miss: MissedRule & { readonly port: number }, { hints }: DerivedProxy): string | undefined {
  const rules = findListenerHints(hints, { protocol: 'tcp', address: miss.vip, port: miss.port }).flatMap(
    (hint) => hint.rules,
  );
  const index = rules.findIndex(({ backend }) => backend === miss.backend);
  const readsSameFields = (request: RouteRequest) => Object.keys(request).every((field) => field in miss.request);
  // Only one request was tried. A rule that takes it takes the others too if it compares in the same way.
  const inexactMethods = (rules[index]?.methods ?? ['unknown']).filter((method) => method !== 'str');
  const takesAll = (methods: readonly string[]) =>
    inexactMethods.every((method) => method !== 'reg' && methods.every((own) => own === method));
  const earlier = rules
    .slice(0, Math.max(0, index))
    .find(
      ({ backend = '', isExact, methods = [], requests }) =>
        isExact && takesAll(methods) && miss.backends?.includes(backend) && requests.every(readsSameFields),
    );
  const location = rules[index]?.location;
  if (!earlier?.location || !location) return undefined;
  const rule = `\`use_backend ${earlier.backend}\` (${formatConfigLocation(earlier.location)})`;
  return `${rule} takes the requests of the rule in line ${location.line}; put that one first`;
}

/**
 * Finds the backends to which no service of the lab leads, and those to which one of the rules leads only in an error.
 * A rule whose request gets another response, such as a redirect, is only listed as not tested.
 */
export function reviewBackends(entries: readonly Definition[], context: DeriveContext): readonly FileFinding[] {
  return context.proxies.flatMap((proxy) => {
    const reached = listReachedBackends(proxy, entries, context);
    const misses = proxy.listeners.flatMap(({ port, missedRules = [] }) =>
      missedRules.map((rule) => ({
        ...rule,
        port,
        text: `${describeRequest(rule, port)} gets ${describeResponse(rule)}`,
        fact: toResponseFact(proxy.node, { ...rule, port }),
      })),
    );
    const absent = misses.flatMap(({ backend: name }) =>
      proxy.backends.some((backend) => backend.name === name) ? [] : { name, obstacle: undefined, servers: [] },
    );
    const serving = proxy.backends.filter(({ isOnlyTracked }) => !isOnlyTracked);
    return [...serving, ...absent].flatMap(({ name, obstacle, servers }): FileFinding | [] => {
      const subject = `backend ${name}`;
      const miss = misses.find((one) => one.backend === name && !(reached.includes(name) && isAnswered(one)));
      const flawed = misses.find((one) => one.backend === name && one.flaw);
      if (context.accepted.includes(subject)) return [];
      if (flawed && !obstacle) {
        const actual = `on ${proxy.node}, ${flawed.text} without passing through it: ${flawed.flaw}`;
        const facts = [
          flawed.fact,
          toFact(proxy.backends.some((one) => one.name === name) ? 'flawed-rule' : 'absent-backend'),
        ];
        return { id: 'proxy.rule', subject, verdict: 'failed', actual, facts };
      }
      const shadow = miss && !obstacle && !reached.includes(name) ? describeShadow(miss, proxy) : undefined;
      if (miss && shadow) {
        const facts = [miss.fact, toFact('shadowed-rule')];
        return { id: 'proxy.rule', subject, verdict: 'failed', actual: `${miss.text}: ${shadow}`, facts };
      }
      if (reached.includes(name) && !miss) {
        for (const { text } of misses.filter(({ backend }) => backend === name))
          context.notes.warn(undefined, `a rule for ${subject}: ${text}`);
        return [];
      }
      if (proxy.backends.some((backend) => backend.name === name && backend.isIndirect)) {
        const text = `the failure of ${subject}: it gets requests, but clients do not see its responses`;
        context.notes.warn(undefined, text);
        return [];
      }
      const isNamed = proxy.hints.listeners.some(({ rules }) => rules.some(({ backend }) => backend === name));
      const detail = miss?.text ?? (isNamed ? '' : 'no rule seems to name it');
      const reason = [
        obstacle,
        miss?.isLoop && miss.text,
        !servers[0] && 'it has no server with a fixed address',
        isBehindLoopback(name, proxy) && 'only a listener on a loopback address leads to it, which no client can reach',
        reached.includes(name) && `one of its rules does not work: ${miss?.text} on ${proxy.node}`,
        `the lab found no request to a VIP that gets a response from it${detail ? ` (${detail})` : ''}`,
      ].find(Boolean);
      const actual = `${reason}; declare a service whose \`request\` leads to it, and add \`untested: ["${subject}"]\` to the lab file`;
      return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
    });
  });
}

/** Finds the proxy of a VRRP cluster that listens only beside the VIPs, unless something else may serve them. */
function findMisplacedListener(lab: Lab, { proxies, cluster, firewalls }: DeriveContext): FileFinding | undefined {
  const own = proxies.filter(({ node }) => getNode(lab, node).kind === 'director');
  const vips = [
    ...new Set([...cluster.vips.map(({ address }) => address.text), ...own.flatMap(({ hints }) => hints.vips)]),
  ];
  const listeners = own.flatMap(({ program, hints }) => hints.listeners.map((listener) => ({ ...listener, program })));
  const serving = listeners.filter(({ rules, isStatusPage }) => !isStatusPage || rules.some(({ backend }) => backend));
  const isOnVip = serving.some((listener) => vips.some((vip) => listensOn(listener, vip)));
  const isTranslated = [...firewalls.values()].flat().some(({ text }) => /dnat|redirect/i.test(text));
  const hasOtherService = listServices(lab).some((service) => !listeners.some(({ port }) => port === service.port));
  const [first] = serving;
  if (!first || cluster.vips.length === 0 || lab.services.length > 0) return undefined;
  if (isOnVip || isTranslated || hasOtherService) return undefined;
  const { location, program, address, port } = first;
  const actual = `${formatConfigLocation(location)}: ${program} listens on ${formatEndpoint(address, port)}, and on no VIP (${formatList(vips)})`;
  const facts = [toFact('misplaced-listener', program, address), ...vips.map((vip) => toFact('unserved-vip', vip))];
  return { id: 'files.match', subject: program, verdict: 'failed', actual, facts };
}

/** Finds a proxy that serves no client. */
export function findIdleProxies(lab: Lab, context: DeriveContext): readonly FileFinding[] {
  const misplaced = findMisplacedListener(lab, context);
  if (misplaced) return [misplaced];
  const idle = context.proxies.find(({ listeners }) => listeners.every(({ routes }) => routes.length === 0))?.config;
  if (!idle) return [];
  const actual = `${formatList(idle.sources.map(toDisplayPath))} has no listener that serves clients; give its other files too`;
  return [{ id: 'files.tested', subject: idle.program, verdict: 'inconclusive', actual }];
}

/** Finds the proxies that run in a version which the lab has chosen. Their files fail on a machine with the default one. */
export function findVersionFallbacks({ proxies }: DeriveContext): readonly FileFinding[] {
  return proxies.flatMap(({ program, fallback }): FileFinding | [] => {
    if (!fallback) return [];
    // The version's title and its first error are enough to recognize the file's age.
    const message = fallback.message.split('\n', 2).join(' ').replaceAll(/\s+/g, ' ');
    const actual = `${message} (${fallback.hint}); the lab runs ${fallback.version} instead`;
    return { id: 'files.tested', subject: `${program} version`, verdict: 'inconclusive', actual };
  });
}

/** Per second. Below this, the probe would be too slow to follow a failover. */
const MIN_RATE_LIMIT = 2;

/** Returns the pause with which a client uses half of a port's lowest rate limit. The rest is left for bursts. */
function getRequestPauseMs(hints: readonly ListenerHint[]): number | undefined {
  const limits = hints.flatMap(({ rateLimits = [] }) => rateLimits).filter((rate) => rate >= MIN_RATE_LIMIT);
  return limits[0] && Math.ceil(2000 / Math.min(...limits));
}

/** If another backend is on the same hosts, only the port in a server's default page shows which one has responded. */
function buildPortExpectation(
  own: readonly ObservedBackend[],
  path: string,
  { backends }: DerivedProxy,
): RawEntry<'services'>['response'] {
  const servers = own.flatMap((backend) => backend.servers.filter(({ isInner }) => !isInner));
  const [first] = servers;
  const hasSibling = backends.some((b) => b.servers.some((s) => s.host === first?.host && s.port !== first.port));
  const hasOwnPage = backends.some(({ responses }) => responses?.pages.some((page) => page.path === path));
  const isUniform = servers.every(({ port }) => port === first?.port);
  return hasSibling && isUniform && !hasOwnPage ? { contains: `:${first?.port}` } : undefined;
}

/** Returns how a route keeps its clients, if only one of its backends leads to other nodes. */
function findAffinity(
  own: readonly ObservedBackend[],
  { hints }: DerivedProxy,
  context: DeriveContext,
  nodeCount: number,
): Affinity | undefined {
  const [first, second] = own.filter(({ servers }) => servers.some(({ isInner }) => !isInner));
  const { affinity } = hints.backends.find(({ name }) => name === first?.name) ?? {};
  if (!first || second || first.servers.length < 2) return undefined;
  // Only requests with cookies tell the servers of one node apart.
  if (!affinity?.cookie) return nodeCount > 1 ? affinity : undefined;
  const { servers } = first;
  const isUnobserved = servers.some((one) => one.dynamicCookieSuffix !== undefined && one.sessionCookie === undefined);
  const { cookie: _, ...byAddress } = affinity;
  if (isUnobserved) return affinity.kind === 'cookie' ? undefined : byAddress;
  const values = servers.flatMap((server) =>
    server.sessionCookie ? [[formatServerEndpoint(context, server), server.sessionCookie]] : [],
  );
  return { ...affinity, cookie: { ...affinity.cookie, valuesByServer: Object.fromEntries(values) } };
}

/** The words with which HAProxy or nginx may speak TLS, or read the bytes that it passes on. */
const CONTENT_KEYWORD = /^(ssl|content|filter|proxy_ssl|ssl_preread)$|re[qsp]+[._](ssl_|len|proto_)|payload|lua|^js_/;

function mayReadContent({ config }: DerivedProxy): boolean {
  return flattenTree(config.tree).some(({ tokens }) => tokens.some((token) => CONTENT_KEYWORD.test(token)));
}

/** Describes the service that a route provides. */
function describeRoute(route: Route, listener: Listener, proxy: DerivedProxy, context: DeriveContext) {
  const { vip, request } = route;
  const { port, protocol } = listener;
  const hints = findListenerHints(proxy.hints, { ...listener, address: vip });
  const [hint] = hints;
  const isHttp3 = hints.some(speaksHttp3);
  const serverProtocol = isHttp3 ? 'tcp' : protocol;
  const primary = proxy.backends.filter(({ name }) => route.backends.includes(name));
  const fallbacks = listFallbacks(proxy.hints, port, route);
  const own = [...new Set([...primary, ...proxy.backends.filter(({ name }) => fallbacks.includes(name))])];
  const servers = own
    .flatMap((backend) => backend.servers.filter((server) => !server.isInner && server.protocol === serverProtocol))
    .map((server) => ({
      ...server,
      node: findServerNode(context, server, proxy.node),
      isUsed: route.servers.includes(formatServerEndpoint(context, server)),
    }));
  const listNodes = (some: typeof servers) => [...new Set(some.flatMap(({ node }) => node?.name ?? []))];
  const backends = listNodes(servers);
  const hops = servers.flatMap((server) => toHop(context, server, proxy.node, hint?.isTransparent));
  const leadsToStage = (server: BackendServer) =>
    [toHop(context, server, proxy.node)].flat().some((hop) => findStageRoutes(context, hop));
  const ownServers = servers.filter(
    (server) => server.node && (hasUserServer(server.node, server) || leadsToStage(server)),
  );
  const missing = servers.find(({ node }) => !node);
  const failing = own.find((backend) => backend.obstacle && ownServers.length < servers.length);
  const lacksFtpServers = hint?.isTransparent && !ownServers[0] && isFtp({ port, protocol, realServers: servers });
  const obstacle = [
    lacksFtpServers
      ? "the data connections of FTP depend on the servers' settings; give their nodes an `image`, or `programs` with `ready`"
      : undefined,
    missing && `no node of the lab is ${missing.host}; add one with that address`,
    failing &&
      `backend ${failing.name}: ${failing.obstacle}; give its nodes an \`image\`, or \`programs\` with \`ready\``,
  ].find(Boolean);
  const preferred = listNodes(servers.filter(({ isUsed }) => isUsed));
  const reachesStandIns = backends.length > 0 && !ownServers[0] && serverProtocol === 'tcp';
  const isLocal = backends.join() === proxy.node;
  // With a counterpart, the local servers are others after a failover. Servers that share a port cannot fail separately.
  const isAlone = listCounterparts(context, context.proxies, proxy).length === 1;
  const hasSeparatePorts = new Set(servers.map((server) => server.port)).size === servers.length;
  const canFail = !isLocal || (isAlone && hasSeparatePorts && reachesStandIns);
  const areAllUsed = preferred.length === backends.length && backends.length <= MAX_REQUIRED_SERVERS;
  const isSticky = own.some((backend) => backend.isSticky);
  const scheme: App = route.usesTls ? 'https' : 'http';
  const fullRequest = { ...request, ...(route.sendsProxyHeader && { proxy_protocol: true }) };
  const tcpApp = hint?.isTransparent && ownServers[0] ? undefined : scheme;
  const hasInnerServers = own.some((backend) => backend.servers.some(({ isInner }) => isInner));
  const passesTlsToStandIns = hint?.isTransparent === true && route.usesTls && reachesStandIns && !hasInnerServers;
  const datagramApp = hint?.isOneWay ? 'syslog' : findUdpApp(port, servers, ownServers.length > 0);
  const udpApp = isHttp3 ? 'http3' : datagramApp;
  return {
    section: 'services' as const,
    subject: `${protocol} ${formatEndpoint(vip, port)}`,
    ...(hint && { location: hint.location }),
    obstacle,
    value: {
      vip,
      port,
      protocol,
      app: protocol === 'tcp' ? tcpApp : udpApp,
      request: Object.keys(fullRequest)[0] ? fullRequest : undefined,
      response:
        ownServers[0] || serverProtocol === 'udp' ? undefined : buildPortExpectation(own, request.path ?? '/', proxy),
      servers:
        hint?.isOneWay || (areAllUsed && reachesStandIns && !backends.includes(proxy.node) && !isSticky)
          ? backends
          : undefined,
    } satisfies RawEntry<'services'>,
    backends: canFail ? backends : [],
    hops,
    preferred,
    isSticky,
    affinity:
      ownServers.length === 0 && !hint?.isOneWay ? findAffinity(primary, proxy, context, backends.length) : undefined,
    requestPauseMs: getRequestPauseMs(hints),
    stalledPauseMs: hint?.stalledPauseMs,
    reachesStandIns,
    passesTlsUnread: passesTlsToStandIns && !mayReadContent(proxy),
  };
}

type RouteEntry = ReturnType<typeof describeRoute>;

/** Returns the app behind a UDP listener, unless it must be detected. A stand-in speaks HTTP/3 only on its usual port. */
function findUdpApp(port: number, servers: readonly BackendServer[], hasOwnServers: boolean): App | undefined {
  const [app] = servers.map(findWellKnownApp);
  const isStandInOnOtherPort = !hasOwnServers && findWellKnownApp({ port, protocol: 'udp' });
  return app ?? (isStandInOnOtherPort ? 'raw' : undefined);
}

/** Lists the services of a listener. One that the lab cannot use gets an entry with an obstacle. */
function describeListener(
  listener: ObservedListener,
  proxy: DerivedProxy,
  context: DeriveContext,
): readonly RouteEntry[] {
  const { address, port } = listener;
  const isFree = (vip: string) => !isShadowed(listener, vip, context);
  const vips = proxy.publicVips.filter((one) => listensOn(listener, one));
  const routes = listener.routes.filter((route) => vips.includes(route.vip) && isFree(route.vip));
  const hints = findListenerHints(proxy.hints, listener);
  const [hint] = hints;
  const endpoint = `${listener.protocol === 'udp' ? 'udp ' : ''}${formatEndpoint(address, port)}`;
  const isEntrance = proxy.entrances.some(
    (hop) => hop.port === port && hop.protocol === listener.protocol && listensOn(listener, hop.address),
  );
  if (listener.routes[0] && !routes[0]) {
    const reason =
      vips.length > 0 ? 'a virtual server takes its connections' : 'no service of the directors leads to it';
    if (!isEntrance) context.notes.warn(hint?.location, `${endpoint} of ${proxy.program}: ${reason}`);
    return [];
  }
  const isStatusPage = hints.some((one) => one.isStatusPage);
  const tested = routes.filter(({ backends }) => backends[0] ?? !isStatusPage);
  if (hint?.lastPort)
    context.notes.warn(hint.location, `ports ${port + 1} to ${hint.lastPort}: port ${port} stands for them`);
  if (tested[0]) return tested.map((route) => describeRoute(route, listener, proxy, context));
  const hasBackends = hints.some(({ rules }) =>
    rules.some((rule) => proxy.backends.some(({ name }) => name === rule.backend)),
  );
  const vip = vips.find(isFree);
  if (hint && hints.every(({ rules }) => !rules[0])) {
    context.notes.warn(hint.location, `port ${port}: it closes every connection`);
    return [];
  }
  const describe = (at: string, obstacle: string | undefined) => {
    const route = {
      vip: at,
      request: {},
      usesTls: hint?.usesTls === true,
      sendsProxyHeader: false,
      backends: [],
      servers: [],
    };
    return [{ ...describeRoute(route, listener, proxy, context), obstacle }];
  };
  if (vip !== undefined && (hasBackends || !isStatusPage)) {
    // Without any backend, the test shows what is wrong.
    const isUntestable = hasBackends || !hint || listener.protocol === 'udp';
    return describe(vip, isUntestable ? 'the lab found no request that it serves' : undefined);
  }
  if (vip !== undefined && hint?.mayLackBackend) return describe(vip, 'it has statistics, but no `default_backend`');
  const parsed = parseAddress(address);
  const isInner = proxy.backends.some(({ servers }) => servers.some((s) => s.isInner && s.port === port));
  const isElsewhere = parsed && !isWildcard(listener) && !isLoopback(parsed) && !isInner;
  // A status page is often on an address of the director, which the lab may not know.
  if (vip === undefined && isElsewhere && (hasBackends || !isStatusPage)) {
    const owner = findNodeByAddress(context, address)?.name;
    const holder = owner ? `only ${owner}` : 'no director';
    return describe(address, `no VRRP instance manages ${address}, and ${holder} has it`);
  }
  if (parsed && isLoopback(parsed) && (isInner || isEntrance)) return [];
  if (vip === undefined) context.notes.warn(hint?.location, `${endpoint}: it is on no VIP`);
  else context.notes.warn(hint?.location, `port ${port}: it serves only statistics or a health page`);
  return [];
}

/**
 * Lists the nodes that only some directors prefer on a route, as when each has the other rack as its spare. Lists none
 * if a director has other nodes or prefers fewer, because a failover then changes what the service can do.
 */
function listAlternateServers(routes: readonly RouteEntry[]): readonly string[] {
  const shapes = new Set(routes.map(({ backends, preferred }) => `${backends.toSorted()} ${preferred.length}`));
  const nodes = shapes.size === 1 ? [...new Set(routes.flatMap(({ preferred }) => preferred))] : [];
  return nodes.filter((node) => routes.some(({ preferred }) => !preferred.includes(node)));
}

/** Derives a service for each route of each listener, on each address at which clients may reach it. */
export function deriveProxyServices(context: DeriveContext): readonly Definition<'services'>[] {
  const entries = context.proxies.flatMap((proxy) =>
    proxy.listeners.flatMap((listener) => describeListener(listener, proxy, context)),
  );
  const getKey = ({ subject, value: { request } }: RouteEntry) =>
    `${subject} ${JSON.stringify({ ...request, path: request?.path ?? '/' })}`;
  const unique = listGroups(entries, getKey).map((alike) => {
    const entry = { ...alike[0], passesTlsUnread: alike.every((one) => one.passesTlsUnread) };
    if (entry.isSticky) return { ...entry, alternateServers: entry.backends };
    const alternateServers = listAlternateServers(alike);
    if (!alternateServers[0]) return entry;
    const text = `the directors prefer different ones of ${formatList(alternateServers)} on purpose`;
    context.notes.assume(entry.location, text);
    return { ...entry, alternateServers };
  });
  return withNames(unique, ({ value }) => `port${value.port}${value.protocol === 'udp' ? 'udp' : ''}`);
}

/** Returns the command that creates a user and its group, unless they exist. */
export function formatAccountCommand(user: string, group = user): readonly string[] {
  const command = `getent group ${group} > /dev/null || groupadd ${group}; getent passwd ${user} > /dev/null || useradd -g ${group} ${user}`;
  return SAFE_NAME.test(user) && SAFE_NAME.test(group) ? [command] : [];
}

/** Returns the peer that each proxy is: the one with its address or its name, or else the next one with a host name. */
export function assignPeers({ proxies, nodes }: DeriveContext) {
  const taken = new Set<string>();
  return proxies.flatMap(({ node: name, config }) => {
    const node = getNode({ nodes }, name);
    const free = config.peers.filter((peer) => !taken.has(peer.name));
    const peer =
      config.peers.find(({ host, isLocal }) => isLocal || hasAddress(node, host)) ??
      free.find((one) => one.name === name) ??
      free.find(({ host }) => !parseAddress(host));
    if (peer) taken.add(peer.name);
    return peer ? { ...peer, node } : [];
  });
}

/** Returns the commands with which the names in a proxy's files resolve, other than those of the lab's nodes. */
function listHostCommands(proxy: DerivedProxy, context: DeriveContext): readonly string[] {
  const [first = proxy] = listCounterparts(context, context.proxies, proxy);
  const entries = [
    ...assignPeers(context).map(({ name, host, node, isLocal }) => {
      const own = isLocal ? proxy.config.peers.find((peer) => peer.name === name && !peer.isLocal)?.host : host;
      return [own, getNodeAddresses(node)[0]];
    }),
    ...proxy.hints.listeners.map(({ address }) => [address, proxy.hints.vips[0]]),
    // A name that only a backup looks up may be a typo.
    ...first.names.map((name) => [name]),
  ];
  if (first.names[0])
    context.notes.invent(undefined, {
      kind: 'file',
      path: '/etc/hosts',
      description: `${formatList(first.names)}, by the director's loopback address`,
    });
  return entries.flatMap(([name = '', address]) =>
    SAFE_NAME.test(name) && !parseAddress(name) ? formatHostCommand(name, address) : [],
  );
}

/** With dnsmasq's default of 0, HAProxy sends no requests (findings/haproxy-srv-weights-are-scaled-down.sh). */
const SRV_WEIGHT = 256;

/** Returns name servers that know the lab's host names, at the addresses that a proxy asks. It runs on the proxy's node. */
function buildNameServers({ config, hints, node }: DerivedProxy, context: DeriveContext): NodeExtension['programs'] {
  const endpoints = config.nameServers.flatMap(({ host, port = 53 }) => {
    const address = parseAddress(host)?.text ?? '127.0.0.1';
    const isOwn = hints.listeners.some((listener) => listener.port === port && listensOn(listener, address));
    // Another node, or a VIP, cannot move to this one.
    const owner = findNodeByAddress(context, address);
    const isElsewhere = owner ? owner.name !== node : hints.vips.includes(address);
    return isOwn || isElsewhere ? [] : { address, port };
  });
  const services = hints.backends.flatMap(({ servers }) =>
    servers.filter(({ host }) => host.startsWith('_') && SAFE_NAME.test(host)),
  );
  return [...groupBy(endpoints, ({ port }) => port)].map(([port, own], i) => {
    const addresses = [...new Set(own.map(({ address }) => address))];
    context.notes.invent(undefined, {
      kind: 'program',
      name: 'dnsmasq',
      description: `the name server ${formatList(addresses)}, by dnsmasq on each director`,
    });
    const options = [
      '--keep-in-foreground',
      '--user=root',
      '--pid-file=',
      '--no-resolv',
      '--bind-interfaces',
      '--local=/#/',
      '--local-ttl=30',
      `--port=${port}`,
      ...addresses.map((address) => `--listen-address=${address}`),
      ...uniqueBy(services, ({ host }) => host).map(
        ({ host, port: target }) => `--srv-host=${host},${host},${target},0,${SRV_WEIGHT}`,
      ),
    ];
    const missing = addresses.filter((address) => !findNodeByAddress(context, address));
    const assignments = missing.map((address) => `ip address replace ${address} dev lo scope host\n`);
    return {
      name: `dns${i || ''}`,
      command: `${assignments.join('')}exec dnsmasq ${options.join(' ')}`,
      ready: [`udp:${port}`],
      isStandIn: true,
    };
  });
}

/** Removes from an error of HAProxy or nginx its severity, its process and the place that it cites. */
function summarizeError(error: string): string {
  const reason = error
    .replace(/^.*?\[(ALERT|emerg)\][\s\d/#():]*(config : )?/, '')
    .replace(/(parsing )?\[\/\S+:\d+\] ?: | in \/\S+:\d+$/g, '');
  // HAProxy lists every keyword that it would accept.
  return reason.replace(/ expects .*, but got /, ' does not know ').replace(/\.( .*)?$/, '');
}

/** Describes each file of a proxy that the lab has changed. */
function listAdaptedFiles({ config, program, adaptations = [] }: DerivedProxy) {
  const { harmlessChangePattern } = getProxyProgram(program);
  return [...groupBy(adaptations, (adaptation) => adaptation.path)].map(([path, own]) => {
    const source = config.files.get(path);
    const file = typeof source === 'object' ? source.path : path;
    const numbers = [...new Set(own.map((adaptation) => adaptation.line))].sort((a, b) => a - b);
    const lines = `${numbers.length > 1 ? 'lines' : 'line'} ${formatList(numbers.map(String))}`;
    const rejections = own.map(({ line, error }) => ({ location: { file, line }, reason: summarizeError(error) }));
    const isHarmless = own.every(({ error }) => harmlessChangePattern.test(error));
    return { path, file, lines, rejections, isHarmless, subject: `file ${posix.basename(file)}` };
  });
}

/** Any of a file's errors may be a real mistake, but a long list would not be read. */
const MAX_QUOTED_REJECTIONS = 4;

/** Finds the files that a proxy has accepted only after the lab changed them. Such a lab cannot pass. */
export function findAdaptedFiles(context: DeriveContext): readonly FileFinding[] {
  return context.proxies.flatMap((proxy) =>
    listAdaptedFiles(proxy).flatMap(({ rejections, lines, subject }): FileFinding | [] => {
      if (context.accepted.includes(subject)) return [];
      const quotes = uniqueBy(rejections, ({ reason }) => reason)
        .slice(0, MAX_QUOTED_REJECTIONS)
        .map(({ location, reason }) => `${formatConfigLocation(location)} (${reason})`);
      const rejection = `${getProgramTitle(proxy.program)} rejects ${formatList(quotes)}`;
      const advice = 'that may need another build, or a file that was not given';
      const actual = context.notes.redact(`${rejection}, so the lab has rewritten or removed ${lines}; ${advice}`);
      return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
    }),
  );
}

/** A list that only some directors lack is misspelt or was not copied, which a stand-in that admits everyone would hide. */
function noteMissingAllowLists(proxy: DerivedProxy, context: DeriveContext): void {
  const { notes, proxies } = context;
  const { missingAllowLists = [], tree } = proxy.config;
  for (const path of missingAllowLists) {
    const description = `${path}, which was not given, by a list that admits the lab's clients`;
    notes.invent(undefined, { kind: 'file', path, description });
    const peer = listCounterparts(context, proxies, proxy).find(
      ({ config }) => !config.missingAllowLists?.includes(path),
    );
    const statement = flattenTree(tree).find(({ tokens }) => tokens.includes(path));
    if (!peer || !statement) continue;
    const text = `${proxy.node} needs the allow list ${path}, which was not given, and ${peer.node} lacks no such file`;
    notes.omit(statement.location, text, `file ${posix.basename(path)}`, 'correct the path, or give the list');
  }
}

/** Returns a node that runs its proxy on the user's files. */
export function withProxy(node: LabNode, proxy: DerivedProxy, context: DeriveContext): LabNode {
  const { notes, proxyProcess } = context;
  const { config, listeners, hints } = proxy;
  const { program, check, logSocket, accounts } = config;
  // A process gets the name of the link through which it was started.
  const link = proxyProcess && program === context.proxies[0]?.program && `/usr/local/sbin/${proxyProcess}`;
  const peer = assignPeers(context).find((one) => one.node.name === node.name && SAFE_NAME.test(one.name));
  if (config.peers[0] && !peer) notes.warn(undefined, `the peers of ${program}: ${node.name} has the address of none`);
  const withPeer = (command: string) => (peer ? `${command} ${peer.option}` : command);
  const command = withPeer(link ? config.command.replace(/^\S+/, link) : config.command);
  const replaced = Object.keys(proxy.files).filter((path) => proxy.files[path] !== 'folder');
  for (const path of replaced)
    notes.invent(undefined, {
      kind: proxy.files[path]?.startsWith('pem') ? 'certificate' : 'file',
      path,
      description: `${formatList(replaced)}, by test certificates and empty files`,
    });
  const [first = proxy] = listCounterparts(context, context.proxies, proxy);
  const own = Object.keys(proxy.files).filter((path) => !first.files[path]);
  if (own[0]) notes.assume(undefined, `${node.name} has ${formatList(own)}, which ${first.node} does not use`);
  const trustFiles = [...new Set(config.trustFiles)].filter((path) => SAFE_PATH.test(path) && !proxy.files[path]);
  for (const path of trustFiles)
    notes.invent(undefined, {
      kind: 'certificate',
      path,
      description: `the lab's own authority in ${path}, because its clients and servers have no certificate of yours`,
    });
  if (!context.hosts.has(node.name))
    for (const { location, text } of config.emptyIncludes ?? []) notes.warn(location, text);
  for (const { path, file, lines, isHarmless } of listAdaptedFiles(proxy)) {
    const description = `a copy of ${toDisplayPath(file)} with changes in ${lines}`;
    notes.invent(undefined, { kind: 'file', path, description, ...(!isHarmless && { mayFail: 'cluster' }) });
  }
  for (const { location, text } of config.remarks) notes.remark(location, text);
  for (const text of config.assumptions ?? []) notes.assume(undefined, text);
  noteMissingAllowLists(proxy, context);
  const foreign = [...listeners, ...hints.listeners]
    .flatMap((listener) => (isWildcard(listener) ? [] : (parseAddress(listener.address) ?? [])))
    .filter((address) => !isLoopback(address) && !hasAddress(node, address.text));
  // Every director has a routed VIP.
  if (
    !context.hosts.has(node.name) &&
    foreign.some((address) => !listAnycastVips(context).some(({ text }) => text === address.text))
  )
    notes.assume(
      undefined,
      `the directors have ip_nonlocal_bind, without which ${program} cannot start or reload on a backup`,
    );
  const syslog = logSocket &&
    SAFE_PATH.test(logSocket) && {
      name: 'syslog',
      command: `mkdir -p ${posix.dirname(logSocket)}; [ ${logSocket} = /dev/log ] || ln -sf ${logSocket} /dev/log; exec ${scriptCommand('syslog', logSocket).join(' ')} >> /var/log/syslog`,
      ready: [],
    };
  const helpers = [...(syslog ? [syslog] : []), ...(buildNameServers(proxy, context) ?? [])];
  // A stand-in on the node itself may have some of the same ports.
  const taken = [
    ...[...(node.programs ?? []), ...helpers].flatMap(({ ready }) => ready),
    ...(node.standIns ?? []).map(({ port }) => `tcp:${port}`),
  ];
  const ready = [...new Set(listeners.map(({ protocol, port }) => `${protocol}:${port}`))].filter(
    (condition) => !taken.includes(condition),
  );
  const files = [...config.files].map(([path, file]) => [
    path,
    typeof file === 'string' ? createFile(file) : toUserFile(file),
  ]);
  return {
    ...extendNode(node, {
      packages: config.packages,
      files: adaptStatements(Object.fromEntries(files), program, proxy.adaptations ?? []),
      programs: [
        ...helpers,
        { name: program, command, ready, check: withPeer(check), configPaths: [...config.files.keys()] },
      ],
      preparation: [
        ...(link ? [`ln -sf /usr/sbin/${program} ${link}`] : []),
        ...accounts.flatMap(({ user, group }) => formatAccountCommand(user, group)),
        ...listHostCommands(proxy, context),
        ...trustFiles.map(formatTrustCommand),
        ...supplyNonlocalBind(node, program, foreign, context),
        ...listFileCommands(proxy.files, hints),
      ],
    }),
    ...(proxy.fallback?.version && { builds: { ...node.builds, [program]: proxy.fallback.version } }),
    sysctls: {
      ...(config.nameServers.some(({ host }) => host.includes(':')) && { 'net.ipv6.conf.lo.disable_ipv6': '0' }),
      ...Object.fromEntries(foreign.map(({ family }) => [`net.ipv${family}.ip_nonlocal_bind`, '1'])),
      ...node.sysctls,
    },
  };
}
