import * as z from 'zod';
import { eventually } from '../eventually.ts';
import { type Domain, isBgp } from '../model/bgp.ts';
import type { Budget } from '../model/check-summary.ts';
import { isAsMade } from '../model/customization.ts';
import type { Lab } from '../model/lab.ts';
import { familyOf, nodeAt, nodeOf, serviceOf } from '../model/lookup.ts';
import type { Bfd } from '../model/ospf.ts';
import { formatMs } from '../net/duration.ts';
import { CONNECT_S } from '../nodes/bgp-conf.ts';
import { retransmission, vipsOf } from '../nodes/domain.ts';
import { CannotObserve } from '../plan/hand.ts';
import { readSaid } from '../said.ts';
import { SCHEDULING_MARGIN_MS } from './adverts.ts';
import type { Bed } from './bed.ts';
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

/** Reads a router program's output as a list of a shape. Throws CannotObserve if it is not one. */
function read<T>(shape: z.ZodType<T[]>, router: string, text: string): T[] {
  const list = text.trim() === '' ? [] : readSaid(shape, text);
  if (!list) throw new CannotObserve(`${router} lists its routes in a form that is not understood`);
  return list;
}

/** Returns the directors to which a router's kernel sends a VIP, by its routing table (ip-route(8)). */
export async function nextHops(bed: Bed, router: string, vip: string): Promise<readonly string[]> {
  const routes = read(
    ROUTES,
    router,
    await bed.run(router, ['ip', `-${familyOf(vip)}`, '-json', 'route', 'show', vip]),
  );
  const gateways = routes.flatMap((r) => r.nexthops?.map((h) => h.gateway) ?? [r.gateway]);
  return gateways.map((g) => nodeAt(bed.lab, g ?? '')?.name ?? `${g}`).sort();
}

/** Returns the BFD sessions of a router with directors of a domain, according to FRR's bfdd. */
async function bfdSessions(bed: Bed, router: string, { family }: Domain): Promise<z.infer<typeof BFD_PEERS>> {
  const peers = read(BFD_PEERS, router, await bed.run(router, ['vtysh', '-c', 'show bfd peers json']));
  return peers.filter(({ peer }) => familyOf(peer) === family);
}

/**
 * Returns the time between two packets that a router expects of a director, in milliseconds: what the director wants to send,
 * but not more often than the router wants to receive (RFC 5880 §6.8.4).
 */
function heardEvery(session: z.infer<typeof BFD_PEERS>[number]): number {
  return Math.max(session['receive-interval'], session['remote-transmit-interval']);
}

/**
 * Returns the directors whose BFD sessions for a domain are up on a router; `every`: only those
 * that have agreed on this interval, in milliseconds. A session comes up with one second, and its timers take effect a
 * moment later (RFC 5880 §6.8.3): until then a dead director goes unnoticed for three seconds. Another domain may have a
 * session with the same director, over the other family.
 */
async function bfdUp(
  bed: Bed,
  router: string,
  domain: Domain,
  every = Number.POSITIVE_INFINITY,
): Promise<readonly string[]> {
  const up = (await bfdSessions(bed, router, domain)).filter((p) => p.status === 'up' && heardEvery(p) <= every);
  return up.flatMap(({ peer }) => nodeAt(bed.lab, peer)?.name ?? []);
}

/** Milliseconds until BGP tries to connect for the first time (FRR's bgpd, BGP_INIT_START_TIMER). */
const BGP_START_MS = 1000;

/**
 * Returns the longest time until two neighbours that hear each other know each other's routes, in milliseconds. OSPF:
 * two hellos, and two retransmissions, until they have exchanged their databases (RFC 2328 §10, RxmtInterval); on a shared
 * segment first the dead interval, in which they wait for a designated router (§9.1, WaitTimer). BGP: its
 * start and an attempt to connect, both twice, because the first may meet the neighbour's own (RFC 4271 §6.8): then bgpd closes
 * both connections, and starts anew.
 */
export function joining(domain: Domain): Budget {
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
    words: `2 × hello ${formatMs(hello)} + 2 × retransmission ${formatMs(again)}${elects ? ` + dead interval ${formatMs(domain.dead)}, in which a designated router is elected` : ''}`,
  };
}

/**
 * Returns how long a change may take from one neighbour to the routes of the other. OSPF: announcements and route
 * calculations each happen at most once per interval (FRR: five seconds each). BGP has no interval of its own
 * (`advertisement-interval 0`).
 */
export function spreading(domain: Domain): Budget {
  return isBgp(domain)
    ? { ms: 0, words: 'BGP tells at once' }
    : { ms: 2 * domain.throttle, words: `LSA and SPF throttle 2 × ${formatMs(domain.throttle)}` };
}

/** Returns the name of a domain's protocol, as IDs of checks begin. */
export function protocolOf(domain: Domain): 'ospf' | 'bgp' {
  return isBgp(domain) ? 'bgp' : 'ospf';
}

/** Returns how long a neighbour that falls silent counts as alive. */
export function silence(domain: Domain): Budget {
  return isBgp(domain)
    ? { ms: domain.hold, words: `hold time ${formatMs(domain.hold)}` }
    : { ms: domain.dead, words: `dead interval ${formatMs(domain.dead)}` };
}

/**
 * Returns how long BFD may take to watch a director again to which routes lead already, in milliseconds: a new session sends
 * once a second until both ends have agreed on more (RFC 5880 §6.8.3), and an end that has answered the other's old session
 * first waits until that has timed out.
 */
function watchedAgain({ misses }: Bfd): number {
  return (misses + 3) * 1000;
}

/**
 * Checks that every router of a domain sends each of its VIPs to exactly these directors, and that BFD watches them
 * where it should.
 */
export function nextHopsCheck(
  id: string,
  lab: Lab,
  domain: Domain,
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
    promise: `${domain.routers.join(' and ')} routes ${vips.join(' and ')} to ${members.join(' and ') || 'none'} within ${formatMs(budget.ms)} (${budget.words}), margin ${formatMs(SCHEDULING_MARGIN_MS)}`,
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

/** Returns those of these nodes whose FRR has the lab file's timers: neither the user's own files nor scripts may set others. */
function timedByLab(lab: Lab, names: readonly string[]): readonly string[] {
  return names.filter((name) => {
    const node = nodeOf(lab, name);
    return isAsMade(node, lab.scenario) && !Object.keys(node.files).some((path) => path.startsWith('/etc/frr/'));
  });
}

const BGP_NEIGHBOURS = z.record(z.string(), z.object({ minBtwnAdvertisementRunsTimerMsecs: z.number() }));

/**
 * Returns how long the routing daemon of a node may hold back a change, in milliseconds: BGP, until it tells a neighbour; OSPF,
 * until it announces or calculates again. It is read from the running daemon.
 */
async function holdsBack(bed: Bed, node: string, domain: Domain): Promise<number> {
  const shown = async (of: string) => await bed.run(node, ['vtysh', '-c', `show ${of}`]);
  if (isBgp(domain)) {
    const neighbours = readSaid(BGP_NEIGHBOURS, await shown('bgp neighbors json'));
    if (!neighbours) throw new CannotObserve(`${node} lists its BGP neighbours in a form that is not understood`);
    const own = Object.entries(neighbours).filter(([address]) => familyOf(address) === domain.family);
    return Math.max(0, ...own.map(([, n]) => n.minBtwnAdvertisementRunsTimerMsecs));
  }
  const text = await shown(domain.family === 4 ? 'ip ospf' : 'ipv6 ospf6');
  const times =
    /(?:Initial SPF scheduling delay|Maximum hold time between consecutive SPFs|LSA minimum interval) (\d+)/g;
  const found = [...text.matchAll(times)].map(([, ms]) => Number(ms));
  if (found.length < 2) throw new CannotObserve(`${node} tells the timers of OSPF in a form that is not understood`);
  return Math.max(...found);
}

/**
 * Checks that changes spread as fast as the lab file says: budgets of a failover count on it. None for nodes whose timers the
 * user's own files or scripts may set.
 */
export function paceChecks(lab: Lab, domain: Domain): readonly CheckSpec[] {
  const nodes = timedByLab(lab, [...domain.members, ...domain.routers]);
  const most = isBgp(domain) ? 0 : domain.throttle;
  if (nodes.length === 0) return [];
  return [
    {
      id: `${protocolOf(domain)}.pace`,
      subject: domain.name,
      promise: `${nodes.join(' and ')} ${isBgp(domain) ? 'tell their BGP neighbours a change at once' : `announce changes, and calculate routes, after at most ${formatMs(most)}`}`,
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

/**
 * Checks that the directors of a domain are watched with the timers of the lab file: with slower ones a dead director costs more.
 * None without BFD, or for directors whose timers the user's own files or scripts may set.
 */
export function bfdChecks(lab: Lab, domain: Domain): readonly CheckSpec[] {
  const { bfd, routers } = domain;
  const members = timedByLab(lab, domain.members);
  if (!bfd || members.length === 0) return [];
  const meant = `every ${formatMs(bfd.every)}, ${bfd.misses} misses`;
  return [
    {
      id: `${protocolOf(domain)}.bfd`,
      subject: domain.name,
      promise: `BFD of ${routers.join(' and ')} watches ${members.join(' and ')} as the lab file says: ${meant}`,
      within: joining(domain).ms + watchedAgain(bfd) + SCHEDULING_MARGIN_MS,
      every: 100,
      look: async (bed) => {
        const each = await Promise.all(
          routers.map(async (router) =>
            (await bfdSessions(bed, router, domain)).map((session) => ({
              member: nodeAt(bed.lab, session.peer)?.name ?? session.peer,
              seen: `every ${formatMs(heardEvery(session))}, ${session['remote-detect-multiplier']} misses`,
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
 * Waits until every router sends each VIP of a domain to all its directors, and watches them by BFD as configured.
 * Returns without an error when this takes too long; `nextHopsCheck` then reports it.
 */
export async function routesSettle(bed: Bed, domain: Domain): Promise<void> {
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
      if (error instanceof CannotObserve) return undefined;
      throw error;
    }
  };
  await eventually(all, { within, every: 50, signal: bed.signal });
}

/**
 * Checks that every director which announces a VIP gets some of its connections. A hash of addresses and ports chooses
 * among equal-cost paths: if the first connections miss a director, enough more are opened that chance alone does not
 * explain a miss (`enoughFor`).
 */
export function spreadCheck(
  lab: Lab,
  domain: Domain,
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
      // A stalled director may have left for a moment since the routes were checked.
      if (!all()) await routesSettle(bed, domain);
      if (!all()) parts.push(await more(enoughFor(domain.members.map(() => 1))));
      return { ok: all(), seen: tally(by()), evidence: parts.flatMap((t) => t.evidence) };
    },
  };
}
