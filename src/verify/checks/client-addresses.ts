import { countExtraClientAddresses, findClientAddress, findFreeAddresses } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getEgressLinkOrFirst, getPrimaryClient } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import { MissedObservationError, ObservationError } from '../../deploy/executor.ts';
import type { RequestResult } from './requests.ts';
import type { Testbed } from './testbed.ts';
import { getRespondingServers, REQUEST_TIMEOUT_MS, sendRequests } from './traffic.ts';

const ADD_ADDRESSES_SCRIPT =
  'prefix=$1 device=$2 flag=$3; shift 3; for a; do ip addr add $a/$prefix dev $device $flag; done';
const REMOVE_ADDRESSES_SCRIPT =
  'prefix=$1 device=$2; shift 3; for a; do ip addr del $a/$prefix dev $device 2> /dev/null || true; done';

/** Runs `work` with `count` extra addresses on the client's interface towards the service, then removes them. */
export async function withExtraClientAddresses<T>(
  testbed: Testbed,
  service: Service,
  count: number,
  work: (sources: readonly string[]) => Promise<T>,
): Promise<T> {
  const client = getPrimaryClient(testbed.lab, service);
  const device = getEgressLinkOrFirst(client, service.vip);
  const clientAddress = findClientAddress(testbed.lab, service);
  const sources = clientAddress ? findFreeAddresses(testbed.lab, clientAddress, count) : [];
  const family = getAddressFamily(service.vip);
  const prefix = family === 4 ? 32 : 128;
  if (sources.length === 0) return work(sources);
  const args = [String(prefix), device.name, family === 6 ? 'nodad' : '', ...sources];
  const description = `${sources.length} extra addresses on ${client.name}, starting at ${sources[0]}`;
  return testbed.changes.withChanges(
    [createCommandChange(description, client.name, shellCommand(REMOVE_ADDRESSES_SCRIPT, ...args))],
    (executor) => executor.run(client.name, shellCommand(ADD_ADDRESSES_SCRIPT, ...args)),
    () => work(sources),
  );
}

/** Returns how many clients can be simulated, up to `wanted`: one per free address in the subnet, and at least one. */
export function countAvailableClients(lab: Lab, service: Service, wanted: number): number {
  return Math.max(1, countExtraClientAddresses(lab, service, wanted) ?? 0);
}

/** Sends requests from several client addresses. `order` sets the order in which they are used. */
export async function sendFromClients(
  testbed: Testbed,
  service: Service,
  clients: number,
  requestsPerClient: number,
  order: (sources: readonly string[]) => readonly string[] = (sources) => sources,
): Promise<readonly RequestResult[]> {
  return withExtraClientAddresses(testbed, service, clients, (sources) =>
    sendRequests(testbed, service, { sources: order(sources), count: clients * requestsPerClient }),
  );
}

/**
 * Like `sendFromClients`, but returns the servers that responded to each address.
 * @throws ObservationError if any request fails, marked as a stall if one could be the cause.
 */
export async function mapClientsToServers(
  ...args: Parameters<typeof sendFromClients>
): Promise<ReadonlyMap<string, readonly string[]>> {
  const [testbed, , clients, requestsPerClient] = args;
  const startUs = testbed.capture.latestTimeUs;
  const requests = await sendFromClients(...args);
  const succeeded = requests.filter((r) => r.status === 200);
  if (succeeded.length < clients * requestsPerClient) {
    const message = `only ${succeeded.length} of ${clients * requestsPerClient} connections succeeded`;
    const stall = await testbed.stalls.describeWorstSince(startUs, { minSingleStallMs: REQUEST_TIMEOUT_MS / 2 });
    throw stall === undefined ? new ObservationError(message) : new MissedObservationError(`${message}; ${stall}`);
  }
  return groupServersBySource(succeeded);
}

/** Returns the servers that responded to each client address. */
export function groupServersBySource(requests: readonly RequestResult[]): ReadonlyMap<string, readonly string[]> {
  const sources = new Set(requests.map((r) => r.source));
  return new Map([...sources].map((s) => [s, getRespondingServers(requests.filter((r) => r.source === s))]));
}

export function describeEachClient(clients: number): string {
  return clients === 1 ? 'the client' : `each of ${clients} clients`;
}
