import { appOf } from '../apps/index.ts';
import type { Lab } from '../model/lab.ts';
import { realName } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { roundOf, takers, turnOf } from '../model/turn.ts';
import { endpoint } from '../net/cidr.ts';
import { ObservationError } from '../plan/hand.ts';
import { without } from './aside.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { byClient, byConnection, byDestination, maglev } from './hashing.ts';
import { hold, MOST_HELD } from './hold.ts';
import { judged, tally } from './path.ts';
import type { RequestResult } from './requests.ts';
import { arrivals, ask, REQUESTS, servers, type Traffic } from './traffic.ts';
import type { IsolatedCheck } from './trial.ts';

/** Number of connections allowed out of order, since another client's connection can advance the scheduler. */
const TOLERANCE = 1;

/**
 * Returns how far a server's connection count may deviate from its share. Each worker of a director schedules
 * independently and may be mid-cycle.
 */
function slackOf(lab: Lab): number {
  const workers = Math.max(1, ...lab.nodes.map((n) => n.workers ?? 1));
  return workers > 1 ? workers + TOLERANCE : TOLERANCE;
}

/** Number of weighted scheduling cycles to observe. */
const ROUNDS = 4;

/** Checks the rr scheduler (ipvsadm(8), -s) against the shared traffic batch. */
export function schedulerChecks(lab: Lab, service: Service, traffic: () => Promise<Traffic>): readonly CheckSpec[] {
  const { namesServer, oneWay } = appOf(service);
  if (service.scheduler !== 'rr' || service.persistence || !namesServer) return [];
  const names = takers(service).map(realName).join(', ');
  const slack = slackOf(lab);
  // The capture does not show which worker handled a connection.
  const counts = oneWay || slack > TOLERANCE;
  return [
    judged(
      'scheduler.rr',
      service,
      counts
        ? `${names} get equal shares, ±${slack} ${oneWay ? 'to allow for other clients' : 'because each worker schedules independently'}`
        : `${names} ${takers(service).length === 1 ? 'gets every connection' : 'get connections in rotation'}, with at most ${TOLERANCE} out of order`,
      traffic,
      (bed, t) => {
        const order = servers(t.stretches[0].requests);
        const all = takers(service).every((r) => order.includes(realName(r)));
        // One-way datagrams are sent back to back and can be reordered before they reach the director.
        const off = counts ? unequal : outOfTurn;
        // Each director has its own rotation.
        const worst = Math.max(...byDirector(bed, service, t).map((own) => off(own, takers(service).length)));
        return {
          ok: all && worst <= slack,
          seen: `${tally(order)}, ${counts ? `largest difference ${worst}` : `${worst} out of order`}`,
          evidence: t.evidence,
        };
      },
    ),
  ];
}

/** Groups the responding servers by the director that forwarded each connection. */
function byDirector(bed: Testbed, service: Service, t: Traffic): readonly (readonly string[])[] {
  const { requests } = t.stretches[0];
  if (t.directors.length === 1) return [servers(requests)];
  const by = new Map(
    arrivals(bed.lab, service, t.packets).map((p) => [endpoint(p.src, p.srcPort), bed.nameOfMac(p.srcMac)]),
  );
  // A DNS server does not report the client's address.
  const from = (r: RequestResult) => r.seenClient || endpoint(r.source, r.port);
  return t.directors.map((d) => servers(requests.filter((r) => by.get(from(r)) === d.name)));
}

/** Returns the difference in connections between the most and least used of `n` servers. */
function unequal(order: readonly string[], n: number): number {
  const each = [...new Set(order)].map((server) => count(order, server));
  return Math.max(0, ...each) - (each.length < n ? 0 : Math.min(...each));
}

/**
 * Counts how often a server repeats within `n` consecutive connections. One foreign connection shifts the rotation and
 * causes n − 1 repeats, which count as a single break.
 */
export function outOfTurn(order: readonly string[], n: number): number {
  let times = 0;
  for (let i = 0; i < order.length; i++) {
    if (!order.slice(Math.max(0, i - n + 1), i).includes(order[i] ?? '')) continue;
    times++;
    i += n - 2;
  }
  return times;
}

/**
 * Builds the scheduler checks that need their own traffic. For schedulers that count connections, they are opened one
 * by one and held, so that each choice is predictable.
 */
export function schedulerTrials(lab: Lab, service: Service): readonly CheckSpec[] {
  const trial = service.hashesPort ? byConnection : TRIALS[service.scheduler];
  if (
    !trial ||
    service.persistence ||
    !appOf(service).namesServer ||
    service.protocol === 'udp' ||
    service.reals.length < 2
  )
    return [];
  // With weights such as 10000 and 9999, a cycle would take too long.
  if (trial === weighted && roundOf(service) > MOST_HELD) return [];
  // The check is meaningless unless a server can be overloaded.
  if (trial === replicated && takers(service).every((r) => r.weight + 1 >= overfull(service))) return [];
  return [
    {
      id: `scheduler.${service.scheduler}`,
      subject: service.name,
      promise: trial.promise(service, lab),
      within: 0,
      every: 0,
      look: (bed) => trial.look(bed, service),
    },
  ];
}

function count(values: readonly string[], value: string): number {
  return values.filter((v) => v === value).length;
}

/** Opens and holds connections one after the other, and returns the server of each. */
async function held(bed: Testbed, service: Service, n: number): Promise<string[]> {
  const requests = await hold(bed, service, { count: n });
  if (requests.length < n) throw new ObservationError(`only ${requests.length} of ${n} connections were opened`);
  return servers(requests);
}

/**
 * Predicts the distribution of `n` connections if each goes to the lowest-cost server, with ties going to the first.
 */
function foretell(service: Service, n: number, cost: (active: number, weight: number) => number): Map<string, number> {
  const active = new Map(service.reals.map((r) => [realName(r), 0]));
  for (let i = 0; i < n; i++) {
    let best: { node: string; cost: number } | undefined;
    for (const r of service.reals) {
      const c = r.weight === 0 ? Number.POSITIVE_INFINITY : cost(active.get(realName(r)) ?? 0, r.weight);
      if (!best || c < best.cost) best = { node: realName(r), cost: c };
    }
    if (best) active.set(best.node, (active.get(best.node) ?? 0) + 1);
  }
  return active;
}

/** Checks that open connections are distributed as a cost function predicts, allowing for ties. */
function counting(what: string, cost: (active: number, weight: number) => number): IsolatedCheck {
  const amount = (service: Service) =>
    ROUNDS * service.reals.reduce((sum, r) => sum + Math.max(1, Math.min(r.weight, 8)), 0);
  return {
    promise: (s, lab) =>
      `${amount(s)} concurrent connections are distributed by ${what}: ${[...foretell(s, amount(s), cost)].map(([node, n]) => `${node} ${n}`).join(', ')}, each ±${slackOf(lab)}`,
    look: async (bed, service) => {
      const n = amount(service);
      const seen = await held(bed, service, n);
      const wanted = foretell(service, n, cost);
      return {
        ok: seen.length === n && [...wanted].every(([node, w]) => Math.abs(count(seen, node) - w) <= slackOf(bed.lab)),
        seen: tally(seen),
      };
    },
  };
}

/** Returns twice the capacity of the server with the highest weight. */
function overfull(service: Service): number {
  return 2 * (Math.min(most(service), MOST_HELD) + 1);
}

/**
 * Counts connections sent to a server that was over its weight while another was under half of its own (is_overloaded
 * in the kernel's ip_vs_lblc.c).
 */
function overloaded({ reals }: Service, seen: readonly string[]): number {
  const active = (at: number, real: RealServer) => count(seen.slice(0, at), realName(real));
  return seen.filter((name, i) => {
    const isFull = reals.some((r) => realName(r) === name && active(i, r) > r.weight);
    return isFull && reals.some((r) => 2 * active(i, r) < r.weight);
  }).length;
}

/** Locality: one destination stays with one server until that server has more connections than its weight. */
const locality: IsolatedCheck = {
  promise: (s) => `connections to ${s.vip} go to one server until they exceed its weight, then spill over to another`,
  look: async (bed, service) => {
    const seen = await held(bed, service, overfull(service));
    const [first = ''] = seen;
    const run = seen.findIndex((s) => s !== first);
    const alone = run < 0 ? seen.length : run;
    const { weight = 0 } = service.reals.find((r) => realName(r) === first) ?? {};
    return {
      ok: alone === (takers(service).length > 1 ? Math.min(weight + 1, seen.length) : seen.length),
      seen: `${alone} to ${first} (weight ${weight}), then ${tally(seen.slice(alone))}`,
    };
  },
};

/**
 * Locality with replication: the kernel may already have several servers for a destination, and caches them for a day.
 */
const replicated: IsolatedCheck = {
  promise: (s) => `a server for ${s.vip} with more connections than its weight gets no new ones while another is idle`,
  look: async (bed, service) => {
    const seen = await held(bed, service, overfull(service));
    const wrong = overloaded(service, seen);
    return { ok: wrong === 0, seen: `${tally(seen)}; ${wrong} went to an overloaded server while another was idle` };
  },
};

/**
 * Returns the real servers with the highest non-zero weight. The kernel breaks ties by table order, which depends on
 * when each was added.
 */
function heaviest(reals: readonly RealServer[]): readonly string[] {
  const most = Math.max(1, ...reals.map((r) => r.weight));
  return reals.filter((r) => r.weight === most).map(realName);
}

/** Returns the candidates for the scheduler's first and second choice. */
function inTurn({ reals }: Service): readonly [readonly string[], readonly string[]] {
  const first = heaviest(reals);
  return [first, first.length > 1 ? first : heaviest(reals.filter((r) => !first.includes(realName(r))))];
}

const failover: IsolatedCheck = {
  promise: (s) => {
    const [first, second] = inTurn(s).map((names) => names.join(' or ') || 'no server');
    return `all connections go to ${first} (highest weight), and to ${second} when it is drained`;
  },
  look: async (bed, service) => {
    const [first, second] = inTurn(service);
    const before = servers(await ask(bed, service, {}));
    const [one = ''] = before;
    const after = await without(
      bed,
      service,
      service.reals.filter((r) => realName(r) === one),
      'drained',
      async () => servers(await ask(bed, service, {})),
    );
    const only = (seen: readonly string[], names: readonly string[]) =>
      seen.length === (names.length > 0 ? REQUESTS : 0) && seen.every((s) => s === seen[0] && names.includes(s));
    return {
      ok: only(before, first) && only(after, second) && !after.includes(one),
      seen: `${tally(before)}; without ${one || 'it'}: ${tally(after)}`,
    };
  },
};

const overflow: IsolatedCheck = {
  promise: (s) => {
    const [first, second] = inTurn(s).map((names) => names.join(' or ') || 'no server');
    return most(s) > MOST_HELD
      ? `${MOST_HELD} concurrent connections go to ${first}, which has the highest weight and spare capacity`
      : `concurrent connections go to ${first} until they exceed its weight (${most(s)}), then to ${second}`;
  },
  look: async (bed, service) => {
    const [first, second] = inTurn(service);
    const fills = most(service) <= MOST_HELD;
    const seen = await held(bed, service, fills ? most(service) + 2 : MOST_HELD);
    const [full, next] = [seen.slice(0, most(service) + 1), seen.slice(most(service) + 1)];
    const [one = ''] = full;
    return {
      ok:
        first.includes(one) &&
        full.every((s) => s === one) &&
        next.length === (fills ? Math.min(1, second.length) : 0) &&
        next.every((s) => s !== one && second.includes(s)),
      seen: `${tally(full)}, then ${tally(next)}`,
    };
  },
};

function most({ reals }: Service): number {
  return Math.max(...reals.map((r) => r.weight));
}

const weighted: IsolatedCheck = {
  promise: (s, lab) =>
    `connections are distributed by weight over ${ROUNDS} cycles: ${[...turnOf(s)].map(([node, n]) => `${node} ${ROUNDS * n}`).join(', ')}, each ±${slackOf(lab)}`,
  look: async (bed, service) => {
    const turn = turnOf(service);
    const n = ROUNDS * roundOf(service);
    const seen = servers(await ask(bed, service, { count: n }));
    return {
      ok:
        seen.length === n &&
        [...turn].every(([node, own]) => Math.abs(count(seen, node) - ROUNDS * own) <= slackOf(bed.lab)),
      seen: tally(seen),
    };
  },
};

const neverQueue: IsolatedCheck = {
  promise: (s) =>
    `idle servers are used first: ${takers(s).length} concurrent connections go to ${takers(s).length} different servers`,
  look: async (bed, service) => {
    const seen = await held(bed, service, takers(service).length);
    return { ok: new Set(seen).size === takers(service).length, seen: seen.join(', ') };
  },
};

const TRIALS: Readonly<Record<string, IsolatedCheck>> = {
  wrr: weighted,
  lc: counting('least connections', (active) => active),
  wlc: counting('weighted least connections', (active, weight) => active / weight),
  sed: counting('shortest expected delay', (active, weight) => (active + 1) / weight),
  nq: neverQueue,
  lblc: locality,
  lblcr: replicated,
  dh: byDestination,
  sh: byClient,
  mh: maglev,
  conhash: maglev,
  fo: failover,
  ovf: overflow,
};
