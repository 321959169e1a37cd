import type { ServedProtocol } from '../../core/model/keywords.ts';
import { getAddressFamily, getDirectors, getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { describeMatchingModes, modes } from '../../core/modes/index.ts';
import { LOOPBACK_ADDRESSES } from '../schema/primitives.ts';
import type { RawService } from '../schema/raw-service.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

/** The lab's nodes, and the `serve` protocol that a sorry server must provide. */
interface SorryContext {
  readonly nodes: readonly LabNode[];
  readonly servedProtocol: ServedProtocol;
}

/** Resolves a sorry server that runs locally on each director. */
function resolveLocalSorryServer(
  resolver: Resolver,
  raw: RawService,
  address: string,
  path: YamlPath,
  { nodes, servedProtocol }: SorryContext,
): VirtualService['sorry'] {
  const notListening = getDirectors({ nodes }).find(
    (d) => !d.serve.some((p) => p.protocol === servedProtocol && p.port === raw.port),
  );
  if (getAddressFamily(address) !== getAddressFamily(raw.vip))
    resolver.reportError(path, `${address} does not match the VIP's address family`);
  // net/netfilter/ipvs/ip_vs_xmit.c, ip_vs_nat_xmit: "stopping DNAT to loopback address"
  if (modes[raw.mode].forwardingPath.target === 'real')
    resolver.reportError(
      path,
      `in ${raw.mode} mode a director cannot forward to ${address}; use ${describeMatchingModes((m) => m.forwardingPath.target === 'vip', 'or')}, or another node`,
    );
  if (notListening)
    resolver.reportError(
      path,
      `"${notListening.name}" does not serve port ${raw.port}; add serve: [${raw.port}/${servedProtocol}] to it`,
    );
  return { node: 'localhost', address, port: raw.port };
}

/** Returns a node's port as a real server of the service, or undefined if it is not one. */
function findRealServerPort({ reals: realServers, port }: RawService, node: string): number | undefined {
  if (!Object.hasOwn(realServers, node)) return undefined;
  const realServer = realServers[node];
  return (typeof realServer === 'object' ? realServer.port : undefined) ?? port;
}

/** Resolves the sorry server, using its address in the VIP's family. */
export function resolveSorryServer(
  resolver: Resolver,
  name: string,
  raw: RawService,
  { nodes, servedProtocol }: SorryContext,
): VirtualService['sorry'] {
  if (raw.sorry === undefined) return undefined;
  const path = ['services', name, 'sorry'];
  if (LOOPBACK_ADDRESSES.includes(raw.sorry))
    return resolveLocalSorryServer(resolver, raw, raw.sorry, path, { nodes, servedProtocol });
  const node = resolver.resolveNodeName(nodes, raw.sorry, undefined, path);
  if (!node) return undefined;
  const address = getNodeAddresses(node).find((a) => getAddressFamily(a) === getAddressFamily(raw.vip));
  const served = node.serve.filter((p) => p.protocol === servedProtocol).map((p) => p.port);
  const port = findRealServerPort(raw, node.name) ?? served.find((p) => p === raw.port) ?? served[0];
  if (address === undefined) resolver.reportError(path, `"${node.name}" has no address in the VIP's address family`);
  if (port === undefined)
    resolver.reportError(
      path,
      `"${node.name}" serves no ${servedProtocol} port; add serve: [${raw.port}/${servedProtocol}] to it`,
    );
  else if (modes[raw.mode].forwardingPath.target === 'vip') {
    // Like the real servers, it receives client packets unmodified.
    if (node.kind === 'host' || node.kind === 'client')
      resolver.reportError(
        path,
        `in ${raw.mode} mode the sorry server must have the VIP; set kind: realserver on "${node.name}"`,
      );
    if (raw.port !== 0 && port !== raw.port)
      resolver.reportError(
        path,
        `${raw.mode} mode does not rewrite ports; "${node.name}" must serve ${raw.port}/${servedProtocol}, not ${port}`,
      );
  }
  return address === undefined || port === undefined ? undefined : { node: node.name, address, port };
}
