// The stand-ins for the servers behind the directors' proxies.

import type { NodeExtension } from '../../cluster/stand-ins.ts';
import { getPageKey } from '../../cluster/stand-ins.ts';
import { hasOwnServer } from '../../core/model/derived-services.ts';
import { findNodeByAddress, getNode, getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode, Page, StandIn } from '../../core/model/node.ts';
import { isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { groupBy } from '../../core/util/lists.ts';
import type { Backend, BackendServer } from '../../programs/common/proxy-config.ts';
import { listensOn } from '../../programs/common/proxy-config.ts';
import type { DeriveContext } from './context.ts';

/** The program of the backends that are on a director itself. */
export const LOCAL_BACKEND = 'backend';

/** Finds the node of a backend server. A loopback address, or the path of a Unix socket, is on the director itself. */
export function findBackendNode(
  { host }: Pick<BackendServer, 'host'>,
  director: string,
  { nodes }: DeriveContext,
): LabNode | undefined {
  const address = parseAddress(host);
  if (host === 'localhost' || host.startsWith('/') || (address && isLoopback(address)))
    return getNode({ nodes }, director);
  return address
    ? findNodeByAddress({ nodes }, address.text)
    : nodes.find(({ hostnames }) => hostnames?.includes(host));
}

/** Returns whether the lab file gives a node the server itself, so that the lab adds none. */
export function hasUserServer(node: LabNode, { port, protocol }: Pick<BackendServer, 'port' | 'protocol'>): boolean {
  return node.container !== undefined || hasOwnServer(node, protocol === 'udp' ? 'udp' : 'tcp', port);
}

/** Returns whether the proxy or another of the user's programs on a director takes a TCP port of an address. */
export function isPortTaken(node: LabNode, port: number, address: string, { cluster, nodes }: DeriveContext): boolean {
  const listeners = cluster.directors.find(({ name }) => name === node.name)?.proxy?.listeners ?? [];
  const parsed = parseAddress(address);
  return (
    nodes.some((declared) => declared.name === node.name && hasOwnServer(declared, 'tcp', port)) ||
    listeners.some((l) => l.protocol === 'tcp' && l.port === port && parsed && listensOn(l, parsed))
  );
}

/** Returns what a node must serve as a backend of the proxies. */
export function buildBackend(node: LabNode, context: DeriveContext): NodeExtension {
  const uses = context.cluster.directors.flatMap(({ name, proxy }) =>
    (proxy?.backends ?? []).flatMap((backend) =>
      backend.servers
        .filter((server) => findBackendNode(server, name, context)?.name === node.name && !hasUserServer(node, server))
        .map((server) => ({ server, backend })),
    ),
  );
  const [datagrams, streams] = [uses.filter(isUdp), uses.filter((use) => !isUdp(use))];
  return {
    pages: mergePages(uses.flatMap(({ server, backend }) => listPages(server, backend))),
    serve: node.kind === 'director' ? [] : datagrams.map(({ server: { port } }) => ({ port, protocol: 'udp' })),
    standIns: streams.flatMap(({ server, backend }) => listStandIns(node, server, backend, context)),
  };
}

function isUdp({ server }: { readonly server: BackendServer }): boolean {
  return server.protocol === 'udp';
}

function listPages(server: BackendServer, { pages }: Backend) {
  return pages.map(({ text, port = (server.check ?? server).port, ...page }) => ({
    ...page,
    content: text,
    ...(server.host.startsWith('/') ? { address: server.host } : { port }),
  }));
}

/** Several backends may check the same page of a server, each for its own text. */
function mergePages(pages: ReturnType<typeof listPages>): readonly Page[] {
  return [...groupBy(pages, getPageKey).values()]
    .map((same) => {
      const headers = Object.assign({}, ...same.map((page) => page.headers));
      const content = [...new Set(same.flatMap((page) => page.content || []))].join('\n');
      return { ...same[0], content, ...(same.some((page) => page.headers) && { headers }) };
    })
    .sort((a, b) => Number(!a.host) - Number(!b.host));
}

function listStandIns(
  node: LabNode,
  server: BackendServer,
  backend: Backend,
  context: DeriveContext,
): readonly StandIn[] {
  const { host, certificateName } = server;
  const checkPort = (server.check ?? server).port;
  const ports = [{ port: server.port }, { port: checkPort }, ...(backend.checkPorts ?? [])].map(
    ({ port = checkPort, ...speech }) => ({ ...speech, port, ...(certificateName && { certificateName }) }),
  );
  if (node.kind !== 'director') return ports.filter(({ port }) => !hasOwnServer(node, 'tcp', port));
  if (host.startsWith('/'))
    return ports.map(({ port: _, ...speech }) => ({ ...speech, socket: host, program: LOCAL_BACKEND }));
  // The proxy may listen on the same ports of a VIP.
  const address = host === 'localhost' ? '127.0.0.1' : (parseAddress(host)?.text ?? getNodeAddresses(node)[0] ?? '');
  return ports
    .filter(({ port }) => !isPortTaken(node, port, address, context))
    .map((port) => ({ ...port, address, program: LOCAL_BACKEND }));
}
