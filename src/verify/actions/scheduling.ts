import { ObservationError } from '../../core/errors/observation-error.ts';
import { getRealServerName } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getLabDrivers } from '../../nodes/drivers/index.ts';
import { findTableEntry } from '../../nodes/drivers/table-entry.ts';
import { maxConnectionLingerMs } from '../../nodes/drivers/timeouts.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import type { RequestBatch } from '../analysis/requests.ts';
import { isBatchSuccessful } from '../analysis/requests.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';
import { type ServerExclusion, withServersExcluded } from './exclude-servers.ts';
import { holdConnections, sendBatch, sendFromClients } from './requests.ts';

/** Time allowed for the client to close its open connections. */
const CLOSE_TIMEOUT_MS = 5000;

/** The traffic that tests a scheduler. */
export interface SchedulerLoad {
  /** The number of requests from each client. */
  readonly count: number;
  readonly clients?: number;
  /** Keep the connections open, for schedulers that count them. */
  readonly hold?: boolean;
  readonly onePort?: boolean;
  /** Wait for connection entries to expire, before and after. Until then they count towards a limit. */
  readonly needsIdleServers?: boolean;
  /** Send the traffic again without the busiest real server. */
  readonly exclusion?: ServerExclusion;
}

export function createSchedulerAction(
  name: string,
  service: VirtualService,
  { count, clients, hold, onePort = false, needsIdleServers, exclusion }: SchedulerLoad,
): Action<{ readonly batches: readonly RequestBatch[]; readonly excluded?: string }> {
  const send = (testbed: Testbed) => {
    if (hold) return holdConnections(testbed, service, { count });
    if (clients === undefined) return sendBatch(testbed, service, { count, onePort });
    // A client's requests are consecutive, or round-robin could give it the same server every time.
    return sendFromClients(testbed, service, clients, count, (all) => all.flatMap((s) => Array(count).fill(s)));
  };
  const run = async (testbed: Testbed) => {
    if (needsIdleServers) await waitForConnectionExpiry(testbed, service);
    const first = await send(testbed);
    if (needsIdleServers) await waitForConnectionExpiry(testbed, service);
    if (!exclusion || !isBatchSuccessful(first)) return { batches: [first] };
    const countRequests = (r: RealServer) => first.requests.filter((q) => q.server === getRealServerName(r)).length;
    const busiest = service.realServers.reduce((a, b) => (countRequests(b) > countRequests(a) ? b : a));
    const second = await withServersExcluded(testbed, service, [busiest], exclusion, () => send(testbed));
    return { batches: [first, second], excluded: getRealServerName(busiest) };
  };
  return { name, run };
}

function getActiveAdmins(testbed: Testbed, service: VirtualService) {
  return getActiveDirectors(testbed.recording, service).map((d) => testbed.getAdmin(d.name));
}

/** Reads the tables with their current connection counters, which the table collector does not stream. */
function readCounters(testbed: Testbed, service: VirtualService) {
  return Promise.all(getActiveAdmins(testbed, service).map((admin) => admin.readServers()));
}

/**
 * How long IPVS keeps a connection that ended with a reset, whatever the configured timeouts (IP_VS_TCP_S_CLOSE in
 * ip_vs_proto_tcp.c). A client sends one if a late segment reaches its closed socket.
 */
const RESET_LINGER_MS = 10_000;

async function waitForConnectionExpiry(testbed: Testbed, service: VirtualService): Promise<void> {
  const lingerMs = Math.max(maxConnectionLingerMs(testbed.lab, service), RESET_LINGER_MS);
  const expiryDelayMs = Math.max(...getLabDrivers(testbed.lab).map((d) => d.maxExpiryDelayMs(lingerMs)));
  const timeoutMs = lingerMs + expiryDelayMs + CLOSE_TIMEOUT_MS;
  const isIdle = async () =>
    (await readCounters(testbed, service))
      .flatMap((table) => findTableEntry(table, service)?.entry.realServers ?? [])
      .every((r) => r.activeConnections + r.inactiveConnections === 0);
  if (!(await testbed.poll(isIdle, timeoutMs, 250)))
    throw new ObservationError('closed connections did not expire on the directors');
}

/** Reads the active directors' tables before opening connections, and again while they track them. */
export function createEntryCountersAction(service: VirtualService, count: number) {
  const run = async (testbed: Testbed) => {
    const before = await readCounters(testbed, service);
    let after = before;
    const readAgain = async () => {
      after = await readCounters(testbed, service);
    };
    const options = { count, timeoutMs: 500 };
    const canHold = service.protocol !== 'udp' && getServiceApp(service).countPersistentFlows(count) >= count;
    const batch = await (canHold
      ? holdConnections(testbed, service, options, readAgain)
      : sendBatch(testbed, service, options));
    if (!canHold) await readAgain();
    return { batch, before, after };
  };
  // Older connections that expire between the two readings can hide the new ones.
  return { name: 'count connections by entry', repeatMs: 250, run };
}

/** Opens concurrent connections and counts those for which the directors found no free LIP port. */
export function createLipPortsAction(service: VirtualService, count: number) {
  const countFailures = async (testbed: Testbed) => {
    const counts = await Promise.all(getActiveAdmins(testbed, service).map((a) => a.countPortAllocationFailures()));
    return counts.reduce((sum, n) => sum + n, 0);
  };
  const run = async (testbed: Testbed) => {
    const before = await countFailures(testbed);
    const batch = await holdConnections(testbed, service, { count });
    return { batch, dropped: (await countFailures(testbed)) - before };
  };
  return { name: 'allocate LIP ports', run };
}

/** Makes an action run while some real servers are removed from the tables. */
export function withoutServers(action: Action, service: VirtualService, servers: readonly RealServer[]): Action {
  if (servers.length === 0) return action;
  return {
    ...action,
    run: (testbed) => withServersExcluded(testbed, service, servers, 'removed', () => action.run(testbed)),
  };
}
