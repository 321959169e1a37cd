import { SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRealServerName, getRequestPorts } from '../../core/model/lookup.ts';
import { getRoundLength, getSchedulableServers } from '../../core/model/scheduling.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { findRealServerRow, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import type { CheckSpec } from './check.ts';
import { withExtraClientAddresses } from './client-addresses.ts';
import { findUnreachedServers, wasServerReached } from './connection-attribution.ts';
import { withServersExcluded } from './exclude-servers.ts';
import { formatTally } from './request-path.ts';
import type { Testbed } from './testbed.ts';
import { getRespondingServers, mergeTraffic, type RequestBatch, sendBatch, type Traffic } from './traffic.ts';

/** Number of connections to a real server that is alone in the table. */
const SOLE_SERVER_REQUESTS = 4;

/** Number of connections to each additional port of a wildcard-port service. */
const EXTRA_PORT_REQUESTS = 6;

function allSucceeded(traffic: Traffic): boolean {
  return traffic.requests.every((r) => r.status === 200);
}

/**
 * Returns whether the client's address decides where a connection goes, so that other clients may reach other servers.
 */
export function schedulesBySource(service: Service): boolean {
  return service.persistence !== undefined || (['sh', 'mh'].includes(service.scheduler) && !service.hashesPort);
}

/**
 * Returns how many clients are needed to reach every server. For round-robin schedulers this is a full cycle, which
 * leaves the scheduler's position unchanged.
 */
export function clientsToReachAllServers(service: Service): number {
  const cycleLengths = { rr: getSchedulableServers(service).length, wrr: getRoundLength(service) };
  return Math.min(
    SOURCE_ADDRESS_COUNT,
    cycleLengths[service.scheduler as keyof typeof cycleLengths] ?? SOURCE_ADDRESS_COUNT,
  );
}

/**
 * Sends traffic to every real server of a service. Hashing or persistence can pin a client to one server, so temporary
 * client addresses are added if any server was missed. A server that is still not reached is briefly made the only one
 * in the table.
 */
export async function sendToEveryServer(testbed: Testbed, service: Service, name: string): Promise<Traffic> {
  const first = await sendBatch(testbed, service, name);
  const extraBatches: Traffic[] = [];
  for (const to of getRequestPorts(service).filter((port) => port !== service.port))
    extraBatches.push(
      await sendBatch(
        testbed,
        service,
        `${name}-port-${to}`,
        { port: to, count: EXTRA_PORT_REQUESTS },
        `on port ${to}`,
      ),
    );
  const findMissing = () => {
    const all = mergeTraffic(first, extraBatches);
    return allSucceeded(all) ? findUnreachedServers(testbed.lab, service, all) : []; // otherwise there is already a failure to report
  };
  if (findMissing().length > 0 && schedulesBySource(service))
    await withExtraClientAddresses(testbed, service, clientsToReachAllServers(service), async (sources) => {
      const options = { sources, count: sources.length };
      const description = `from ${sources.length} extra client addresses`;
      if (sources.length > 0)
        extraBatches.push(await sendBatch(testbed, service, `${name}-clients`, options, description));
    });
  for (const realServer of findMissing()) {
    const batch = await sendToSoleServer(testbed, service, realServer, name);
    if (batch) extraBatches.push(batch);
  }
  return mergeTraffic(first, extraBatches);
}

/** Sends traffic while a real server is the only one in the tables; returns undefined if it is not in all of them. */
async function sendToSoleServer(
  testbed: Testbed,
  service: Service,
  realServer: RealServer,
  name: string,
): Promise<Traffic | undefined> {
  const names = testbed.getActiveDirectors(service).map((d) => d.name);
  const tables = await Promise.all(names.map((n) => testbed.getAdmin(n).readServers()));
  const isInAllTables = (r: RealServer) =>
    tables.every((t) => {
      const found = findTableEntry(t, service);
      return found !== undefined && findRealServerRow(found.entry, r) !== undefined;
    });
  if (!isInAllTables(realServer)) return undefined;
  const others = service.realServers.filter((r) => r !== realServer && r.weight > 0 && isInAllTables(r));
  const description = `with only ${getRealServerName(realServer)} in the table on ${names.join(' and ')}`;
  return withServersExcluded(testbed, service, others, 'removed', () =>
    sendBatch(
      testbed,
      service,
      `${name}-${getRealServerName(realServer).replace(':', '-')}`,
      { count: SOLE_SERVER_REQUESTS },
      description,
    ),
  );
}

/** Checks that every real server with a non-zero weight serves connections, and that those with weight 0 get none. */
export function buildReachabilityCheck(lab: Lab, service: Service, traffic: () => Promise<Traffic>): CheckSpec {
  const names = getSchedulableServers(service).map(getRealServerName);
  const idle = service.realServers.filter((r) => r.weight === 0);
  const sorry = service.realServers.some((r) => r.node === service.sorry?.node) ? undefined : service.sorry;
  return {
    id: 'service.servers',
    subject: service.name,
    expected: [
      `connections reach ${names.join(' and ') || 'no real server'}`,
      ...idle.map((r) => `${getRealServerName(r)} has weight 0 and gets none`),
      ...(sorry ? [`sorry server ${sorry.node} gets none while the service has quorum`] : []),
    ].join('; '),
    timeoutMs: 0,
    intervalMs: 0,
    observe: async () => {
      const result = await traffic();
      const missing = findUnreachedServers(lab, service, result);
      const wrong = idle.filter((r) => wasServerReached(lab, service, result, r));
      return {
        ok: missing.length === 0 && wrong.length === 0 && allSucceeded(result),
        actual: [
          ...result.batches.map((s) => `${s.description}: ${describeBatch(service, s)}`),
          ...missing.map((r) => `no request reached ${getRealServerName(r)}`),
          ...wrong.map((r) => `${getRealServerName(r)} received connections`),
        ].join('; '),
        evidence: result.evidence,
      };
    },
  };
}

/** Describes which servers responded. A server that only sends a banner does not identify itself. */
function describeBatch(service: Service, { requests }: RequestBatch): string {
  const responders = getRespondingServers(requests);
  return `${getServiceApp(service).identifiesServer ? formatTally(responders) : `${responders.length} succeeded`} out of ${requests.length}`;
}
