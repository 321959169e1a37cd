import { SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import { getRealServerName, getRequestPorts } from '../../core/model/lookup.ts';
import { getRoundLength, getSchedulableServers } from '../../core/model/scheduling.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { formatList } from '../../core/text/list.ts';
import { findRealServerRow, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import {
  clientsToReachAllServers,
  countAvailableClients,
  hasCustomEcmpHash,
  schedulesBySource,
} from '../analysis/client-addresses.ts';
import { findUnreachedServers, findUnusedServers } from '../analysis/connection-attribution.ts';
import type { RequestBatch } from '../analysis/requests.ts';
import { isBatchSuccessful } from '../analysis/requests.ts';
import { REQUESTS_PER_BATCH, readTraffic } from '../analysis/traffic.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { withServersExcluded } from './exclude-servers.ts';
import { sendBatch, sendFromClients } from './requests.ts';

type Batches = readonly RequestBatch[];

/** Number of connections to a real server that is alone in the table. */
const SOLE_SERVER_REQUESTS = 4;
/** Number of connections to each additional port of a wildcard-port service. */
const EXTRA_PORT_REQUESTS = 6;
/** Scheduling cycles with more connections than this are not sent in full. */
export const MAX_CYCLE_REQUESTS = 250;
/** A probe can take a server's only turn in a cycle, and ECMP splits the cycles between directors. */
const CYCLES_PER_BATCH = [2, 4, 8];

/** Sends a batch to each port of a service. */
export async function sendToEveryPort(testbed: Testbed, service: VirtualService): Promise<Batches> {
  const batches = [await sendBatch(testbed, service)];
  for (const port of getRequestPorts(service).filter((other) => other !== service.port))
    batches.push(
      await sendBatch(testbed, service, { port, count: EXTRA_PORT_REQUESTS, description: `on port ${port}` }),
    );
  return batches;
}

/**
 * Sends requests to the real servers that `earlier` batches missed, until one fails. Hashing or persistence can pin a
 * client to one server, so temporary client addresses are added. A server that is still not reached is briefly made the
 * only one in the table.
 */
export async function sendToMissedServers(
  testbed: Testbed,
  service: VirtualService,
  earlier: Batches,
): Promise<Batches> {
  const { lab } = testbed;
  const batches = [...earlier];
  const findMissed = () =>
    batches.every(isBatchSuccessful)
      ? findUnreachedServers(lab, service, readTraffic(testbed.recording, service, batches))
      : [];
  if (schedulesBySource(service) && findMissed().length > 0)
    batches.push(await sendFromNewClients(testbed, service, clientsToReachAllServers(service)));
  const directors = earlier[0]?.directors ?? [];
  for (const server of findMissed()) {
    // The recorded tables may not show yet that the previous exclusion was undone.
    const tables = await Promise.all(directors.map((name) => testbed.getAdmin(name).readServers()));
    const entries = tables.map((table) => findTableEntry(table, service)?.entry);
    const listed = getSchedulableServers(service).filter((r) => entries.every((e) => e && findRealServerRow(e, r)));
    if (!listed.includes(server)) continue;
    const description = `with only ${getRealServerName(server)} in the table on ${formatList(directors)}`;
    const send = () => sendBatch(testbed, service, { count: SOLE_SERVER_REQUESTS, description });
    const others = listed.filter((r) => r !== server);
    batches.push(await withServersExcluded(testbed, service, others, 'removed', send));
  }
  return batches.slice(earlier.length);
}

/** Sends requests until each real server in the table has served one. Leaves the table alone, as probes are running. */
export async function sendToListedServers(testbed: Testbed, service: VirtualService): Promise<Batches> {
  const batches = [...(await sendToEveryPort(testbed, service))];
  if (hasCustomEcmpHash(testbed.lab, service) && batches.every(isBatchSuccessful))
    batches.push(await sendFromNewClients(testbed, service, SOURCE_ADDRESS_COUNT));
  const cycleLength = Math.min(Math.max(getRoundLength(service), REQUESTS_PER_BATCH), MAX_CYCLE_REQUESTS);
  const senders = schedulesBySource(service)
    ? [clientsToReachAllServers(service), SOURCE_ADDRESS_COUNT].map(
        (n) => () => sendFromNewClients(testbed, service, n),
      )
    : CYCLES_PER_BATCH.map((n) => () => sendBatch(testbed, service, { count: n * cycleLength }));
  for (const send of senders) {
    if (!batches.every(isBatchSuccessful) || findUnusedServers(testbed.recording, service, batches).length === 0) break;
    batches.push(await send());
  }
  return batches;
}

function sendFromNewClients(testbed: Testbed, service: VirtualService, wanted: number): Promise<RequestBatch> {
  return sendFromClients(testbed, service, countAvailableClients(testbed.lab, service, wanted), 1);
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
