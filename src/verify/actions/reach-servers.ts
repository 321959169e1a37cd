import { getRealServerName, getRequestPorts } from '../../core/model/lookup.ts';
import type { RealServer, Service, VirtualService } from '../../core/model/service.ts';
import { formatList } from '../../core/text/format.ts';
import type { ServerExclusion } from '../../programs/drivers/driver.ts';
import { clientsToReachAllServers, countAvailableClients, schedulesBySource } from '../analysis/client-addresses.ts';
import { isBatchSuccessful, limitRequestCount, type RequestBatch, type RequestOptions } from '../analysis/requests.ts';
import {
  findUnreachedServers,
  readTraffic,
  splitTraceByDirector,
  type Traffic,
  wasServerReached,
} from '../analysis/traffic.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { readCurrentTables, withExclusions } from './exclude-servers.ts';
import { sendBatch, sendFromClients } from './requests.ts';

type Batches = readonly RequestBatch[];

/** Number of connections for each real server that earlier ones missed. */
const MISSED_SERVER_REQUESTS = 4;
/** Number of connections to each additional port of a wildcard-port service. */
const EXTRA_PORT_REQUESTS = 6;
/** Sends a batch to each port of a service. */
export async function sendToEveryPort(testbed: Testbed, service: Service, options?: RequestOptions): Promise<Batches> {
  const batches = [await sendBatch(testbed, service, options)];
  for (const port of getRequestPorts(service).filter((other) => other !== service.port)) {
    const overrides = { port, count: EXTRA_PORT_REQUESTS, description: `on port ${port}` };
    batches.push(await sendBatch(testbed, service, { ...options, ...overrides }));
  }
  return batches;
}

/**
 * Sends requests to the real servers that `earlier` batches missed, until one fails. Hashing or persistence can pin a
 * client to one server, so temporary client addresses are added.
 */
export async function sendToMissedServers(
  testbed: Testbed,
  service: VirtualService,
  earlier: Batches,
): Promise<Batches> {
  const batches = [...earlier];
  if (schedulesBySource(service) && findMissedServers(testbed, service, batches).length > 0) {
    const clients = countAvailableClients(testbed.lab, service, clientsToReachAllServers(service));
    batches.push(await sendFromClients(testbed, service, clients, 1));
  }
  await reachMissedServers(testbed, service, batches, async (serverCount, description) => {
    const count = limitRequestCount(service, MISSED_SERVER_REQUESTS * serverCount);
    const batch = await sendBatch(testbed, service, { count, description });
    batches.push(batch);
    return [batch];
  });
  return batches.slice(earlier.length);
}

function findMissedServers({ recording }: Testbed, service: VirtualService, batches: Batches): readonly RealServer[] {
  if (!batches.every(isBatchSuccessful)) return [];
  return findUnreachedServers(service, readTraffic(recording, service, batches));
}

/** The way to a real server, through a certain director or through any. */
interface Path {
  readonly server: RealServer;
  readonly director?: string;
}

function findUnusedPaths(traffic: Traffic, paths: readonly Path[]): readonly Path[] {
  const traces = splitTraceByDirector(traffic);
  return paths.filter(({ server, director }) => {
    const trace = director ? traces.get(director) : traffic;
    return !trace || !wasServerReached(trace, server);
  });
}

/** Weight 0 spares open connections, but does not move a client that a template or a hash ties to its server. */
function chooseExclusion({ scheduler, persistence, expiresQuiescent }: VirtualService): ServerExclusion {
  const followsWeights = ['rr', 'wrr', 'lc', 'wlc', 'sed', 'nq', 'fo', 'ovf'].includes(scheduler);
  return followsWeights && !persistence && !expiresQuiescent ? 'drained' : 'removed';
}

/**
 * Calls `send` until it has reached each real server that successful batches missed. Meanwhile, only missed servers are in
 * service, and if need be one at a time.
 * @param directors If given, each of them must have forwarded a request to each server.
 */
export async function reachMissedServers(
  testbed: Testbed,
  service: VirtualService,
  batches: Batches,
  send: (serverCount: number, description: string) => Promise<Batches>,
  directors?: readonly string[],
): Promise<void> {
  if (!batches.every(isBatchSuccessful)) return;
  const earlier = readTraffic(testbed.recording, service, batches);
  const paths = earlier.servers.flatMap(
    (server): Path[] => directors?.map((director) => ({ server, director })) ?? [{ server }],
  );
  let missed = findUnusedPaths(earlier, paths);
  if (missed.length === 0) return;
  const tables = await readCurrentTables(testbed, service);
  const listed = service.realServers.filter((server) =>
    tables.every(({ servers }) => servers.get(getRealServerName(server))?.weight),
  );
  missed = missed.filter(({ server }) => listed.includes(server));
  const place = formatList(tables.map(({ director }) => director));
  await withExclusions(testbed, tables, listed, chooseExclusion(service), async (setExcluded) => {
    let maxGroupSize = listed.length;
    while (missed.length > 0) {
      const group = [...new Set(missed.map(({ server }) => server))].slice(0, maxGroupSize);
      await setExcluded(listed.filter((server) => !group.includes(server)));
      const sent = await send(
        group.length,
        `with only ${formatList(group.map(getRealServerName))} in service on ${place}`,
      );
      const traffic = readTraffic(testbed.recording, service, sent);
      const unused = findUnusedPaths(traffic, missed);
      // If a sole server's requests take no new path, they have failed or the capture cannot show them arrive.
      const isExhausted = group.length === 1 && unused.length === missed.length;
      const remaining = isExhausted ? missed.filter(({ server }) => !group.includes(server)) : unused;
      // Some schedulers give all of a client's requests to one server, so a large group would waste most of them.
      const reachedCount = group.filter((server) => wasServerReached(traffic, server)).length;
      maxGroupSize = remaining.length < missed.length ? 2 * reachedCount + 1 : 1;
      missed = remaining;
    }
  });
}

/** Creates an action that runs `send` for as long as `needsMore` is true, and returns all of its results. */
export function createResendAction<T>(
  send: Action<T>['run'],
  needsMore: (recording: Recording, results: readonly T[]) => boolean,
): Action<readonly T[]> {
  const run = async (testbed: Testbed) => {
    const results: T[] = [];
    while (needsMore(testbed.recording, results)) results.push(await send(testbed));
    return results;
  };
  return { name: 'send more requests', run };
}
