import { minSourceHashShares } from '../../core/model/hash-shares.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRealServerName } from '../../core/model/lookup.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import {
  countAvailableClients,
  describeEachClient,
  groupServersBySource,
  mapClientsToServers,
  sendFromClients,
} from './client-addresses.ts';
import { withServersExcluded } from './exclude-servers.ts';
import type { IsolatedCheck } from './isolated-check.ts';
import { binomialUpperBound, FALSE_FAILURE_PROBABILITY, minSamplesToReachAll } from './probability.ts';
import { formatTally } from './request-path.ts';
import { getRespondingServers, REQUESTS_PER_BATCH, sendRequests } from './traffic.ts';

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
function weightedShares({ realServers }: Service): readonly number[] {
  const total = realServers.reduce((sum, r) => sum + r.weight, 0);
  return realServers.map((r) => r.weight / total);
}

function getShares(service: Service): readonly number[] {
  return service.scheduler === 'sh' ? minSourceHashShares(service) : weightedShares(service);
}

/** Returns how many connections or clients a hash scheduler needs to reach every real server. */
export function hashSampleSize(service: Service): number {
  const enough = minSamplesToReachAll(getShares(service).filter((s) => s >= 1 / MAX_HASH_SAMPLES));
  return Math.min(MAX_HASH_SAMPLES, Math.max(REQUESTS_PER_BATCH, enough));
}

/** Returns the real servers that are practically certain to get at least one of `n` clients. */
function getExpectedServers(service: Service, n: number): readonly RealServer[] {
  const shares = getShares(service);
  return service.realServers.filter((r, i) => r.weight > 0 && (1 - (shares[i] ?? 0)) ** n <= FALSE_FAILURE_PROBABILITY);
}

function formatServerNames(realServers: readonly RealServer[]): string {
  return realServers.map(getRealServerName).join(', ');
}

/** For schedulers that also hash the source port: one client's connections spread over all servers. */
export const portHashCheck: IsolatedCheck = {
  describeExpected: (s) =>
    `the hash includes the source port: ${hashSampleSize(s)} connections from one client are spread over ${formatServerNames(getExpectedServers(s, hashSampleSize(s)))}`,
  observe: async (testbed, service) => {
    const count = hashSampleSize(service);
    const responders = getRespondingServers(await sendRequests(testbed, service, { count }));
    return {
      ok:
        responders.length === count &&
        getExpectedServers(service, count).every((r) => responders.includes(getRealServerName(r))),
      actual: formatTally(responders),
    };
  },
};

/** Returns how many clients to use, limited by the free addresses in the client's subnet. */
function getClientCount(lab: Lab, service: Service): number {
  return countAvailableClients(lab, service, hashSampleSize(service));
}

/** A scheduler that hashes the client's address: a client always gets the same server, and every server gets clients. */
export const sourceHashCheck: IsolatedCheck = {
  describeExpected: (s, lab) => {
    const n = getClientCount(lab, s);
    const names = formatServerNames(getExpectedServers(s, n));
    return `${describeEachClient(n)} always reaches the same server${names === '' ? '' : `, and clients are spread over ${names}`}`;
  },
  observe: async (testbed, service) => {
    const n = getClientCount(testbed.lab, service);
    const requests = await sendFromClients(testbed, service, n, 2);
    const lost = requests.filter((r) => r.status !== 200).length;
    const responders = [...groupServersBySource(requests).values()];
    const unstableClients = responders.filter((clientServers) => new Set(clientServers).size > 1).length;
    const first = responders.flatMap((servers) => servers.slice(0, 1));
    return {
      ok:
        lost === 0 &&
        unstableClients === 0 &&
        getExpectedServers(service, n).every((r) => first.includes(getRealServerName(r))),
      actual: `${formatTally(first)}; ${unstableClients} clients were sent to two servers${lost === 0 ? '' : `; ${lost} requests got no response`}`,
    };
  },
};

export const destinationHashCheck: IsolatedCheck = {
  describeExpected: (s) =>
    `the destination address selects the server: ${REQUESTS_PER_BATCH} connections to ${formatEndpoint(s.vip, s.port)} all go to the same one`,
  observe: async (testbed, service) => {
    const responders = getRespondingServers(await sendRequests(testbed, service, {}));
    return {
      ok: responders.length === REQUESTS_PER_BATCH && new Set(responders).size === 1,
      actual: formatTally(responders),
    };
  },
};

/** Picks the real server with the highest weight, unless it is the only one. */
function pickServerToRemove(service: Service): RealServer | undefined {
  const candidates = getSchedulableServers(service);
  return candidates.length > 1 ? [...candidates].sort((a, b) => a.weight - b.weight).at(-1) : undefined;
}

/** Maglev hashing: a client keeps its server even when another server is removed. */
export const maglevHashCheck: IsolatedCheck = {
  describeExpected: (s, lab) => {
    const removed = pickServerToRemove(s);
    const affinityText = `${describeEachClient(countAvailableClients(lab, s, MH_CLIENTS))} keeps its server`;
    return removed === undefined
      ? affinityText
      : `${affinityText}; removing ${getRealServerName(removed)} moves its clients and at most ${Math.round(MH_REMAP_PROBABILITY * 100)}% of the others (plus a statistical margin)`;
  },
  observe: async (testbed, service) => {
    const clients = countAvailableClients(testbed.lab, service, MH_CLIENTS);
    const before = await mapClientsToServers(testbed, service, clients, 2);
    const unstableClients = [...before.values()].filter((s) => new Set(s).size !== 1).length;
    const summary = `${formatTally([...before.values()].map((s) => s[0] ?? ''))}; ${unstableClients} changed servers`;
    const removed = pickServerToRemove(service);
    if (removed === undefined) return { ok: unstableClients === 0, actual: summary };
    const after = await withServersExcluded(testbed, service, [removed], 'removed', () =>
      mapClientsToServers(testbed, service, clients, 1),
    );
    const others = [...before].filter(([, s]) => s[0] !== getRealServerName(removed));
    const moved = others.filter(([source, s]) => after.get(source)?.[0] !== s[0]).length;
    const displaced = before.size - others.length;
    const maxMoved = binomialUpperBound(others.length, MH_REMAP_PROBABILITY);
    return {
      ok:
        unstableClients === 0 &&
        (displaced > 0 || !getExpectedServers(service, clients).includes(removed)) &&
        moved <= maxMoved &&
        ![...after.values()].flat().includes(getRealServerName(removed)),
      actual: `${summary}; removing ${getRealServerName(removed)} moved its ${displaced} clients and ${moved} of ${others.length} others (limit ${maxMoved})`,
    };
  },
};
