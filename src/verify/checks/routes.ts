import * as z from 'zod';
import { isBgp, type RoutingDomain } from '../../core/model/bgp.ts';
import type { Budget } from '../../core/model/check-summary.ts';
import { isUnmodifiedNode } from '../../core/model/customization.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getAddressFamily, getNode, getService } from '../../core/model/lookup.ts';
import type { Bfd } from '../../core/model/ospf.ts';
import { formatMs } from '../../core/net/duration.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { BGP_CONNECT_RETRY_SECONDS } from '../../nodes/frr/bgp-conf.ts';
import { getDomainVips, ospfRetransmitIntervalMs } from '../../nodes/frr/domain.ts';
import { SCHEDULING_MARGIN_MS } from './adverts.ts';
import type { CheckSpec } from './check.ts';
import { findLocalConnections } from './connection-attribution.ts';
import { minSamplesToReachAll } from './probability.ts';
import { formatTally } from './request-path.ts';
import type { Testbed } from './testbed.ts';
import { findServerArrivals, type Traffic } from './traffic.ts';

const GATEWAY = { gateway: z.string().optional() };
const ROUTES = z.array(z.object({ ...GATEWAY, nexthops: z.array(z.object(GATEWAY)).optional() }));
const BFD_PEERS = z.array(
  z.object({
    peer: z.string(),
    status: z.string(),
    'receive-interval': z.number(),
    'remote-transmit-interval': z.number(),
    'remote-detect-multiplier': z.number(),
  }),
);

/**
 * Parses a JSON list printed by a router.
 * @throws ObservationError if it does not match the schema.
 */
function parseRouterList<T>(schema: z.ZodType<T[]>, router: string, text: string): T[] {
  const list = text.trim() === '' ? [] : parseJsonWithSchema(schema, text);
  if (!list) throw new ObservationError(`could not parse the routes of ${router}`);
  return list;
}

/** Returns the directors that are next hops for a VIP in a router's kernel routing table (ip-route(8)). */
async function readNextHops(testbed: Testbed, router: string, vip: string): Promise<readonly string[]> {
  const routes = parseRouterList(
    ROUTES,
    router,
    await testbed.run(router, ['ip', `-${getAddressFamily(vip)}`, '-json', 'route', 'show', vip]),
  );
  const gateways = routes.flatMap((r) => r.nexthops?.map((h) => h.gateway) ?? [r.gateway]);
  return gateways.map((g) => findNodeByAddress(testbed.lab, g ?? '')?.name ?? `${g}`).sort();
}

/** Returns the BFD sessions of a router with directors of a domain, according to FRR's bfdd. */
async function readBfdSessions(
  testbed: Testbed,
  router: string,
  { family }: RoutingDomain,
): Promise<z.infer<typeof BFD_PEERS>> {
  const peers = parseRouterList(BFD_PEERS, router, await testbed.run(router, ['vtysh', '-c', 'show bfd peers json']));
  return peers.filter(({ peer }) => getAddressFamily(peer) === family);
}

/** Returns the interval at which a router expects BFD packets from a director (RFC 5880 §6.8.4). */
function negotiatedIntervalMs(session: z.infer<typeof BFD_PEERS>[number]): number {
  return Math.max(session['receive-interval'], session['remote-transmit-interval']);
}

/**
 * Returns the directors whose BFD session with a router is up, with an interval of at most `maxIntervalMs`. A session
 * starts at 1 s and applies its timers shortly afterwards (RFC 5880 §6.8.3); until then, detection takes 3 s. Sessions
 * in the other address family are ignored.
 */
async function readUpBfdPeers(
  testbed: Testbed,
  router: string,
  domain: RoutingDomain,
  maxIntervalMs = Number.POSITIVE_INFINITY,
): Promise<readonly string[]> {
  const up = (await readBfdSessions(testbed, router, domain)).filter(
    (p) => p.status === 'up' && negotiatedIntervalMs(p) <= maxIntervalMs,
  );
  return up.flatMap(({ peer }) => findNodeByAddress(testbed.lab, peer)?.name ?? []);
}

/** Milliseconds until BGP tries to connect for the first time (FRR's bgpd, BGP_INIT_START_TIMER). */
const BGP_START_MS = 1000;

/**
 * Returns how long two connected neighbours can take to exchange routes.
 * OSPF: two hellos and two retransmissions (RFC 2328 §10, RxmtInterval), plus the dead interval on a shared segment for
 * the designated router election (§9.1, WaitTimer).
 * BGP: two start and connect attempts, because bgpd closes both connections after a collision (RFC 4271 §6.8).
 */
export function getAdjacencyBudget(domain: RoutingDomain): Budget {
  if (isBgp(domain)) {
    const connectMs = BGP_CONNECT_RETRY_SECONDS * 1000;
    return {
      ms: 2 * (BGP_START_MS + connectMs),
      description: `2 × (BGP start ${formatMs(BGP_START_MS)} + connect ${formatMs(connectMs)})`,
    };
  }
  const helloMs = domain.helloIntervalMs;
  const retransmitMs = ospfRetransmitIntervalMs(domain);
  const electsDesignatedRouter = domain.multiAccessSegments.length > 0;
  return {
    ms: 2 * helloMs + 2 * retransmitMs + (electsDesignatedRouter ? domain.deadIntervalMs : 0),
    description: `2 × hello ${formatMs(helloMs)} + 2 × retransmission ${formatMs(retransmitMs)}${electsDesignatedRouter ? ` + dead interval ${formatMs(domain.deadIntervalMs)} for the designated router election` : ''}`,
  };
}

/**
 * Returns how long a change can take to reach a neighbour's routing table. OSPF throttles both LSAs and SPF runs (5 s
 * each by default in FRR). BGP runs with `advertisement-interval 0`.
 */
export function getPropagationBudget(domain: RoutingDomain): Budget {
  return isBgp(domain)
    ? { ms: 0, description: 'immediate BGP update' }
    : { ms: 2 * domain.throttleMs, description: `LSA and SPF throttle 2 × ${formatMs(domain.throttleMs)}` };
}

/** Returns the protocol name that prefixes check IDs. */
export function getRoutingProtocol(domain: RoutingDomain): 'ospf' | 'bgp' {
  return isBgp(domain) ? 'bgp' : 'ospf';
}

/** Returns how long a neighbour that falls silent counts as alive. */
export function getNeighbourTimeoutBudget(domain: RoutingDomain): Budget {
  return isBgp(domain)
    ? { ms: domain.holdTimeMs, description: `hold time ${formatMs(domain.holdTimeMs)}` }
    : { ms: domain.deadIntervalMs, description: `dead interval ${formatMs(domain.deadIntervalMs)}` };
}

/**
 * Returns how long BFD can take to recover after routes are restored. A new session sends once a second until timers
 * are negotiated (RFC 5880 §6.8.3), and a peer that responded to the old session first waits for it to time out.
 */
function bfdRecoveryMs({ multiplier }: Bfd): number {
  return (multiplier + 3) * 1000;
}

/** Checks that every router has exactly these directors as next hops for each VIP, with BFD up if configured. */
export function buildNextHopsCheck(
  id: string,
  lab: Lab,
  domain: RoutingDomain,
  members: readonly string[],
  budget: Budget,
): CheckSpec {
  const vips = getDomainVips(lab, domain);
  const expectedHops = [...members].sort().join(', ');
  const startMs = performance.now();
  const timeoutMs = budget.ms + SCHEDULING_MARGIN_MS;
  return {
    id,
    subject: domain.name,
    expected: `${domain.routers.join(' and ')} ${domain.routers.length > 1 ? 'route' : 'routes'} ${vips.join(' and ')} to ${members.join(' and ') || 'no director'} within ${formatMs(budget.ms)} (${budget.description}), margin ${formatMs(SCHEDULING_MARGIN_MS)}`,
    timeoutMs: timeoutMs + (domain.bfd ? bfdRecoveryMs(domain.bfd) : 0),
    intervalMs: 50,
    observe: async (testbed) => {
      const timedOut = performance.now() - startMs >= timeoutMs;
      const routes = await Promise.all(
        domain.routers.flatMap((router) =>
          vips.map(async (vip) => ({ router, vip, to: (await readNextHops(testbed, router, vip)).join(', ') })),
        ),
      );
      const up = domain.bfd
        ? await Promise.all(domain.routers.map((router) => readUpBfdPeers(testbed, router, domain)))
        : [];
      const elapsedMs = performance.now() - startMs;
      const routesMatch = routes.every((s) => s.to === expectedHops);
      return {
        ok: routesMatch && up.every((u) => members.every((m) => u.includes(m))),
        final: timedOut && !routesMatch,
        actual: `${routes.map((s) => `${s.router}: ${s.vip} to ${s.to || 'none'}`).join('; ')}${up.map((u) => `, BFD with ${[...u].sort().join(', ') || 'none'}`).join('')}, after ${formatMs(elapsedMs)}`,
        metrics: { convergenceMs: elapsedMs },
      };
    },
  };
}

/** Returns the nodes whose FRR timers cannot have been changed by custom files or scripts. */
function filterNodesWithLabTimers(lab: Lab, names: readonly string[]): readonly string[] {
  return names.filter((name) => {
    const node = getNode(lab, name);
    return (
      isUnmodifiedNode(node, lab.scenario) && !Object.keys(node.files).some((path) => path.startsWith('/etc/frr/'))
    );
  });
}

const BGP_NEIGHBOURS = z.record(z.string(), z.object({ minBtwnAdvertisementRunsTimerMsecs: z.number() }));

/**
 * Reads how long a node's routing daemon may delay a change: the BGP advertisement interval, or the OSPF LSA and SPF
 * throttles.
 */
async function readUpdateDelayMs(testbed: Testbed, node: string, domain: RoutingDomain): Promise<number> {
  const show = async (topic: string) => await testbed.run(node, ['vtysh', '-c', `show ${topic}`]);
  if (isBgp(domain)) {
    const neighbours = parseJsonWithSchema(BGP_NEIGHBOURS, await show('bgp neighbors json'));
    if (!neighbours) throw new ObservationError(`could not parse the BGP neighbours of ${node}`);
    const sessions = Object.entries(neighbours).filter(([address]) => getAddressFamily(address) === domain.family);
    return Math.max(0, ...sessions.map(([, n]) => n.minBtwnAdvertisementRunsTimerMsecs));
  }
  const text = await show(domain.family === 4 ? 'ip ospf' : 'ipv6 ospf6');
  const timerPattern =
    /(?:Initial SPF scheduling delay|Maximum hold time between consecutive SPFs|LSA minimum interval) (\d+)/g;
  const timersMs = [...text.matchAll(timerPattern)].map(([, ms]) => Number(ms));
  if (timersMs.length < 2) throw new ObservationError(`could not parse the OSPF timers of ${node}`);
  return Math.max(...timersMs);
}

/**
 * Checks that route update timers match the lab file, since failover budgets depend on them. Skips customized nodes.
 */
export function buildRoutingTimerChecks(lab: Lab, domain: RoutingDomain): readonly CheckSpec[] {
  const nodes = filterNodesWithLabTimers(lab, [...domain.members, ...domain.routers]);
  const maxDelayMs = isBgp(domain) ? 0 : domain.throttleMs;
  if (nodes.length === 0) return [];
  return [
    {
      id: `${getRoutingProtocol(domain)}.pace`,
      subject: domain.name,
      expected: `${nodes.join(' and ')} ${isBgp(domain) ? 'send BGP updates immediately' : `announce changes and recalculate routes within ${formatMs(maxDelayMs)}`}`,
      timeoutMs: 0,
      intervalMs: 0,
      observe: async (testbed) => {
        const results = await Promise.all(
          nodes.map(async (node) => ({ node, ms: await readUpdateDelayMs(testbed, node, domain) })),
        );
        return {
          ok: results.every(({ ms }) => ms <= maxDelayMs),
          actual: results.map((e) => `${e.node}: ${formatMs(e.ms)}`).join('; '),
        };
      },
    },
  ];
}

/** Checks that BFD timers match the lab file, since slower ones lengthen an outage. Skips customized directors. */
export function buildBfdChecks(lab: Lab, domain: RoutingDomain): readonly CheckSpec[] {
  const { bfd, routers } = domain;
  const members = filterNodesWithLabTimers(lab, domain.members);
  if (!bfd || members.length === 0) return [];
  const expectedTimers = `interval ${formatMs(bfd.intervalMs)}, multiplier ${bfd.multiplier}`;
  return [
    {
      id: `${getRoutingProtocol(domain)}.bfd`,
      subject: domain.name,
      expected: `BFD on ${routers.join(' and ')} monitors ${members.join(' and ')} with the configured timers: ${expectedTimers}`,
      timeoutMs: getAdjacencyBudget(domain).ms + bfdRecoveryMs(bfd) + SCHEDULING_MARGIN_MS,
      intervalMs: 100,
      observe: async (testbed) => {
        const results = await Promise.all(
          routers.map(async (router) =>
            (await readBfdSessions(testbed, router, domain)).map((session) => ({
              member: findNodeByAddress(testbed.lab, session.peer)?.name ?? session.peer,
              timers: `interval ${formatMs(negotiatedIntervalMs(session))}, multiplier ${session['remote-detect-multiplier']}`,
            })),
          ),
        );
        const ok = results.every((sessions) =>
          members.every((m) => sessions.some((s) => s.member === m && s.timers === expectedTimers)),
        );
        return {
          ok,
          actual:
            results.flatMap((sessions) => sessions.map((s) => `${s.member}: ${s.timers}`)).join('; ') || 'no session',
        };
      },
    },
  ];
}

/**
 * Waits until every router has routes to all directors, with BFD up if configured. Returns silently on timeout; the
 * next hops check reports the problem.
 */
export async function waitForRoutes(testbed: Testbed, domain: RoutingDomain): Promise<void> {
  const timeoutMs = 2 * (getAdjacencyBudget(domain).ms + getPropagationBudget(domain).ms) + SCHEDULING_MARGIN_MS;
  const { observe } = buildNextHopsCheck('', testbed.lab, domain, domain.members, { ms: timeoutMs, description: '' });
  const { bfd, members, routers } = domain;
  const isBfdReady = async () =>
    !bfd ||
    (await Promise.all(routers.map((router) => readUpBfdPeers(testbed, router, domain, bfd.intervalMs)))).every((up) =>
      members.every((m) => up.includes(m)),
    );
  const poll = async () => {
    try {
      return (await observe(testbed)).ok && (await isBfdReady()) ? true : undefined;
    } catch (error) {
      if (error instanceof ObservationError) return undefined;
      throw error;
    }
  };
  await pollUntil(poll, { timeoutMs, intervalMs: 50, signal: testbed.signal });
}

/**
 * Checks that every director announcing a VIP gets connections. ECMP picks a path by hash, so if the first batch misses
 * a director, enough extra connections are opened to rule out chance.
 */
export function buildEcmpCheck(
  lab: Lab,
  domain: RoutingDomain,
  service: string,
  traffic: () => Promise<Traffic>,
  sendMore: (count: number) => Promise<Traffic>,
): CheckSpec {
  return {
    id: `${getRoutingProtocol(domain)}.spread`,
    subject: service,
    expected: `connections are spread over ${domain.members.join(' and ')}`,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => {
      const batches = [await traffic()];
      const target = getService(lab, service);
      const getForwarders = () =>
        batches.flatMap((t) => [
          ...findServerArrivals(lab, target, t.packets).map((packet) => testbed.describeMac(packet.srcMac)),
          ...findLocalConnections(lab, target, t).map(({ node }) => node),
        ]);
      const reachedAll = () => domain.members.every((m) => getForwarders().includes(getNode(lab, m).name));
      // A stalled director may have briefly lost its route since the routes were checked.
      if (!reachedAll()) await waitForRoutes(testbed, domain);
      if (!reachedAll()) batches.push(await sendMore(minSamplesToReachAll(domain.members.map(() => 1))));
      return { ok: reachedAll(), actual: formatTally(getForwarders()), evidence: batches.flatMap((t) => t.evidence) };
    },
  };
}
