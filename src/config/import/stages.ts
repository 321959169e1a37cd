// Decides which of the given proxies run behind the directors' first stage: on real servers, on backends or next to it.

import { isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { listGroups } from '../../core/util/lists.ts';
import type { DirectorConfig } from '../../programs/keepalived/config-model.ts';
import type { ProxyFiles, ProxyStage } from './cluster.ts';

/** The files of one proxy process, the main one first. */
export interface ProxyGroup {
  readonly paths: readonly string[];
  readonly proxy: ProxyFiles;
}

type Server = { readonly host: string; readonly port: number; readonly protocol: string };

function isLocal({ host }: Server): boolean {
  const address = parseAddress(host);
  return host === 'localhost' || host.startsWith('/') || (address !== undefined && isLoopback(address));
}

/** Lists the hosts of the servers that have the port of one of a proxy's listeners. */
function listHosts({ listeners }: ProxyFiles, servers: readonly Server[]): readonly string[] {
  const matching = servers.filter((server) =>
    listeners.some((l) => l.port === server.port && l.protocol === server.protocol),
  );
  return matching.some(isLocal) ? [] : [...new Set(matching.map(({ host }) => host))];
}

/**
 * Splits the given proxies into the files of the directors' first stage, and the later stages. A proxy that listens on the
 * port of some real servers runs on those. Of two programs, the first that has backends is in front of the other.
 */
export function placeProxies(groups: readonly ProxyGroup[], directors: readonly DirectorConfig[]) {
  const own = directors.flatMap(({ instances }) =>
    instances.flatMap(({ source, peers }) => [source, ...peers.map((peer) => peer.address)]),
  );
  const realServers = directors
    .flatMap(({ services }) => services)
    .flatMap(({ realServers, protocol, port }) =>
      realServers.map((r) => ({ host: r.address.text, port: r.port || port, protocol })),
    );
  // Directors that are their own real servers have the proxy anyway.
  const isBehindLvs = ({ proxy }: ProxyGroup) =>
    listHosts(proxy, realServers).some((host) => !own.some((address) => address?.text === host));
  const others = groups.filter((group) => !isBehindLvs(group));
  const front = (others.find(({ proxy }) => proxy.backends[0]) ?? others[0])?.proxy;
  const backends = front?.backends.flatMap(({ servers }) => servers) ?? [];
  const later = groups.filter((group) => isBehindLvs(group) || group.proxy.program !== front?.program);
  const stages = listGroups(later, ({ proxy }) => proxy.program).flatMap((alike) =>
    alike.flatMap((group, i): ProxyStage | [] => {
      const hosts = listHosts(group.proxy, isBehindLvs(group) ? realServers : backends);
      // Several files for the same hosts belong to one each.
      if (alike.length === hosts.length) return { proxy: group.proxy, hosts: hosts.slice(i, i + 1) };
      return i === 0 ? { proxy: group.proxy, hosts } : [];
    }),
  );
  return { stages, frontFiles: groups.flatMap((group) => (later.includes(group) ? [] : group.paths)) };
}
