import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { CheckId } from '../../../core/model/checks.ts';
import type { Scheduler } from '../../../core/model/keywords.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { findRoutingDomain, getDirectors, getRealServerName } from '../../../core/model/lookup.ts';
import {
  getConnectionsPerRound,
  getEffectiveLimit,
  getRoundLength,
  getSchedulableServers,
  MAX_HELD_CONNECTIONS,
  minSourceHashShares,
  remapsOthersWhenDrained,
} from '../../../core/model/scheduling.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { getBinomialTail } from '../../../core/util/distributions.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { maxConnectionLingerMs } from '../../../programs/drivers/index.ts';
import { createSchedulerAction, type SchedulerLoad } from '../../actions/scheduling.ts';
import { countAvailableClients, describeEachClient, groupServersBySource } from '../../analysis/client-addresses.ts';
import {
  explainFailedRequests,
  formatTally,
  getRespondingServers,
  type RequestResult,
} from '../../analysis/requests.ts';
import { getRequestEndpoint, getSourceEndpoint, REQUESTS_PER_BATCH, type Traffic } from '../../analysis/traffic.ts';
import { type Check, defineTrafficCheck, type GetTraffic, passIf, planCheck, type Stage } from '../check.ts';
import { isStarvation } from './hash-tables.ts';
import { binomialUpperBound, FALSE_FAILURE_PROBABILITY, minSamplesToReachAll } from './probability.ts';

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
export function buildRoundRobinChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  const { identifiesServer, oneWay } = getServiceApp(service);
  if (service.scheduler !== 'rr' || service.persistence || !identifiesServer) return [];
  const names = getSchedulableNames(service);
  const tolerance = getTolerance(lab);
  // One-way datagrams can be reordered, and the capture does not show which worker handled a connection.
  const compareTotals = oneWay || tolerance > TOLERANCE;
  const measureDeviation = compareTotals ? measureImbalance : countRotationBreaks;
  const expected = compareTotals
    ? `${names.join(', ')} get equal shares, ±${tolerance} ${oneWay ? 'to allow for other clients' : 'because each worker schedules independently'}`
    : `${names.join(', ')} ${names.length === 1 ? 'gets every connection' : 'get connections in rotation'}, with at most ${TOLERANCE} out of order`;
  const check = defineTrafficCheck('scheduler.rr', service, expected, traffic, (batch) => {
    const order = getRespondingServers(batch.batches[0].requests);
    const rotations = groupServersByDirector(batch);
    if (order.length > 0 && rotations.flat().length === 0)
      throw new ObservationError('the capture does not show which director forwarded each connection');
    const worst = Math.max(...rotations.map((rotation) => measureDeviation(rotation, names.length)));
    const reachedAll = new Set(order).size >= Math.min(names.length, REQUESTS_PER_BATCH);
    const ok = reachedAll && order.every((name) => names.includes(name)) && worst <= tolerance;
    const value = formatTally(order, 'no responses');
    return {
      // With a single server, the scheduler has no choice to get wrong.
      verdict: ok && service.realServers.length === 1 ? 'measured' : passIf(ok),
      actual: `${value}, ${compareTotals ? `largest difference ${worst}` : `${worst} out of order`}`,
      value,
    };
  });
  return [check];
}

/** Groups the responding servers by the director that forwarded each connection. */
function groupServersByDirector(batch: Traffic): readonly (readonly string[])[] {
  const { requests } = batch.batches[0];
  if (batch.directors.length === 1) return [getRespondingServers(requests)];
  const sent = batch.hops.filter(({ from, isReply }) => !isReply && batch.directors.some(({ name }) => name === from));
  const directorByClient = new Map(sent.map(({ frame, from }) => [getSourceEndpoint(frame), from]));
  // A DNS server does not report the client's address.
  const getClientEndpoint = (r: RequestResult) => r.peerEndpoint || getRequestEndpoint(r);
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

/** The requests before and after the busiest server was excluded. */
interface ExclusionTraffic {
  readonly before: readonly RequestResult[];
  readonly excluded: string;
  readonly after: readonly RequestResult[];
}

/** Traffic to send, and the rule for where it must go. */
interface SchedulerTest extends SchedulerLoad {
  readonly expected: string;
  /** How many requests must get a response, if not all of them. */
  readonly responses?: number | undefined;
  /** `servers` handled the first batch, in order. `actual` defaults to their tally. */
  readonly evaluate: (servers: readonly string[], traffic: ExclusionTraffic) => { ok: boolean; actual?: string };
}

function countOccurrences(values: readonly string[], value: string): number {
  return values.filter((v) => v === value).length;
}

function getSchedulableNames(service: VirtualService): readonly string[] {
  return getSchedulableServers(service).map(getRealServerName);
}

/** Besides the test's own rule, requests must get responses, and only from servers with a weight above 0. */
function planSchedulerTest(id: CheckId, service: VirtualService, test: SchedulerTest): Stage {
  const action = createSchedulerAction(`test ${id}`, service, test);
  return planCheck(action, { id, subject: service.name, expected: test.expected }, (result, { lab }) => {
    const { batches, excluded = '' } = result.value;
    const [before = [], after = []] = batches.map((batch) => batch.requests);
    const servers = getRespondingServers(before);
    const value = formatTally(servers, 'no responses');
    const { ok, actual = value } =
      test.exclusion && !excluded ? { ok: false } : test.evaluate(servers, { before, excluded, after });
    const responders = getRespondingServers([...before, ...after]);
    const required = test.responses ?? batches.reduce((sum, batch) => sum + batch.count, 0);
    if (responders.length < required)
      return {
        verdict: 'failed',
        actual: `${actual}; only ${responders.length} of ${required} requests succeeded`,
        ...explainFailedRequests(lab, batches),
      };
    const names = getSchedulableNames(service);
    return { verdict: passIf(ok && responders.every((name) => names.includes(name))), actual, value };
  });
}

/** Returns undefined if the scheduler cannot be tested with this service. */
type TestFactory = (service: VirtualService, lab: Lab) => SchedulerTest | undefined;

const TEST_FACTORIES: Readonly<Record<string, TestFactory>> = {
  wrr: defineWeightedRoundRobinTest,
  lc: defineLeastCostTest('least connections', (active) => active),
  wlc: defineLeastCostTest('weighted least connections', (active, weight) => active / weight),
  sed: defineLeastCostTest('shortest expected delay', (active, weight) => (active + 1) / weight),
  nq: defineNeverQueueTest,
  lblc: defineLocalityTest,
  lblcr: defineReplicatedLocalityTest,
  dh: defineDestinationHashTest,
  sh: defineSourceHashTest,
  mh: defineMaglevTest,
  conhash: defineMaglevTest,
  fo: defineFailoverTest,
  ovf: defineOverflowTest,
  twos: defineTwoChoicesTest,
};

/** Plans the scheduler checks that need their own traffic. */
export function planSchedulerChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const { scheduler, protocol, persistence, hashesPort, realServers } = service;
  if (persistence || !getServiceApp(service).identifiesServer || getSchedulableServers(service).length === 0) return [];
  const defineTest = hashesPort ? definePortHashTest : TEST_FACTORIES[scheduler];
  // UDP has no open connections for a scheduler to count.
  const isTestable = protocol !== 'udp' || (scheduler === 'wrr' && !getServiceApp(service).oneWay);
  const plan = (id: CheckId, test: SchedulerTest | false | undefined) =>
    test ? [planSchedulerTest(id, service, test)] : [];
  return [
    ...plan(`scheduler.${scheduler}`, isTestable && realServers.length > 1 && defineTest?.(service, lab)),
    ...plan('scheduler.limit', protocol === 'tcp' && defineLimitTest(service, lab)),
    ...plan('scheduler.fallback', protocol === 'tcp' && defineFallbackTest(service, lab)),
    ...plan('scheduler.ops', service.ops && defineOnePacketTest(service)),
  ];
}

/** Expects each server to get a given number of connections. */
function defineSharesTest(lab: Lab, rule: string, shares: readonly { name: string; count: number }[]): SchedulerTest {
  const tolerance = getTolerance(lab);
  return {
    expected: `${rule}: ${shares.map(({ name, count }) => `${name} ${count}`).join(', ')}, each ±${tolerance}`,
    count: shares.reduce((sum, { count }) => sum + count, 0),
    evaluate: (servers) => ({
      ok: shares.every(({ name, count }) => Math.abs(countOccurrences(servers, name) - count) <= tolerance),
    }),
  };
}

function defineWeightedRoundRobinTest(service: VirtualService, lab: Lab): SchedulerTest | undefined {
  // With weights such as 10000 and 9999, a cycle would take too long.
  if (getRoundLength(service) > MAX_HELD_CONNECTIONS) return undefined;
  const shares = [...getConnectionsPerRound(service)].map(([name, n]) => ({ name, count: ROUNDS * n }));
  return defineSharesTest(lab, `connections are distributed by weight over ${ROUNDS} cycles`, shares);
}

/** Expects each connection to go to the server with the lowest cost. The tolerance allows for ties. */
function defineLeastCostTest(policy: string, cost: (active: number, weight: number) => number): TestFactory {
  return ({ realServers }, lab) => {
    const total = ROUNDS * realServers.reduce((sum, r) => sum + Math.max(1, Math.min(r.weight, 8)), 0);
    const shares = realServers.map((r) => ({ name: getRealServerName(r), weight: r.weight, count: 0 }));
    const candidates = shares.filter((s) => s.weight > 0);
    for (let i = 0; i < total; i++)
      candidates.reduce((best, s) => (cost(s.count, s.weight) < cost(best.count, best.weight) ? s : best)).count++;
    const rule = `${total} concurrent connections are distributed by ${policy}`;
    return { ...defineSharesTest(lab, rule, shares), hold: true };
  };
}

const TWO_CHOICES_CONNECTIONS = 200;

/**
 * ip_vs_twos.c draws two servers by weight and takes the less loaded, which follows the weights at least as closely as a
 * single draw. It draws from 0 to the total weight inclusive, so whichever server is listed first has one more chance.
 */
function defineTwoChoicesTest(service: VirtualService): SchedulerTest | undefined {
  const servers = getSchedulableServers(service);
  if (servers.length < 2) return undefined;
  const outcomes = servers.reduce((sum, r) => sum + r.weight, 1);
  const count = TWO_CHOICES_CONNECTIONS;
  const ranges = servers.map((server) => {
    const min = count - binomialUpperBound(count, 1 - server.weight / outcomes);
    return { name: getRealServerName(server), min, max: binomialUpperBound(count, (server.weight + 1) / outcomes) };
  });
  const isWithin = ({ min, max }: { min: number; max: number }, n: number) => min <= n && n <= max;
  return {
    expected: `of ${count} concurrent connections, ${ranges.map((r) => `${r.name} gets ${r.min} to ${r.max}`).join(', ')}`,
    count,
    hold: true,
    evaluate: (names) => ({ ok: ranges.every((range) => isWithin(range, countOccurrences(names, range.name))) }),
  };
}

function defineNeverQueueTest(service: VirtualService): SchedulerTest {
  const count = getSchedulableServers(service).length;
  return {
    expected: `idle servers are used first: ${count} concurrent connections go to ${count} different servers`,
    count,
    hold: true,
    evaluate: (servers) => ({ ok: new Set(servers).size === count }),
  };
}

function maxWeight(realServers: readonly RealServer[]): number {
  return Math.max(1, ...realServers.map((r) => r.weight));
}

/** Returns twice the capacity of the server with the highest weight. */
function connectionsToOverload({ realServers }: VirtualService): number {
  return 2 * (Math.min(maxWeight(realServers), MAX_HELD_CONNECTIONS) + 1);
}

function defineLocalityTest(service: VirtualService): SchedulerTest {
  const count = connectionsToOverload(service);
  return {
    expected: `connections to ${service.vip} go to one server until they exceed its weight, then spill over to another`,
    count,
    hold: true,
    evaluate: (servers) => {
      const first = service.realServers.find((r) => getRealServerName(r) === servers[0]);
      if (!first) return { ok: false };
      const firstSwitch = servers.findIndex((s) => s !== servers[0]);
      const initialCount = firstSwitch < 0 ? servers.length : firstSwitch;
      return {
        ok: initialCount === (getSchedulableServers(service).length > 1 ? Math.min(first.weight + 1, count) : count),
        actual: `${initialCount} to ${servers[0]} (weight ${first.weight}), then ${formatTally(servers.slice(initialCount))}`,
      };
    },
  };
}

/** The kernel may already have several servers for a destination, so only the overload rule of ip_vs_lblcr.c is tested. */
function defineReplicatedLocalityTest(service: VirtualService): SchedulerTest | undefined {
  const count = connectionsToOverload(service);
  const candidates = getSchedulableServers(service);
  if (candidates.every((r) => r.weight + 1 >= count)) return undefined;
  return {
    expected: `a server for ${service.vip} with more connections than its weight gets no new ones while another is idle`,
    count,
    hold: true,
    evaluate: (servers) => {
      const wrong = servers.filter((name, i) => {
        const countActive = (r: RealServer) => countOccurrences(servers.slice(0, i), getRealServerName(r));
        const isFull = candidates.some((r) => getRealServerName(r) === name && countActive(r) > r.weight);
        return isFull && candidates.some((r) => 2 * countActive(r) < r.weight);
      }).length;
      const actual = `${formatTally(servers)}; ${wrong} went to an overloaded server while another was idle`;
      return { ok: wrong === 0, actual };
    },
  };
}

/** Returns the candidates for the first and second choice by weight. Ties depend on when each server was added. */
function getPreferredServers({ realServers }: VirtualService): readonly [readonly string[], readonly string[]] {
  const findHeaviest = (servers: readonly RealServer[]) => servers.filter((r) => r.weight === maxWeight(servers));
  const first = findHeaviest(realServers);
  const second = first.length > 1 ? first : findHeaviest(realServers.filter((r) => !first.includes(r)));
  return [first.map(getRealServerName), second.map(getRealServerName)];
}

/** Returns whether one first choice served all of `initial`, and a different second choice all of `later`. */
function followsPreference(service: VirtualService, initial: readonly string[], later: readonly string[]): boolean {
  const [first, second] = getPreferredServers(service);
  return (
    initial.every((s) => s === initial[0] && first.includes(s)) &&
    later.every((s) => s === later[0] && s !== initial[0] && second.includes(s))
  );
}

function defineFailoverTest(service: VirtualService): SchedulerTest {
  const [first, second] = getPreferredServers(service).map((names) => names.join(' or '));
  return {
    expected: `all connections go to ${first} (highest weight), and to ${second || 'no server'} when it is drained`,
    count: REQUESTS_PER_BATCH,
    exclusion: 'drained',
    responses: second ? undefined : REQUESTS_PER_BATCH,
    evaluate: (servers, { excluded, after }) => ({
      ok: followsPreference(service, servers, getRespondingServers(after)),
      actual: `${formatTally(servers)}; without ${excluded}: ${formatTally(getRespondingServers(after))}`,
    }),
  };
}

function defineOverflowTest(service: VirtualService): SchedulerTest {
  const [first, second] = getPreferredServers(service).map((names) => names.join(' or '));
  const weight = maxWeight(service.realServers);
  const canOverflow = weight <= MAX_HELD_CONNECTIONS;
  const capacity = weight + 1;
  return {
    expected: canOverflow
      ? `concurrent connections go to ${first} until they exceed its weight (${weight}), then to ${second || 'no server'}`
      : `${MAX_HELD_CONNECTIONS} concurrent connections go to ${first}, which has the highest weight and spare capacity`,
    count: canOverflow ? capacity + 1 : MAX_HELD_CONNECTIONS,
    hold: true,
    responses: canOverflow && !second ? capacity : undefined,
    evaluate: (servers) => ({
      ok: followsPreference(service, servers.slice(0, capacity), servers.slice(capacity)),
      actual: `${formatTally(servers.slice(0, capacity))}, then ${formatTally(servers.slice(capacity))}`,
    }),
  };
}

/** Without one-packet scheduling, datagrams from one port go to one server. Only round-robin shows the difference. */
function defineOnePacketTest(service: VirtualService): SchedulerTest | undefined {
  const names = getSchedulableNames(service);
  if (names.length < 2 || !['rr', 'wrr'].includes(service.scheduler)) return undefined;
  const count = Math.max(REQUESTS_PER_BATCH, 2 * (service.scheduler === 'rr' ? names.length : getRoundLength(service)));
  return {
    expected: `${count} datagrams from one client port are scheduled individually and spread over ${names.join(', ')}`,
    count,
    onePort: true,
    evaluate: (servers) => ({ ok: names.every((name) => servers.includes(name)) }),
  };
}

/** How far to overshoot a server's limit. A scheduler tie can send a connection to another server. */
const EXTRA_CONNECTIONS = 4;
/**
 * Skip the limit check if closed connections count for longer than this, since later checks would have to wait for
 * them.
 */
const MAX_LINGER_MS = 10_000;

/** How the schedulers that ignore the client's address distribute connections. */
const DISTRIBUTIONS: Partial<Record<Scheduler, 'equally' | 'by weight'>> = {
  rr: 'equally',
  lc: 'equally',
  wrr: 'by weight',
  wlc: 'by weight',
  sed: 'by weight',
  nq: 'by weight',
};

/**
 * Tests that connection limits are reached but not exceeded. Not possible if that needs too many connections, if closed
 * connections linger too long, or if several directors count independently. Workers count independently too, so each must
 * get enough connections, and the surplus needs a server without a limit.
 */
function defineLimitTest(service: VirtualService, lab: Lab): SchedulerTest | undefined {
  const candidates = getSchedulableServers(service);
  const [workers = 1, otherWorkers] = new Set(getDirectors(lab).map((node) => node.workers ?? 1));
  const limits = candidates.flatMap((r) =>
    r.limit ? { name: getRealServerName(r), max: getEffectiveLimit(r.limit.upper, workers) ?? r.limit.upper } : [],
  );
  const unlimited = candidates.filter((r) => !r.limit).map(getRealServerName);
  const distribution = DISTRIBUTIONS[service.scheduler];
  if (limits.length === 0 || !distribution || findRoutingDomain(lab, service.name)) return undefined;
  if (otherWorkers || (workers > 1 && unlimited.length === 0)) return undefined;
  const capacity = unlimited.length > 0 ? undefined : limits.reduce((sum, { max }) => sum + max, 0);
  const shares = distribution === 'by weight' ? getConnectionsPerRound(service) : undefined;
  const rounds = Math.min(
    ...limits.map(({ name, max }) => (max / workers + EXTRA_CONNECTIONS) / (shares?.get(name) ?? 1)),
  );
  const roundLength = shares ? getRoundLength(service) : candidates.length;
  const perWorker = capacity ? capacity + EXTRA_CONNECTIONS : Math.ceil(rounds) * roundLength;
  const mayStarveWorker = (total: number) =>
    workers > 1 && workers * (1 - getBinomialTail(total, 1 / workers, perWorker - 1)) > FALSE_FAILURE_PROBABILITY;
  let count = perWorker * workers;
  while (count <= MAX_HELD_CONNECTIONS && mayStarveWorker(count)) count++;
  const rounding = workers > 1 ? `; each of ${workers} workers has an equal share of a limit, rounded down` : '';
  if (count > MAX_HELD_CONNECTIONS || maxConnectionLingerMs(lab, service) > MAX_LINGER_MS) return undefined;
  return {
    expected: `of ${count} concurrent connections, ${limits.map(({ name, max }) => `${name} gets at most ${max}`).join(', ')}; the rest ${capacity ? 'get no response' : `go to ${unlimited.join(', ')}`}${rounding}`,
    count,
    hold: true,
    needsIdleServers: true,
    responses: capacity,
    evaluate: (servers) => ({
      ok: Math.min(...limits.map(({ name, max }) => max - countOccurrences(servers, name))) === 0,
    }),
  };
}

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

function definePortHashTest(service: VirtualService): SchedulerTest | undefined {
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

function defineSourceHashTest(service: VirtualService, lab: Lab): SchedulerTest {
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
function defineDestinationHashTest(service: VirtualService, lab: Lab): SchedulerTest {
  const clients = countAvailableClients(lab, service, REQUESTS_PER_BATCH);
  return {
    expected: `the destination address selects the server: connections from ${describeEachClient(clients)} to ${formatEndpoint(service.vip, service.port)} all go to the same one`,
    clients,
    count: Math.ceil(REQUESTS_PER_BATCH / clients),
    evaluate: (servers) => ({ ok: new Set(servers).size === 1 }),
  };
}

/** Consistent hashing: a client keeps its server even when another server is removed. */
function defineMaglevTest(service: VirtualService, lab: Lab): SchedulerTest {
  if (getSchedulableServers(service).length < 2) return defineSourceHashTest(service, lab);
  const clients = countAvailableClients(lab, service, MH_CLIENTS);
  const mustSpread = Math.max(...getShares(service)) ** (clients - 1) <= FALSE_FAILURE_PROBABILITY;
  return {
    expected: `${describeEachClient(clients)} keeps its server; removing the busiest server moves its clients and at most ${Math.round(MH_REMAP_PROBABILITY * 100)}% of the others (plus a statistical margin)`,
    clients,
    count: 2,
    exclusion: 'removed',
    evaluate: (servers, traffic) => {
      const clientCount = groupServersBySource(traffic.before).size;
      const unused = getSchedulableServers(service).filter((server) => !servers.includes(getRealServerName(server)));
      if (isStarvation(service, unused, clientCount))
        return {
          ok: false,
          actual: `${formatTally(servers)}; no client went to ${unused.map(getRealServerName).join(', ')}`,
        };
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
function defineFallbackTest(service: VirtualService, lab: Lab): SchedulerTest | undefined {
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
