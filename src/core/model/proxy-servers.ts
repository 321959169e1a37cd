// Where the servers of a proxy are in a lab.

import { formatEndpoint, isLoopback, parseAddress } from '../net/cidr.ts';
import type { Lab } from './lab.ts';
import { findNodeByAddress, getNode, getNodeAddresses } from './lookup.ts';
import type { LabNode } from './node.ts';
import type { BackendServer, Listener, Route, UnobservedProxy } from './proxy.ts';
import { findListenerHints, isSocket, listensOn } from './proxy.ts';

/** Returns the node that has a server's address or name. `proxyNode` has the sockets, the loopback addresses and any other name. */
export function findServerNode(
  { nodes }: Pick<Lab, 'nodes'>,
  { host }: Pick<BackendServer, 'host'>,
  proxyNode: string,
): LabNode | undefined {
  const address = parseAddress(host);
  if (address && !isLoopback(address)) return findNodeByAddress({ nodes }, address.text);
  return nodes.find(({ hostnames }) => hostnames?.includes(host)) ?? getNode({ nodes }, proxyNode);
}

/** Returns the address to which a proxy connects for a server, or the path of its socket. */
export function getServerAddress({ nodes }: Pick<Lab, 'nodes'>, server: BackendServer): string {
  if (isSocket(server) || parseAddress(server.host)) return server.host;
  const node = nodes.find(({ hostnames }) => hostnames?.includes(server.host));
  return (node && getNodeAddresses(node)[0]) ?? '127.0.0.1';
}

/** Returns how a stand-in for a server names itself in `X-Server-Address`. */
export function formatServerEndpoint(lab: Pick<Lab, 'nodes'>, server: BackendServer): string {
  return isSocket(server) ? server.host : formatEndpoint(getServerAddress(lab, server), server.port);
}

/** Returns whether a server is one of these listeners, on any node that runs a proxy or on a VIP. */
export function isInnerServer(
  lab: Pick<Lab, 'nodes' | 'proxies'>,
  server: BackendServer,
  listeners: readonly Listener[],
  vips: readonly string[],
): boolean {
  const address = getServerAddress(lab, server);
  const isLocal =
    lab.proxies?.some(({ node }) => findServerNode(lab, server, node)?.name === node) || vips.includes(address);
  return listeners.some(
    (l) =>
      l.protocol === server.protocol &&
      l.port === server.port &&
      (isLocal ? listensOn(l, address) : l.address === address),
  );
}

/** Returns the routes that a listener has if every hint is right. */
export function guessRoutes(lab: Pick<Lab, 'nodes'>, hints: UnobservedProxy, listener: Listener): readonly Route[] {
  return hints.vips
    .filter((vip) => listensOn(listener, vip))
    .flatMap((vip) =>
      findListenerHints(hints, { ...listener, address: vip }).flatMap(({ rules, usesTls, expectsProxyHeader }) =>
        rules.flatMap(({ backend: name, requests: [request] }) => {
          const backends = hints.backends.filter((backend) => backend.name === name);
          const servers = backends.flatMap((b) => b.servers.map((server) => formatServerEndpoint(lab, server)));
          if (!request || (rules[1] && !backends[0])) return [];
          return {
            vip,
            request,
            usesTls,
            sendsProxyHeader: expectsProxyHeader,
            backends: backends.map((b) => b.name),
            servers,
          };
        }),
      ),
    );
}
