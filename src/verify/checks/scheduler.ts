import type { Lab } from '../../core/model/lab.ts';
import { getRealServerName } from '../../core/model/lookup.ts';
import { getConnectionsPerRound, getRoundLength, getSchedulableServers } from '../../core/model/scheduling.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import { withServersExcluded } from './exclude-servers.ts';
import { destinationHashCheck, maglevHashCheck, portHashCheck, sourceHashCheck } from './hashing.ts';
import { holdConnections, MAX_HELD_CONNECTIONS } from './hold-connections.ts';
import type { IsolatedCheck } from './isolated-check.ts';
import { defineTrafficCheck, formatTally } from './request-path.ts';
import type { RequestResult } from './requests.ts';
import type { Testbed } from './testbed.ts';
import { findServerArrivals, getRespondingServers, REQUESTS_PER_BATCH, sendRequests, type Traffic } from './traffic.ts';

/** Number of connections allowed out of order, since another client's connection can advance the scheduler. */
const TOLERANCE = 1;

/**
 * Returns how far a server's connection count may deviate from its share. Each worker of a director schedules
 * independently and may be mid-cycle.
 */
function getTolerance(lab: Lab): number {
  const workers = Math.max(1, ...lab.nodes.map((n) => n.workers ?? 1));
  return workers > 1 ? workers + TOLERANCE : TOLERANCE;
}

/** Number of weighted scheduling cycles to observe. */
const ROUNDS = 4;

/** Checks the rr scheduler (ipvsadm(8), -s) against the shared traffic batch. */
export function buildRoundRobinChecks(
  lab: Lab,
  service: Service,
  traffic: () => Promise<Traffic>,
): readonly CheckSpec[] {
  const { identifiesServer, oneWay } = getServiceApp(service);
  if (service.scheduler !== 'rr' || service.persistence || !identifiesServer) return [];
  const names = getSchedulableServers(service).map(getRealServerName).join(', ');
  const tolerance = getTolerance(lab);
  // The capture does not show which worker handled a connection.
  const compareTotals = oneWay || tolerance > TOLERANCE;
  return [
    defineTrafficCheck(
      'scheduler.rr',
      service,
      compareTotals
        ? `${names} get equal shares, ±${tolerance} ${oneWay ? 'to allow for other clients' : 'because each worker schedules independently'}`
        : `${names} ${getSchedulableServers(service).length === 1 ? 'gets every connection' : 'get connections in rotation'}, with at most ${TOLERANCE} out of order`,
      traffic,
      (testbed, batch) => {
        const order = getRespondingServers(batch.batches[0].requests);
        const reachedAll = getSchedulableServers(service).every((r) => order.includes(getRealServerName(r)));
        // One-way datagrams are sent back to back and can be reordered before they reach the director.
        const measureDeviation = compareTotals ? measureImbalance : countRotationBreaks;
        // Each director has its own rotation.
        const worst = Math.max(
          ...groupServersByDirector(testbed, service, batch).map((sequence) =>
            measureDeviation(sequence, getSchedulableServers(service).length),
          ),
        );
        return {
          ok: reachedAll && worst <= tolerance,
          actual: `${formatTally(order)}, ${compareTotals ? `largest difference ${worst}` : `${worst} out of order`}`,
          evidence: batch.evidence,
        };
      },
    ),
  ];
}

/** Groups the responding servers by the director that forwarded each connection. */
function groupServersByDirector(testbed: Testbed, service: Service, batch: Traffic): readonly (readonly string[])[] {
  const { requests } = batch.batches[0];
  if (batch.directors.length === 1) return [getRespondingServers(requests)];
  const directorByClient = new Map(
    findServerArrivals(testbed.lab, service, batch.packets).map((p) => [
      formatEndpoint(p.src, p.srcPort),
      testbed.describeMac(p.srcMac),
    ]),
  );
  // A DNS server does not report the client's address.
  const getClientEndpoint = (r: RequestResult) => r.peerEndpoint || formatEndpoint(r.source, r.port);
  return batch.directors.map((d) =>
    getRespondingServers(requests.filter((r) => directorByClient.get(getClientEndpoint(r)) === d.name)),
  );
}

/** Returns the difference in connections between the most and least used of `n` servers. */
function measureImbalance(order: readonly string[], n: number): number {
  const totals = [...new Set(order)].map((server) => countOccurrences(order, server));
  return Math.max(0, ...totals) - (totals.length < n ? 0 : Math.min(...totals));
}

/**
 * Counts how often a server repeats within `n` consecutive connections. One foreign connection shifts the rotation and
 * causes n − 1 repeats, which count as a single break.
 */
export function countRotationBreaks(order: readonly string[], n: number): number {
  let breaks = 0;
  for (let i = 0; i < order.length; i++) {
    if (!order.slice(Math.max(0, i - n + 1), i).includes(order[i] ?? '')) continue;
    breaks++;
    i += n - 2;
  }
  return breaks;
}

/**
 * Builds the scheduler checks that need their own traffic. For schedulers that count connections, they are opened one
 * by one and held, so that each choice is predictable.
 */
export function buildIsolatedSchedulerChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const check = service.hashesPort ? portHashCheck : SCHEDULER_CHECKS[service.scheduler];
  if (
    !check ||
    service.persistence ||
    !getServiceApp(service).identifiesServer ||
    service.protocol === 'udp' ||
    service.realServers.length < 2
  )
    return [];
  // With weights such as 10000 and 9999, a cycle would take too long.
  if (check === weightedRoundRobinCheck && getRoundLength(service) > MAX_HELD_CONNECTIONS) return [];
  // The check is meaningless unless a server can be overloaded.
  if (
    check === replicatedLocalityCheck &&
    getSchedulableServers(service).every((r) => r.weight + 1 >= connectionsToOverload(service))
  )
    return [];
  return [
    {
      id: `scheduler.${service.scheduler}`,
      subject: service.name,
      expected: check.describeExpected(service, lab),
      timeoutMs: 0,
      intervalMs: 0,
      observe: (testbed) => check.observe(testbed, service),
    },
  ];
}

function countOccurrences(values: readonly string[], value: string): number {
  return values.filter((v) => v === value).length;
}

/** Opens and holds connections one after the other, and returns the server of each. */
async function holdAndListServers(testbed: Testbed, service: Service, n: number): Promise<string[]> {
  const requests = await holdConnections(testbed, service, { count: n });
  if (requests.length < n) throw new ObservationError(`only ${requests.length} of ${n} connections were opened`);
  return getRespondingServers(requests);
}

/**
 * Predicts the distribution of `n` connections if each goes to the lowest-cost server, with ties going to the first.
 */
function predictDistribution(
  service: Service,
  n: number,
  cost: (active: number, weight: number) => number,
): Map<string, number> {
  const active = new Map(service.realServers.map((r) => [getRealServerName(r), 0]));
  for (let i = 0; i < n; i++) {
    let best: { node: string; cost: number } | undefined;
    for (const r of service.realServers) {
      const serverCost =
        r.weight === 0 ? Number.POSITIVE_INFINITY : cost(active.get(getRealServerName(r)) ?? 0, r.weight);
      if (!best || serverCost < best.cost) best = { node: getRealServerName(r), cost: serverCost };
    }
    if (best) active.set(best.node, (active.get(best.node) ?? 0) + 1);
  }
  return active;
}

/** Checks that open connections are distributed as a cost function predicts, allowing for ties. */
function defineLeastCostCheck(policy: string, cost: (active: number, weight: number) => number): IsolatedCheck {
  const getConnectionCount = (service: Service) =>
    ROUNDS * service.realServers.reduce((sum, r) => sum + Math.max(1, Math.min(r.weight, 8)), 0);
  return {
    describeExpected: (s, lab) =>
      `${getConnectionCount(s)} concurrent connections are distributed by ${policy}: ${[...predictDistribution(s, getConnectionCount(s), cost)].map(([node, n]) => `${node} ${n}`).join(', ')}, each ±${getTolerance(lab)}`,
    observe: async (testbed, service) => {
      const n = getConnectionCount(service);
      const responders = await holdAndListServers(testbed, service, n);
      const predicted = predictDistribution(service, n, cost);
      return {
        ok:
          responders.length === n &&
          [...predicted].every(
            ([node, w]) => Math.abs(countOccurrences(responders, node) - w) <= getTolerance(testbed.lab),
          ),
        actual: formatTally(responders),
      };
    },
  };
}

/** Returns twice the capacity of the server with the highest weight. */
function connectionsToOverload(service: Service): number {
  return 2 * (Math.min(maxWeight(service), MAX_HELD_CONNECTIONS) + 1);
}

/**
 * Counts connections sent to a server that was over its weight while another was under half of its own (is_overloaded
 * in the kernel's ip_vs_lblc.c).
 */
function countOverloadedChoices({ realServers }: Service, responders: readonly string[]): number {
  const active = (index: number, realServer: RealServer) =>
    countOccurrences(responders.slice(0, index), getRealServerName(realServer));
  return responders.filter((name, i) => {
    const isFull = realServers.some((r) => getRealServerName(r) === name && active(i, r) > r.weight);
    return isFull && realServers.some((r) => 2 * active(i, r) < r.weight);
  }).length;
}

/** Locality: one destination stays with one server until that server has more connections than its weight. */
const localityCheck: IsolatedCheck = {
  describeExpected: (s) =>
    `connections to ${s.vip} go to one server until they exceed its weight, then spill over to another`,
  observe: async (testbed, service) => {
    const responders = await holdAndListServers(testbed, service, connectionsToOverload(service));
    const [first = ''] = responders;
    const firstSwitch = responders.findIndex((s) => s !== first);
    const initialCount = firstSwitch < 0 ? responders.length : firstSwitch;
    const { weight = 0 } = service.realServers.find((r) => getRealServerName(r) === first) ?? {};
    return {
      ok:
        initialCount ===
        (getSchedulableServers(service).length > 1 ? Math.min(weight + 1, responders.length) : responders.length),
      actual: `${initialCount} to ${first} (weight ${weight}), then ${formatTally(responders.slice(initialCount))}`,
    };
  },
};

/**
 * Locality with replication: the kernel may already have several servers for a destination, and caches them for a day.
 */
const replicatedLocalityCheck: IsolatedCheck = {
  describeExpected: (s) =>
    `a server for ${s.vip} with more connections than its weight gets no new ones while another is idle`,
  observe: async (testbed, service) => {
    const responders = await holdAndListServers(testbed, service, connectionsToOverload(service));
    const wrong = countOverloadedChoices(service, responders);
    return {
      ok: wrong === 0,
      actual: `${formatTally(responders)}; ${wrong} went to an overloaded server while another was idle`,
    };
  },
};

/**
 * Returns the real servers with the highest non-zero weight. The kernel breaks ties by table order, which depends on
 * when each was added.
 */
function findHighestWeighted(realServers: readonly RealServer[]): readonly string[] {
  const highestWeight = Math.max(1, ...realServers.map((r) => r.weight));
  return realServers.filter((r) => r.weight === highestWeight).map(getRealServerName);
}

/** Returns the candidates for the scheduler's first and second choice. */
function getPreferredServers({ realServers }: Service): readonly [readonly string[], readonly string[]] {
  const first = findHighestWeighted(realServers);
  return [
    first,
    first.length > 1 ? first : findHighestWeighted(realServers.filter((r) => !first.includes(getRealServerName(r)))),
  ];
}

const failoverCheck: IsolatedCheck = {
  describeExpected: (s) => {
    const [first, second] = getPreferredServers(s).map((names) => names.join(' or ') || 'no server');
    return `all connections go to ${first} (highest weight), and to ${second} when it is drained`;
  },
  observe: async (testbed, service) => {
    const [first, second] = getPreferredServers(service);
    const before = getRespondingServers(await sendRequests(testbed, service, {}));
    const [chosen = ''] = before;
    const after = await withServersExcluded(
      testbed,
      service,
      service.realServers.filter((r) => getRealServerName(r) === chosen),
      'drained',
      async () => getRespondingServers(await sendRequests(testbed, service, {})),
    );
    const allWentToOneOf = (responders: readonly string[], names: readonly string[]) =>
      responders.length === (names.length > 0 ? REQUESTS_PER_BATCH : 0) &&
      responders.every((s) => s === responders[0] && names.includes(s));
    return {
      ok: allWentToOneOf(before, first) && allWentToOneOf(after, second) && !after.includes(chosen),
      actual: `${formatTally(before)}; without ${chosen || 'it'}: ${formatTally(after)}`,
    };
  },
};

const overflowCheck: IsolatedCheck = {
  describeExpected: (s) => {
    const [first, second] = getPreferredServers(s).map((names) => names.join(' or ') || 'no server');
    return maxWeight(s) > MAX_HELD_CONNECTIONS
      ? `${MAX_HELD_CONNECTIONS} concurrent connections go to ${first}, which has the highest weight and spare capacity`
      : `concurrent connections go to ${first} until they exceed its weight (${maxWeight(s)}), then to ${second}`;
  },
  observe: async (testbed, service) => {
    const [first, second] = getPreferredServers(service);
    const canOverflow = maxWeight(service) <= MAX_HELD_CONNECTIONS;
    const responders = await holdAndListServers(
      testbed,
      service,
      canOverflow ? maxWeight(service) + 2 : MAX_HELD_CONNECTIONS,
    );
    const full = responders.slice(0, maxWeight(service) + 1);
    const next = responders.slice(maxWeight(service) + 1);
    const [chosen = ''] = full;
    return {
      ok:
        first.includes(chosen) &&
        full.every((s) => s === chosen) &&
        next.length === (canOverflow ? Math.min(1, second.length) : 0) &&
        next.every((s) => s !== chosen && second.includes(s)),
      actual: `${formatTally(full)}, then ${formatTally(next)}`,
    };
  },
};

function maxWeight({ realServers }: Service): number {
  return Math.max(...realServers.map((r) => r.weight));
}

const weightedRoundRobinCheck: IsolatedCheck = {
  describeExpected: (s, lab) =>
    `connections are distributed by weight over ${ROUNDS} cycles: ${[...getConnectionsPerRound(s)].map(([node, n]) => `${node} ${ROUNDS * n}`).join(', ')}, each ±${getTolerance(lab)}`,
  observe: async (testbed, service) => {
    const shares = getConnectionsPerRound(service);
    const n = ROUNDS * getRoundLength(service);
    const responders = getRespondingServers(await sendRequests(testbed, service, { count: n }));
    return {
      ok:
        responders.length === n &&
        [...shares].every(
          ([node, share]) => Math.abs(countOccurrences(responders, node) - ROUNDS * share) <= getTolerance(testbed.lab),
        ),
      actual: formatTally(responders),
    };
  },
};

const neverQueueCheck: IsolatedCheck = {
  describeExpected: (s) =>
    `idle servers are used first: ${getSchedulableServers(s).length} concurrent connections go to ${getSchedulableServers(s).length} different servers`,
  observe: async (testbed, service) => {
    const responders = await holdAndListServers(testbed, service, getSchedulableServers(service).length);
    return { ok: new Set(responders).size === getSchedulableServers(service).length, actual: responders.join(', ') };
  },
};

const SCHEDULER_CHECKS: Readonly<Record<string, IsolatedCheck>> = {
  wrr: weightedRoundRobinCheck,
  lc: defineLeastCostCheck('least connections', (active) => active),
  wlc: defineLeastCostCheck('weighted least connections', (active, weight) => active / weight),
  sed: defineLeastCostCheck('shortest expected delay', (active, weight) => (active + 1) / weight),
  nq: neverQueueCheck,
  lblc: localityCheck,
  lblcr: replicatedLocalityCheck,
  dh: destinationHashCheck,
  sh: sourceHashCheck,
  mh: maglevHashCheck,
  conhash: maglevHashCheck,
  fo: failoverCheck,
  ovf: overflowCheck,
};
