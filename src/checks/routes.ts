import * as z from 'zod';
import { eventually } from '../eventually.ts';
import { isBgp, type RoutingDomain } from '../model/bgp.ts';
import type { Budget } from '../model/check-summary.ts';
import { isAsMade } from '../model/customization.ts';
import type { Lab } from '../model/lab.ts';
import { familyOf, nodeAt, nodeOf, serviceOf } from '../model/lookup.ts';
import type { Bfd } from '../model/ospf.ts';
import { formatMs } from '../net/duration.ts';
import { CONNECT_S } from '../nodes/bgp-conf.ts';
import { retransmission, vipsOf } from '../nodes/domain.ts';
import { ObservationError } from '../plan/hand.ts';
import { readSaid } from '../said.ts';
import { SCHEDULING_MARGIN_MS } from './adverts.ts';
import type { Testbed } from './bed.ts';
import { enoughFor } from './chance.ts';
import type { CheckSpec } from './check.ts';
import { tally } from './path.ts';
import { kept } from './served.ts';
import { arrivals, type Traffic } from './traffic.ts';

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
function read<T>(shape: z.ZodType<T[]>, router: string, text: string): T[] {
  const list = text.trim() === '' ? [] : readSaid(shape, text);
  if (!list) throw new ObservationError(`could not parse the routes of ${router}`);
  return list;
}

/** Returns the directors that are next hops for a VIP in a router's kernel routing table (ip-route(8)). */
export async function nextHops(bed: Testbed, router: string, vip: string): Promise<readonly string[]> {
  const routes = read(
    ROUTES,
    router,
    await bed.run(router, ['ip', `-${familyOf(vip)}`, '-json', 'route', 'show', vip]),
  );
  const gateways = routes.flatMap((r) => r.nexthops?.map((h) => h.gateway) ?? [r.gateway]);
  return gateways.map((g) => nodeAt(bed.lab, g ?? '')?.name ?? `${g}`).sort();
}

/** Returns the BFD sessions of a router with directors of a domain, according to FRR's bfdd. */
async function bfdSessions(
  bed: Testbed,
  router: string,
  { family }: RoutingDomain,
): Promise<z.infer<typeof BFD_PEERS>> {
  const peers = read(BFD_PEERS, router, await bed.run(router, ['vtysh', '-c', 'show bfd peers json']));
  return peers.filter(({ peer }) => familyOf(peer) === family);
}

/** Returns the interval at which a router expects BFD packets from a director (RFC 5880 §6.8.4). */
function heardEvery(session: z.infer<typeof BFD_PEERS>[number]): number {
  return Math.max(session['receive-interval'], session['remote-transmit-interval']);
}

/**
 * Returns the directors whose BFD session with a router is up, with an interval of at most `maxIntervalMs`. A session
 * starts at 1 s and applies its timers shortly afterwards (RFC 5880 §6.8.3); until then, detection takes 3 s. Sessions
 * in the other address family are ignored.
 */
async function bfdUp(
  bed: Testbed,
  router: string,
  domain: RoutingDomain,
  every = Number.POSITIVE_INFINITY,
): Promise<readonly string[]> {
  const up = (await bfdSessions(bed, router, domain)).filter((p) => p.status === 'up' && heardEvery(p) <= every);
  return up.flatMap(({ peer }) => nodeAt(bed.lab, peer)?.name ?? []);
}

/** Milliseconds until BGP tries to connect for the first time (FRR's bgpd, BGP_INIT_START_TIMER). */
const BGP_START_MS = 1000;

/**
 * Returns how long two connected neighbours can take to exchange routes.
 * OSPF: two hellos and two retransmissions (RFC 2328 §10, RxmtInterval), plus the dead interval on a shared segment for
 * the designated router election (§9.1, WaitTimer).
 * BGP: two start and connect attempts, because bgpd closes both connections after a collision (RFC 4271 §6.8).
 */
export function joining(domain: RoutingDomain): Budget {
  if (isBgp(domain)) {
    const connect = CONNECT_S * 1000;
    return {
      ms: 2 * (BGP_START_MS + connect),
      words: `2 × (BGP start ${formatMs(BGP_START_MS)} + connect ${formatMs(connect)})`,
    };
  }
  const [hello, again] = [domain.hello, retransmission(domain)];
  const elects = domain.shared.length > 0;
  return {
    ms: 2 * hello + 2 * again + (elects ? domain.dead : 0),
    words: `2 × hello ${formatMs(hello)} + 2 × retransmission ${formatMs(again)}${elects ? ` + dead interval ${formatMs(domain.dead)} for the designated router election` : ''}`,
  };
}

/**
 * Returns how long a change can take to reach a neighbour's routing table. OSPF throttles both LSAs and SPF runs (5 s
 * each by default in FRR). BGP runs with `advertisement-interval 0`.
 */
export function spreading(domain: RoutingDomain): Budget {
  return isBgp(domain)
    ? { ms: 0, words: 'immediate BGP update' }
    : { ms: 2 * domain.throttle, words: `LSA and SPF throttle 2 × ${formatMs(domain.throttle)}` };
}

/** Returns the protocol name that prefixes check IDs. */
export function protocolOf(domain: RoutingDomain): 'ospf' | 'bgp' {
  return isBgp(domain) ? 'bgp' : 'ospf';
}

/** Returns how long a neighbour that falls silent counts as alive. */
export function silence(domain: RoutingDomain): Budget {
  return isBgp(domain)
    ? { ms: domain.hold, words: `hold time ${formatMs(domain.hold)}` }
    : { ms: domain.dead, words: `dead interval ${formatMs(domain.dead)}` };
}

/**
 * Returns how long BFD can take to recover after routes are restored. A new session sends once a second until timers
 * are negotiated (RFC 5880 §6.8.3), and a peer that responded to the old session first waits for it to time out.
 */
function watchedAgain({ misses }: Bfd): number {
  return (misses + 3) * 1000;
}

/** Checks that every router has exactly these directors as next hops for each VIP, with BFD up if configured. */
export function nextHopsCheck(
  id: string,
  lab: Lab,
  domain: RoutingDomain,
  members: readonly string[],
  budget: Budget,
): CheckSpec {
  const vips = vipsOf(lab, domain);
  const wanted = [...members].sort().join(', ');
  const began = performance.now();
  const within = budget.ms + SCHEDULING_MARGIN_MS;
  return {
    id,
    subject: domain.name,
    promise: `${domain.routers.join(' and ')} ${domain.routers.length > 1 ? 'route' : 'routes'} ${vips.join(' and ')} to ${members.join(' and ') || 'no director'} within ${formatMs(budget.ms)} (${budget.words}), margin ${formatMs(SCHEDULING_MARGIN_MS)}`,
    within: within + (domain.bfd ? watchedAgain(domain.bfd) : 0),
    every: 50,
    look: async (bed) => {
      const late = performance.now() - began >= within;
      const seen = await Promise.all(
        domain.routers.flatMap((router) =>
          vips.map(async (vip) => ({ router, vip, to: (await nextHops(bed, router, vip)).join(', ') })),
        ),
      );
      const up = domain.bfd ? await Promise.all(domain.routers.map((router) => bfdUp(bed, router, domain))) : [];
      const after = performance.now() - began;
      const right = seen.every((s) => s.to === wanted);
      return {
        ok: right && up.every((u) => members.every((m) => u.includes(m))),
        final: late && !right,
        seen: `${seen.map((s) => `${s.router}: ${s.vip} to ${s.to || 'none'}`).join('; ')}${up.map((u) => `, BFD with ${[...u].sort().join(', ') || 'none'}`).join('')}, after ${formatMs(after)}`,
        figures: { convergenceMs: after },
      };
    },
  };
}

/** Returns the nodes whose FRR timers cannot have been changed by custom files or scripts. */
function timedByLab(lab: Lab, names: readonly string[]): readonly string[] {
  return names.filter((name) => {
    const node = nodeOf(lab, name);
    return isAsMade(node, lab.scenario) && !Object.keys(node.files).some((path) => path.startsWith('/etc/frr/'));
  });
}

const BGP_NEIGHBOURS = z.record(z.string(), z.object({ minBtwnAdvertisementRunsTimerMsecs: z.number() }));

/**
 * Reads how long a node's routing daemon may delay a change: the BGP advertisement interval, or the OSPF LSA and SPF
 * throttles.
 */
async function holdsBack(bed: Testbed, node: string, domain: RoutingDomain): Promise<number> {
  const shown = async (of: string) => await bed.run(node, ['vtysh', '-c', `show ${of}`]);
  if (isBgp(domain)) {
    const neighbours = readSaid(BGP_NEIGHBOURS, await shown('bgp neighbors json'));
    if (!neighbours) throw new ObservationError(`could not parse the BGP neighbours of ${node}`);
    const own = Object.entries(neighbours).filter(([address]) => familyOf(address) === domain.family);
    return Math.max(0, ...own.map(([, n]) => n.minBtwnAdvertisementRunsTimerMsecs));
  }
  const text = await shown(domain.family === 4 ? 'ip ospf' : 'ipv6 ospf6');
  const times =
    /(?:Initial SPF scheduling delay|Maximum hold time between consecutive SPFs|LSA minimum interval) (\d+)/g;
  const found = [...text.matchAll(times)].map(([, ms]) => Number(ms));
  if (found.length < 2) throw new ObservationError(`could not parse the OSPF timers of ${node}`);
  return Math.max(...found);
}

/**
 * Checks that route update timers match the lab file, since failover budgets depend on them. Skips customized nodes.
 */
export function paceChecks(lab: Lab, domain: RoutingDomain): readonly CheckSpec[] {
  const nodes = timedByLab(lab, [...domain.members, ...domain.routers]);
  const most = isBgp(domain) ? 0 : domain.throttle;
  if (nodes.length === 0) return [];
  return [
    {
      id: `${protocolOf(domain)}.pace`,
      subject: domain.name,
      promise: `${nodes.join(' and ')} ${isBgp(domain) ? 'send BGP updates immediately' : `announce changes and recalculate routes within ${formatMs(most)}`}`,
      within: 0,
      every: 0,
      look: async (bed) => {
        const each = await Promise.all(nodes.map(async (node) => ({ node, ms: await holdsBack(bed, node, domain) })));
        return {
          ok: each.every(({ ms }) => ms <= most),
          seen: each.map((e) => `${e.node}: ${formatMs(e.ms)}`).join('; '),
        };
      },
    },
  ];
}

/** Checks that BFD timers match the lab file, since slower ones lengthen an outage. Skips customized directors. */
export function bfdChecks(lab: Lab, domain: RoutingDomain): readonly CheckSpec[] {
  const { bfd, routers } = domain;
  const members = timedByLab(lab, domain.members);
  if (!bfd || members.length === 0) return [];
  const meant = `interval ${formatMs(bfd.every)}, multiplier ${bfd.misses}`;
  return [
    {
      id: `${protocolOf(domain)}.bfd`,
      subject: domain.name,
      promise: `BFD on ${routers.join(' and ')} monitors ${members.join(' and ')} with the configured timers: ${meant}`,
      within: joining(domain).ms + watchedAgain(bfd) + SCHEDULING_MARGIN_MS,
      every: 100,
      look: async (bed) => {
        const each = await Promise.all(
          routers.map(async (router) =>
            (await bfdSessions(bed, router, domain)).map((session) => ({
              member: nodeAt(bed.lab, session.peer)?.name ?? session.peer,
              seen: `interval ${formatMs(heardEvery(session))}, multiplier ${session['remote-detect-multiplier']}`,
            })),
          ),
        );
        const ok = each.every((own) => members.every((m) => own.some((s) => s.member === m && s.seen === meant)));
        return { ok, seen: each.flatMap((own) => own.map((s) => `${s.member}: ${s.seen}`)).join('; ') || 'no session' };
      },
    },
  ];
}

/**
 * Waits until every router has routes to all directors, with BFD up if configured. Returns silently on timeout; the
 * next hops check reports the problem.
 */
export async function routesSettle(bed: Testbed, domain: RoutingDomain): Promise<void> {
  const within = 2 * (joining(domain).ms + spreading(domain).ms) + SCHEDULING_MARGIN_MS;
  const { look } = nextHopsCheck('', bed.lab, domain, domain.members, { ms: within, words: '' });
  const { bfd, members, routers } = domain;
  const watched = async () =>
    !bfd ||
    (await Promise.all(routers.map((router) => bfdUp(bed, router, domain, bfd.every)))).every((up) =>
      members.every((m) => up.includes(m)),
    );
  const all = async () => {
    try {
      return (await look(bed)).ok && (await watched()) ? true : undefined;
    } catch (error) {
      if (error instanceof ObservationError) return undefined;
      throw error;
    }
  };
  await eventually(all, { within, every: 50, signal: bed.signal });
}

/**
 * Checks that every director announcing a VIP gets connections. ECMP picks a path by hash, so if the first batch misses
 * a director, enough extra connections are opened to rule out chance.
 */
export function spreadCheck(
  lab: Lab,
  domain: RoutingDomain,
  service: string,
  traffic: () => Promise<Traffic>,
  more: (count: number) => Promise<Traffic>,
): CheckSpec {
  return {
    id: `${protocolOf(domain)}.spread`,
    subject: service,
    promise: `connections are spread over ${domain.members.join(' and ')}`,
    within: 0,
    every: 0,
    look: async (bed) => {
      const parts = [await traffic()];
      const own = serviceOf(lab, service);
      const by = () =>
        parts.flatMap((t) => [
          ...arrivals(lab, own, t.packets).map((packet) => bed.nameOfMac(packet.srcMac)),
          ...kept(lab, own, t).map(({ node }) => node),
        ]);
      const all = () => domain.members.every((m) => by().includes(nodeOf(lab, m).name));
      // A stalled director may have briefly lost its route since the routes were checked.
      if (!all()) await routesSettle(bed, domain);
      if (!all()) parts.push(await more(enoughFor(domain.members.map(() => 1))));
      return { ok: all(), seen: tally(by()), evidence: parts.flatMap((t) => t.evidence) };
    },
  };
}
