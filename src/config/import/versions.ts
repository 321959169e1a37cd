// Gives two versions of a cluster the same network, so that a server has the same node in both.

import type { Versions } from '../../core/model/change.ts';
import { type Cluster, getInstanceDevice, type ImportedDirector, listServers } from './cluster.ts';

/** Returns whether each director has the same interfaces and addresses in both, apart from those that only one mentions. */
export function haveSameDirectors({ old, new: current }: Versions<Cluster>): boolean {
  const listFacts = ({ config, knownAddresses }: ImportedDirector) => [
    ...config.instances.map(getInstanceDevice),
    ...knownAddresses.map(({ address }) => address.text),
  ];
  const isSubset = (a: readonly string[], b: readonly string[]) => a.every((item) => b.includes(item));
  const [before = [], after = []] = [old, current].map(({ directors }) => directors.map(listFacts));
  return (
    before.length === after.length &&
    before.every((own, i) => isSubset(own, after[i] ?? []) || isSubset(after[i] ?? [], own))
  );
}

/** Returns one of the versions with the addresses of both, those of the old one first. Only a topology may be inferred from it. */
export function withAddressesOfBoth(cluster: Cluster, versions: Versions<Cluster>): Cluster {
  const both = [versions.old, versions.new];
  const directors = cluster.directors.map((director, i): ImportedDirector => {
    const pair = both.flatMap((version) => version.directors[i] ?? []);
    const { config, proxy = pair.find((one) => one.proxy)?.proxy } = director;
    return {
      ...director,
      knownAddresses: pair.flatMap(({ knownAddresses }) => knownAddresses),
      config: { ...config, staticAddresses: pair.flatMap((one) => one.config.staticAddresses) },
      proxy: proxy && { ...proxy, backends: pair.flatMap((one) => one.proxy?.backends ?? []) },
    };
  });
  // A server's routes must suit the mode that this version uses.
  const own = cluster.services.flatMap(listServers);
  const withOwnModes = (service: Cluster['services'][number]) => ({
    ...service,
    realServers: service.realServers.map((server) => ({
      ...server,
      mode: own.find(({ address }) => address.text === server.address.text)?.mode ?? server.mode,
    })),
  });
  return {
    ...cluster,
    directors,
    sharedInstances: both.flatMap(({ sharedInstances }) => sharedInstances),
    vips: both.flatMap(({ vips }) => vips),
    services: both.flatMap(({ services }) => (services === cluster.services ? services : services.map(withOwnModes))),
  };
}
