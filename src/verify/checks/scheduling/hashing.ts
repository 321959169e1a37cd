import type { Lab } from '../../../core/model/lab.ts';
import { getRealServerName } from '../../../core/model/lookup.ts';
import { getSchedulableServers, minSourceHashShares, remapsOthersWhenDrained } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { countAvailableClients, describeEachClient, groupServersBySource } from '../../analysis/client-addresses.ts';
import type { RequestResult } from '../../analysis/requests.ts';
import { formatTally, getRespondingServers } from '../../analysis/requests.ts';
import { REQUESTS_PER_BATCH } from '../../analysis/traffic.ts';
import type { ExclusionTraffic, SchedulerTest } from './scheduler-test.ts';
import { binomialUpperBound, FALSE_FAILURE_PROBABILITY, minSamplesToReachAll } from './scheduler-test.ts';

/**
 * The probability that removing one server makes mh remap a client of another server (Maglev disruption is not
 * minimal). Simulations with 4093 entries and 3 to 10 servers gave 1% on average and 6.3% at worst. `MH_CLIENTS`
 * clients are enough to distinguish this from a full rehash.
 */
export const MH_REMAP_PROBABILITY = 0.07;
export const MH_CLIENTS = 128;
/** Maximum number of clients, or of connections, that are hashed to reach every server. */
const MAX_HASH_SAMPLES = 200;

/** Returns the share of clients that each real server gets under a hash that follows the weights. */
function getShares(service: VirtualService): readonly number[] {
  const total = service.realServers.reduce((sum, r) => sum + r.weight, 0);
  return service.scheduler === 'sh' ? minSourceHashShares(service) : service.realServers.map((r) => r.weight / total);
}

/** Returns how many connections or clients a hash scheduler needs to reach every real server. */
export function hashSampleSize(service: VirtualService): number {
  const enough = minSamplesToReachAll(getShares(service).filter((s) => s >= 1 / MAX_HASH_SAMPLES));
  return Math.min(MAX_HASH_SAMPLES, Math.max(REQUESTS_PER_BATCH, enough));
}

/** Returns the real servers that are practically certain to get at least one of `n` clients. */
function getExpectedServers(service: VirtualService, n: number): readonly string[] {
  const shares = getShares(service);
  return service.realServers
    .filter((r, i) => r.weight > 0 && (1 - (shares[i] ?? 0)) ** n <= FALSE_FAILURE_PROBABILITY)
    .map(getRealServerName);
}

/** Tallies the clients of each server, and counts those that reached more than one. */
function summarizeClients(requests: readonly RequestResult[]) {
  const clients = [...groupServersBySource(requests).values()];
  const tally = formatTally(clients.flatMap((servers) => servers.slice(0, 1)));
  return { tally, unstable: clients.filter((servers) => new Set(servers).size > 1).length };
}

/** Counts the clients of the excluded server (`displaced`) and of the `others`, and what became of them. */
function compareClients({ before, excluded, after }: ExclusionTraffic) {
  const later = groupServersBySource(after);
  const clients = [...groupServersBySource(before)].map(([source, [from]]) => ({ from, to: later.get(source)?.[0] }));
  const others = clients.filter(({ from }) => from !== excluded);
  return {
    displaced: clients.length - others.length,
    served: clients.filter(({ from, to }) => from === excluded && to !== undefined).length,
    others: others.length,
    moved: others.filter(({ from, to }) => from !== to).length,
    isVacated: !getRespondingServers(after).includes(excluded),
  };
}

export function definePortHashTest(service: VirtualService): SchedulerTest | undefined {
  const count = hashSampleSize(service);
  const names = getExpectedServers(service, count);
  // With very large weights, a single server may fill the table.
  if (getShares(service).every((share) => share === 0)) return undefined;
  return {
    expected: `the hash includes the source port: ${count} connections from one client are spread over ${names.join(', ') || 'several servers'}`,
    count,
    evaluate: (servers) => ({
      ok: names.length > 0 ? names.every((name) => servers.includes(name)) : new Set(servers).size > 1,
    }),
  };
}

export function defineSourceHashTest(service: VirtualService, lab: Lab): SchedulerTest {
  const clients = countAvailableClients(lab, service, hashSampleSize(service));
  const names = getExpectedServers(service, clients);
  return {
    expected: `${describeEachClient(clients)} always reaches the same server${names.length > 0 ? `, and clients are spread over ${names.join(', ')}` : ''}`,
    clients,
    count: 2,
    evaluate: (servers, { before }) => {
      const { tally, unstable } = summarizeClients(before);
      const ok = unstable === 0 && names.every((name) => servers.includes(name));
      return { ok, actual: `${tally}; ${unstable} clients were sent to two servers` };
    },
  };
}

/** Uses several clients, because a hash of the source would also send a single client to one server. */
export function defineDestinationHashTest(service: VirtualService, lab: Lab): SchedulerTest {
  const clients = countAvailableClients(lab, service, REQUESTS_PER_BATCH);
  return {
    expected: `the destination address selects the server: connections from ${describeEachClient(clients)} to ${formatEndpoint(service.vip, service.port)} all go to the same one`,
    clients,
    count: Math.ceil(REQUESTS_PER_BATCH / clients),
    evaluate: (servers) => ({ ok: new Set(servers).size === 1 }),
  };
}

/** Consistent hashing: a client keeps its server even when another server is removed. */
export function defineMaglevTest(service: VirtualService, lab: Lab): SchedulerTest {
  if (getSchedulableServers(service).length < 2) return defineSourceHashTest(service, lab);
  const clients = countAvailableClients(lab, service, MH_CLIENTS);
  const mustSpread = Math.max(...getShares(service)) ** (clients - 1) <= FALSE_FAILURE_PROBABILITY;
  return {
    expected: `${describeEachClient(clients)} keeps its server; removing the busiest server moves its clients and at most ${Math.round(MH_REMAP_PROBABILITY * 100)}% of the others (plus a statistical margin)`,
    clients,
    count: 2,
    exclusion: 'removed',
    evaluate: (_servers, traffic) => {
      const { tally, unstable } = summarizeClients(traffic.before);
      const { displaced, others, moved, isVacated } = compareClients(traffic);
      const maxMoved = binomialUpperBound(others, MH_REMAP_PROBABILITY);
      return {
        ok: unstable === 0 && isVacated && moved <= maxMoved && (others > 0 || !mustSpread),
        actual: `${tally}; ${unstable} changed servers; removing ${traffic.excluded} moved its ${displaced} clients and ${moved} of ${others} others (limit ${maxMoved})`,
      };
    },
  };
}

/** With fallback, sh and mh send the clients of a drained server to another one. */
export function defineFallbackTest(service: VirtualService, lab: Lab): SchedulerTest | undefined {
  if (!service.fallsBack || service.hashesPort || getSchedulableServers(service).length < 2) return undefined;
  const clients = countAvailableClients(lab, service, hashSampleSize(service));
  const remapping = service.realServers.filter((r) => remapsOthersWhenDrained(service, r)).map(getRealServerName);
  return {
    expected: `${describeEachClient(clients)} still gets a response when its real server is drained; clients of other servers ${remapping.length > 0 ? 'may move if its weight was above 1' : 'do not move'}`,
    clients,
    count: 1,
    exclusion: 'drained',
    evaluate: (servers, traffic) => {
      const { displaced, served, others, moved, isVacated } = compareClients(traffic);
      return {
        ok: isVacated && (moved === 0 || remapping.includes(traffic.excluded)),
        actual: `${formatTally(servers)}; with ${traffic.excluded} drained, ${served} of its ${displaced} clients got a response, and ${others - moved} of ${others} other clients kept their server`,
      };
    },
  };
}
