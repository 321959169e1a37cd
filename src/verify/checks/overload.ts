import type { Scheduler } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findRoutingDomain, getRealServerName } from '../../core/model/lookup.ts';
import { getConnectionsPerRound, getRoundLength, getSchedulableServers } from '../../core/model/scheduling.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getLabDrivers } from '../../nodes/drivers/index.ts';
import { findTableEntry } from '../../nodes/drivers/table-entry.ts';
import { maxConnectionLingerMs } from '../../nodes/drivers/timeouts.ts';
import type { CheckSpec } from './check.ts';
import {
  countAvailableClients,
  describeEachClient,
  groupServersBySource,
  sendFromClients,
} from './client-addresses.ts';
import { withServersExcluded } from './exclude-servers.ts';
import { hashSampleSize } from './hashing.ts';
import { holdConnections, MAX_HELD_CONNECTIONS } from './hold-connections.ts';
import type { Observation } from './observation.ts';
import { formatTally } from './request-path.ts';
import type { Testbed } from './testbed.ts';
import { getRespondingServers } from './traffic.ts';

/** Checks what happens when a real server accepts no more connections, because it is at its limit or has weight 0. */

/** How far to overshoot a server's limit. A scheduler tie can send a connection to another server. */
const EXTRA_CONNECTIONS = 4;
/**
 * Skip the limit check if closed connections count for longer than this, since later checks would have to wait for
 * them.
 */
const MAX_LINGER_MS = 10_000;
/** Time allowed for the client to close its open connections. */
const CLOSE_TIMEOUT_MS = 5000;

/** How the schedulers that ignore the client's address distribute connections. */
const DISTRIBUTIONS: Partial<Record<Scheduler, 'equally' | 'by weight'>> = {
  rr: 'equally',
  lc: 'equally',
  wrr: 'by weight',
  wlc: 'by weight',
  sed: 'by weight',
  nq: 'by weight',
};

/** A real server with a limit. */
type LimitedServer = RealServer & { readonly limit: NonNullable<RealServer['limit']> };

function getLimitedServers(service: Service): readonly LimitedServer[] {
  return getSchedulableServers(service).filter((r): r is LimitedServer => r.limit !== undefined);
}

/**
 * Returns how many connections to open: more than the total capacity if every server has a limit, otherwise enough to
 * exceed the first limit reached.
 */
function connectionsToExceedLimit(service: Service): number {
  const limitedServers = getLimitedServers(service);
  if (limitedServers.length === getSchedulableServers(service).length)
    return limitedServers.reduce((sum, r) => sum + r.limit.upper, EXTRA_CONNECTIONS);
  const weighted = DISTRIBUTIONS[service.scheduler] === 'by weight';
  const getShare = (r: RealServer) => (weighted ? (getConnectionsPerRound(service).get(getRealServerName(r)) ?? 1) : 1);
  const cycleLength = weighted ? getRoundLength(service) : getSchedulableServers(service).length;
  return Math.min(
    ...limitedServers.map((r) => Math.ceil((r.limit.upper + EXTRA_CONNECTIONS) / getShare(r)) * cycleLength),
  );
}

/** Waits until a service's connection entries have expired. Closed connections count towards a limit until then. */
async function waitForConnectionExpiry(testbed: Testbed, service: Service): Promise<void> {
  const lingerMs = maxConnectionLingerMs(testbed.lab, service);
  const expiryDelayMs = Math.max(...getLabDrivers(testbed.lab).map((d) => d.maxExpiryDelayMs(lingerMs)));
  const poll = async () => {
    const tables = await Promise.all(
      testbed.getActiveDirectors(service).map((d) => testbed.getAdmin(d.name).readServers()),
    );
    const rows = tables.flatMap((table) => findTableEntry(table, service)?.entry.realServers ?? []);
    return rows.every((r) => r.activeConnections + r.inactiveConnections === 0) || undefined;
  };
  const pollOptions = {
    timeoutMs: lingerMs + expiryDelayMs + CLOSE_TIMEOUT_MS,
    intervalMs: 250,
    signal: testbed.signal,
  };
  if (!(await pollUntil(poll, pollOptions)))
    throw new ObservationError('closed connections did not expire on the directors');
}

/**
 * Checks that no real server exceeds its connection limit. Skipped if that needs too many connections, if closed
 * connections linger too long, or if several directors count independently.
 */
function buildLimitChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const limitedServers = getLimitedServers(service);
  const isPredictable =
    DISTRIBUTIONS[service.scheduler] !== undefined && !service.persistence && !findRoutingDomain(lab, service.name);
  if (limitedServers.length === 0 || !isPredictable || maxConnectionLingerMs(lab, service) > MAX_LINGER_MS) return [];
  const count = connectionsToExceedLimit(service);
  const unlimited = getSchedulableServers(service).filter((r) => r.limit === undefined);
  if (count > MAX_HELD_CONNECTIONS) return [];
  const rest =
    unlimited.length > 0
      ? `the rest go to ${unlimited.map(getRealServerName).join(' and ')}`
      : 'the rest get no response';
  return [
    {
      id: 'scheduler.limit',
      subject: service.name,
      expected: `of ${count} concurrent connections, ${limitedServers.map((r) => `${getRealServerName(r)} gets at most ${r.limit.upper}`).join(' and ')}; ${rest}`,
      timeoutMs: 0,
      intervalMs: 0,
      observe: async (testbed) => {
        await waitForConnectionExpiry(testbed, service);
        const responders = getRespondingServers(await holdConnections(testbed, service, { count }));
        await waitForConnectionExpiry(testbed, service);
        const countConnections = (r: RealServer) => responders.filter((name) => name === getRealServerName(r)).length;
        const allSucceeded = responders.length === count;
        return {
          ok:
            limitedServers.every((r) => countConnections(r) <= r.limit.upper) && allSucceeded === unlimited.length > 0,
          actual: `${formatTally(responders)}${allSucceeded ? '' : '; then no response'}`,
        };
      },
    },
  ];
}

/** Sends requests from many clients before and after draining the busiest real server. */
async function observeDrainFallback(testbed: Testbed, service: Service, clients: number): Promise<Observation> {
  const first = await sendFromClients(testbed, service, clients, 1);
  const before = groupServersBySource(first);
  const names = getRespondingServers(first);
  const countClients = (r: RealServer) => names.filter((name) => name === getRealServerName(r)).length;
  const busiest = [...getSchedulableServers(service)].sort((a, b) => countClients(b) - countClients(a)).slice(0, 1);
  const name = busiest.map(getRealServerName).join('');
  const after = groupServersBySource(
    await withServersExcluded(testbed, service, busiest, 'drained', () =>
      sendFromClients(testbed, service, clients, 1),
    ),
  );
  const affected = [...before].filter(([, [server]]) => server === name).map(([source]) => source);
  const lost = affected.filter((source) => after.get(source)?.length !== 1).length;
  const unmoved = [...before].filter(
    ([source, [server]]) => !affected.includes(source) && after.get(source)?.[0] === server,
  );
  const others = before.size - affected.length;
  return {
    ok: affected.length > 0 && lost === 0 && unmoved.length === others && ![...after.values()].flat().includes(name),
    actual: `${formatTally(names)}; with ${name} drained, ${affected.length - lost} of its ${affected.length} clients got a response, and ${unmoved.length} of ${others} other clients kept their server`,
  };
}

/**
 * Checks that sh moves the clients of a drained server to another one. mh always does, because its lookup table omits
 * servers with weight 0.
 */
function buildFallbackChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const { scheduler, fallsBack, hashesPort, persistence } = service;
  if (!fallsBack || hashesPort || persistence || scheduler !== 'sh' || getSchedulableServers(service).length < 2)
    return [];
  const clients = countAvailableClients(lab, service, hashSampleSize(service));
  return [
    {
      id: 'scheduler.fallback',
      subject: service.name,
      expected: `${describeEachClient(clients)} still gets a response when its real server is drained; clients of other servers do not move`,
      timeoutMs: 0,
      intervalMs: 0,
      observe: (testbed) => observeDrainFallback(testbed, service, clients),
    },
  ];
}

/** Builds the connection limit and scheduler fallback checks. */
export function buildOverloadChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  if (!getServiceApp(service).identifiesServer || service.protocol !== 'tcp') return [];
  return [...buildLimitChecks(lab, service), ...buildFallbackChecks(lab, service)];
}
