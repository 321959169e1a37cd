import { freeAddresses, moreClients, ownAddress } from '../model/client-addresses.ts';
import type { Lab } from '../model/lab.ts';
import { clientOf, familyOf, linkOut } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { byCommand } from '../plan/changes.ts';
import { MissedObservationError, ObservationError } from '../plan/hand.ts';
import { shell } from '../shell.ts';
import type { Testbed } from './bed.ts';
import type { RequestResult } from './requests.ts';
import { ask, REQUEST_TIMEOUT_MS, servers } from './traffic.ts';

const ADD = 'prefix=$1 device=$2 flag=$3; shift 3; for a; do ip addr add $a/$prefix dev $device $flag; done';
const REMOVE = 'prefix=$1 device=$2; shift 3; for a; do ip addr del $a/$prefix dev $device 2> /dev/null || true; done';

/** Runs `work` with `count` extra addresses on the client's interface towards the service, then removes them. */
export async function withAddresses<T>(
  bed: Testbed,
  service: Service,
  n: number,
  work: (sources: readonly string[]) => Promise<T>,
): Promise<T> {
  const client = clientOf(bed.lab, service);
  const device = linkOut(client, service.vip);
  const own = ownAddress(bed.lab, service);
  const sources = own ? freeAddresses(bed.lab, own, n) : [];
  const family = familyOf(service.vip);
  const prefix = family === 4 ? 32 : 128;
  if (sources.length === 0) return work(sources);
  const rest = [String(prefix), device.name, family === 6 ? 'nodad' : '', ...sources];
  const what = `${sources.length} extra addresses on ${client.name}, starting at ${sources[0]}`;
  return bed.changes.during(
    [byCommand(what, client.name, shell(REMOVE, ...rest))],
    (steady) => steady.run(client.name, shell(ADD, ...rest)),
    () => work(sources),
  );
}

/** Returns how many clients can be simulated, up to `wanted`: one per free address in the subnet, and at least one. */
export function clientsOf(lab: Lab, service: Service, wanted: number): number {
  return Math.max(1, moreClients(lab, service, wanted) ?? 0);
}

/** Sends requests from several client addresses. `order` sets the order in which they are used. */
export async function askFrom(
  bed: Testbed,
  service: Service,
  clients: number,
  times: number,
  order: (sources: readonly string[]) => readonly string[] = (sources) => sources,
): Promise<readonly RequestResult[]> {
  return withAddresses(bed, service, clients, (sources) =>
    ask(bed, service, { sources: order(sources), count: clients * times }),
  );
}

/**
 * Like `sendFromClients`, but returns the servers that responded to each address.
 * @throws ObservationError if any request fails, marked as a stall if one could be the cause.
 */
export async function fromMany(...asked: Parameters<typeof askFrom>): Promise<ReadonlyMap<string, readonly string[]>> {
  const [bed, , clients, times] = asked;
  const from = bed.wire.newest;
  const requests = await askFrom(...asked);
  const answered = requests.filter((r) => r.status === 200);
  if (answered.length < clients * times) {
    const seen = `only ${answered.length} of ${clients * times} connections succeeded`;
    const stall = await bed.stalls.since(from, { atOnce: REQUEST_TIMEOUT_MS / 2 });
    throw stall === undefined ? new ObservationError(seen) : new MissedObservationError(`${seen}; ${stall}`);
  }
  return bySource(answered);
}

/** Returns the servers that responded to each client address. */
export function bySource(requests: readonly RequestResult[]): ReadonlyMap<string, readonly string[]> {
  const sources = new Set(requests.map((r) => r.source));
  return new Map([...sources].map((s) => [s, servers(requests.filter((r) => r.source === s))]));
}

export function eachOf(clients: number): string {
  return clients === 1 ? 'the client' : `each of ${clients} clients`;
}
