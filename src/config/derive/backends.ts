// Which servers exist behind the proxies: those that the first director's files name. A typo in a backup's then fails.

import { basename } from 'node:path';
import { buildBackendStandIns, listServerPorts, listServerUses } from '../../cluster/backend-stand-ins.ts';
import { getPortProgram, type NodeExtension } from '../../cluster/stand-ins.ts';
import { hasOwnServer } from '../../core/model/derived-services.ts';
import { toFact } from '../../core/model/facts.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type BackendServer, isSocket, listensOn } from '../../core/model/proxy.ts';
import { findServerNode, getServerAddress, listCounterparts } from '../../core/model/proxy-servers.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { groupBy } from '../../core/util/lists.ts';
import { formatConfigLocation } from '../../programs/common/notes.ts';
import { flattenTree } from '../../programs/common/statements.ts';
import type { DeriveContext, DerivedProxy } from './context.ts';

/** Returns whether the lab file gives a node the server itself, so that the lab adds none. */
export function hasUserServer(node: LabNode, { port, protocol }: Pick<BackendServer, 'port' | 'protocol'>): boolean {
  return node.container !== undefined || hasOwnServer(node, protocol, port);
}

/** Returns whether a proxy or another of the user's programs takes a TCP port of an address. */
export function isPortTaken(
  node: LabNode,
  port: number,
  address: string | undefined,
  { proxies, nodes }: DeriveContext,
): boolean {
  const listeners = proxies.flatMap((proxy) => (proxy.node === node.name ? proxy.listeners : []));
  return (
    nodes.some((declared) => declared.name === node.name && hasOwnServer(declared, 'tcp', port)) ||
    listeners.some((l) => l.protocol === 'tcp' && l.port === port && (address === undefined || listensOn(l, address)))
  );
}

/** Lists a proxy's servers with their nodes. The key is the same for a server and its counterpart on another director. */
function listPlacedServers(proxy: Pick<DerivedProxy, 'node' | 'program' | 'backends'>, context: DeriveContext) {
  const counterparts = listCounterparts(context, context.proxies, proxy);
  return listServerUses(proxy.backends).flatMap((use) => {
    const { server } = use;
    const node = findServerNode(context, server, proxy.node);
    const isLocal = counterparts.some((other) => other.node === node?.name);
    const key = `${isLocal ? '' : node?.name} ${server.protocol} ${isSocket(server) ? server.host : server.port}`;
    return node ? { ...use, node, key, ...(isLocal && { address: getServerAddress(context, server) }) } : [];
  });
}

/**
 * Returns whether two directors look like different sites of an anycast service: only routes bring them their clients, and
 * each has several server machines, none of which the other uses.
 */
function areSeparateSites(a: DerivedProxy, b: DerivedProxy, context: DeriveContext): boolean {
  const isRouted = ({ node }: DerivedProxy) =>
    context.cluster.directors.some(
      ({ name, routing, config }) => name === node && routing && config.instances.length === 0,
    );
  const listMachines = (proxy: DerivedProxy) =>
    new Set(listPlacedServers(proxy, context).flatMap(({ node }) => (node.kind === 'director' ? [] : node.name)));
  if (!isRouted(a) || !isRouted(b)) return false;
  const machinesA = listMachines(a);
  const machinesB = listMachines(b);
  return machinesA.size > 1 && machinesB.size > 1 && machinesA.isDisjointFrom(machinesB);
}

/** Finds a director that gets servers of its own. An outdated file looks the same, so the lab must not pass. */
export function findSeparateSites(context: DeriveContext): readonly FileFinding[] {
  const subject = 'separate sites';
  if (context.accepted.includes(subject)) return [];
  return context.proxies.flatMap((proxy): FileFinding | [] => {
    const [first = proxy] = listCounterparts(context, context.proxies, proxy);
    if (first === proxy || !areSeparateSites(first, proxy, context)) return [];
    const advice = `if they are different sites, add \`untested: ["${subject}"]\` to the lab file`;
    const actual = `${proxy.node} shares no server with ${first.node}, so the lab has given each its own; ${advice}`;
    return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
  });
}

/** Lists the servers of every proxy, each with its counterpart, if any, in the first proxy of that site. */
function listAllServers(context: DeriveContext) {
  return context.proxies.flatMap((proxy) => {
    const counterparts = listCounterparts(context, context.proxies, proxy);
    const first = counterparts.find((other) => other === proxy || !areSeparateSites(other, proxy, context)) ?? proxy;
    const originals = groupBy(listPlacedServers(first, context), ({ key }) => key);
    const uses = listPlacedServers(proxy, context);
    return uses.map((use) => ({ ...use, proxy, first, originals: originals.get(use.key) ?? [] }));
  });
}

/** Lists the TCP ports on which a node has several servers of one backend. Each needs a process that can fail alone. */
function listSiblingPorts(node: LabNode, context: DeriveContext): readonly number[] {
  return context.proxies.flatMap((proxy) =>
    proxy.backends.flatMap(({ servers }) => {
      const own = servers
        .filter((server) => server.protocol === 'tcp' && !server.isInner && !isSocket(server))
        .filter((server) => findServerNode(context, server, proxy.node)?.name === node.name);
      const ports = [...new Set(own.map(({ port }) => port))];
      return ports.length > 1 ? ports : [];
    }),
  );
}

/** Returns a function that gives the stand-ins that a node needs as a backend. */
export function planBackends(context: DeriveContext): (node: LabNode) => NodeExtension {
  const reloaded = context.reloads
    .flatMap(({ node, proxy: { program, backends } }) => listPlacedServers({ node, program, backends }, context))
    .filter(({ node }) => node.kind !== 'director')
    .map((use) => ({ ...use, originals: [use] }));
  const byNode = groupBy([...listAllServers(context), ...reloaded], ({ node }) => node.name);
  return (node) => {
    const uses = (byNode.get(node.name) ?? [])
      .filter(({ server }) => !hasUserServer(node, server))
      .flatMap(({ address, originals }) =>
        originals.map(({ server, responses }) => ({ server, responses, ...(address && { address }) })),
      );
    const extension = buildBackendStandIns(uses, (port, address) => isPortTaken(node, port, address, context));
    const siblingPorts = uses.length > 1 ? listSiblingPorts(node, context) : [];
    const standIns = (extension.standIns ?? []).map((standIn) =>
      standIn.port && siblingPorts.includes(standIn.port)
        ? { ...standIn, program: getPortProgram(standIn.port) }
        : standIn,
    );
    return { ...extension, standIns };
  };
}

/** Finds the ports to which only a backup connects. They get no stand-in, unless the lab file has one. */
export function findMissingServers(context: DeriveContext): readonly FileFinding[] {
  const listPorts = (use: Parameters<typeof listServerPorts>[0]) =>
    [use.server, ...listServerPorts(use)].map(({ port }) => port);
  return listAllServers(context).flatMap((use) => {
    const { proxy, first, server, node, originals } = use;
    const known = originals.flatMap(listPorts);
    const isServed = (port: number) =>
      known.includes(port) ||
      hasUserServer(node, { ...server, port }) ||
      node.serve.some((served) => served.port === port);
    const ports = listPorts(use).filter((port) => !isServed(port));
    return ports.map((port): FileFinding => {
      const endpoint = isSocket(server) ? server.host : formatEndpoint(server.host, port);
      const advice = `if that server exists, add \`serve: [${port}/${server.protocol}]\` to its node in the lab file`;
      const actual = `${proxy.node} uses it and ${first.node} does not, so the lab has no server there${isSocket(server) ? '' : `; ${advice}`}`;
      const facts = [toFact('unshared-server', proxy.node, first.node, node.name)];
      return { id: 'files.match', subject: `server ${endpoint}`, verdict: 'failed', actual, facts };
    });
  });
}

/** The statements of HAProxy and nginx that wrap the connections to a server in another protocol. */
const TRANSPORTS = {
  TLS: /^(default-)?server .* ssl( |$)|^proxy_pass https:|^proxy_ssl on/,
  'TLS for health checks': /^(default-)?server .* (check-)?ssl( |$)|^(tcp|http)-check connect.* ssl/,
  'the PROXY protocol': /^(default-)?server .* send-proxy|^proxy_protocol on/,
} as const;

/** Finds a protocol that only one director speaks to the servers. A stand-in detects it, but a real server expects one or the other. */
export function findTransportMismatches(context: DeriveContext): readonly FileFinding[] {
  const subject = 'backend protocol';
  const listEndpoints = (proxy: DerivedProxy) =>
    listPlacedServers(proxy, context)
      .map(({ key }) => key)
      .sort()
      .join();
  return (context.accepted.includes(subject) ? [] : context.proxies).flatMap((proxy) =>
    Object.entries(TRANSPORTS).flatMap(([name, pattern]): FileFinding | [] => {
      const find = ({ config }: DerivedProxy) =>
        flattenTree(config.tree).find(({ tokens }) => pattern.test(tokens.join(' ')));
      const statement = find(proxy);
      const other =
        statement &&
        listCounterparts(context, context.proxies, proxy).find(
          (one) => !find(one) && listEndpoints(one) === listEndpoints(proxy),
        );
      if (!other) return [];
      const actual = `${proxy.node} uses ${name} (${formatConfigLocation(statement.location)}) and ${other.node} does not, for the same servers; if they accept both, add \`untested: ["${subject}"]\` to the lab file`;
      const facts = [toFact('transport', name, proxy.node, other.node)];
      return { id: 'files.match', subject, verdict: 'failed', actual, facts, node: proxy.node };
    }),
  );
}

/** Finds a port of a real server that one director checks with SSL_GET, and another with HTTP_GET. */
export function findCheckerMismatches({ cluster, accepted }: DeriveContext): readonly FileFinding[] {
  const checks = cluster.directors.flatMap(({ name: node, config }) =>
    config.services
      .flatMap(({ realServers }) => realServers)
      .flatMap(({ address, port, checkers }) =>
        checkers.map(({ statement, ...checker }) => ({
          node,
          ...statement,
          endpoint: formatEndpoint(address.text, checker.port ?? port),
        })),
      ),
  );
  return [...groupBy(checks, ({ endpoint }) => endpoint)].flatMap(([endpoint, own]): FileFinding | [] => {
    const [tls, plain] = ['SSL_GET', 'HTTP_GET'].map((keyword) => own.find(({ tokens }) => tokens[0] === keyword));
    const subject = 'backend protocol';
    if (!tls || !plain || tls.node === plain.node || accepted.includes(subject)) return [];
    const actual = `${tls.node} checks ${endpoint} with TLS (${formatConfigLocation(tls.location)}) and ${plain.node} without; if it accepts both, add \`untested: ["${subject}"]\` to the lab file`;
    const facts = [toFact('tls-check', endpoint, tls.node, plain.node)];
    return { id: 'files.match', subject, verdict: 'failed', actual, facts, node: tls.node };
  });
}

/**
 * Finds the local listeners of a proxy to which nothing connects, while a stand-in serves a local address. That address may
 * be a typo for the listener, which the stand-in would hide.
 */
export function findBypassedListeners(context: DeriveContext): readonly FileFinding[] {
  const isLocal = ({ host }: Pick<BackendServer, 'host'>) => /^(\/|127\.|::1$|localhost$)/.test(host);
  // A server's socket is relative to the chroot.
  const getKey = (end: Pick<BackendServer, 'host' | 'port'>) =>
    isSocket(end) ? basename(end.host) : `port ${end.port}`;
  return context.proxies.flatMap(({ node, config, backends }) => {
    const neighbours = context.proxies.filter((proxy) => proxy.node === node);
    const neighbourBackends = neighbours.flatMap((proxy) => proxy.backends);
    const used = neighbourBackends.flatMap(({ servers }) => servers.filter(isLocal).map(getKey));
    const idle = [
      ...config.sockets.map((host) => ({ host, port: 0 })),
      ...config.listeners.flatMap(({ address: host, port, rules, isStatusPage }) =>
        !isStatusPage && rules.some(({ backend }) => backend) ? { host, port } : [],
      ),
    ].filter((end) => isLocal(end) && !used.includes(getKey(end)));
    return backends.flatMap(({ name, servers }): FileFinding | [] => {
      const server = servers.find((one) => isLocal(one) && !one.isInner);
      const listener = server && idle.find((end) => isSocket(end) === isSocket(server));
      const subject = `backend ${name}`;
      if (!server || !listener || context.accepted.includes(subject)) return [];
      const actual = `it connects to ${getKey(server)} on ${node}, and nothing connects to the proxy's own ${getKey(listener)}; if that is no typo, add \`untested: ["${subject}"]\` to the lab file`;
      return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
    });
  });
}
