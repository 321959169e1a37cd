import { appOf } from '../apps/index.ts';
import { findEntry } from '../drivers/entry.ts';
import { driversOf } from '../drivers/index.ts';
import { lingersIn } from '../drivers/timeouts.ts';
import { eventually } from '../eventually.ts';
import type { Lab } from '../model/lab.ts';
import { domainOf, realName } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { roundOf, takers, turnOf } from '../model/turn.ts';
import type { Scheduler } from '../model/words.ts';
import { ObservationError } from '../plan/hand.ts';
import { without } from './aside.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { hashesTo } from './hashing.ts';
import { hold, MOST_HELD } from './hold.ts';
import { askFrom, bySource, clientsOf, eachOf } from './many.ts';
import type { Observation } from './observation.ts';
import { tally } from './path.ts';
import { servers } from './traffic.ts';

/** Checks what happens when a real server accepts no more connections, because it is at its limit or has weight 0. */

/** How far to overshoot a server's limit. A scheduler tie can send a connection to another server. */
const MARGIN = 4;
/**
 * Skip the limit check if closed connections count for longer than this, since later checks would have to wait for
 * them.
 */
const SOON_MS = 10_000;
/** Time allowed for the client to close its open connections. */
const FORGETS_MS = 5000;

/** How the schedulers that ignore the client's address distribute connections. */
const SHARING: Partial<Record<Scheduler, 'equally' | 'by weight'>> = {
  rr: 'equally',
  lc: 'equally',
  wrr: 'by weight',
  wlc: 'by weight',
  sed: 'by weight',
  nq: 'by weight',
};

/** A real server with a limit. */
type LimitedServer = RealServer & { readonly limit: NonNullable<RealServer['limit']> };

function limited(service: Service): readonly LimitedServer[] {
  return takers(service).filter((r): r is LimitedServer => r.limit !== undefined);
}

/**
 * Returns how many connections to open: more than the total capacity if every server has a limit, otherwise enough to
 * exceed the first limit reached.
 */
function overLimit(service: Service): number {
  const own = limited(service);
  if (own.length === takers(service).length) return own.reduce((sum, r) => sum + r.limit.upper, MARGIN);
  const weighted = SHARING[service.scheduler] === 'by weight';
  const turn = (r: RealServer) => (weighted ? (turnOf(service).get(realName(r)) ?? 1) : 1);
  const round = weighted ? roundOf(service) : takers(service).length;
  return Math.min(...own.map((r) => Math.ceil((r.limit.upper + MARGIN) / turn(r)) * round));
}

/** Waits until a service's connection entries have expired. Closed connections count towards a limit until then. */
async function forgotten(bed: Testbed, service: Service): Promise<void> {
  const lingers = lingersIn(bed.lab, service);
  const late = Math.max(...driversOf(bed.lab).map((d) => d.forgetsLate(lingers)));
  const look = async () => {
    const tables = await Promise.all(bed.carriers(service).map((d) => bed.control(d.name).servers()));
    const rows = tables.flatMap((table) => findEntry(table, service)?.entry.reals ?? []);
    return rows.every((r) => r.activeConnections + r.inactiveConnections === 0) || undefined;
  };
  const waiting = { within: lingers + late + FORGETS_MS, every: 250, signal: bed.signal };
  if (!(await eventually(look, waiting)))
    throw new ObservationError('closed connections did not expire on the directors');
}

/**
 * Checks that no real server exceeds its connection limit. Skipped if that needs too many connections, if closed
 * connections linger too long, or if several directors count independently.
 */
function limitTrials(lab: Lab, service: Service): readonly CheckSpec[] {
  const own = limited(service);
  const shares = SHARING[service.scheduler] !== undefined && !service.persistence && !domainOf(lab, service.name);
  if (own.length === 0 || !shares || lingersIn(lab, service) > SOON_MS) return [];
  const count = overLimit(service);
  const free = takers(service).filter((r) => r.limit === undefined);
  if (count > MOST_HELD) return [];
  const rest = free.length > 0 ? `the rest go to ${free.map(realName).join(' and ')}` : 'the rest get no response';
  return [
    {
      id: 'scheduler.limit',
      subject: service.name,
      promise: `of ${count} concurrent connections, ${own.map((r) => `${realName(r)} gets at most ${r.limit.upper}`).join(' and ')}; ${rest}`,
      within: 0,
      every: 0,
      look: async (bed) => {
        await forgotten(bed, service);
        const seen = servers(await hold(bed, service, { count }));
        await forgotten(bed, service);
        const got = (r: RealServer) => seen.filter((name) => name === realName(r)).length;
        const all = seen.length === count;
        return {
          ok: own.every((r) => got(r) <= r.limit.upper) && all === free.length > 0,
          seen: `${tally(seen)}${all ? '' : '; then no response'}`,
        };
      },
    },
  ];
}

/** Sends requests from many clients before and after draining the busiest real server. */
async function drained(bed: Testbed, service: Service, clients: number): Promise<Observation> {
  const first = await askFrom(bed, service, clients, 1);
  const before = bySource(first);
  const names = servers(first);
  const many = (r: RealServer) => names.filter((name) => name === realName(r)).length;
  const gone = [...takers(service)].sort((a, b) => many(b) - many(a)).slice(0, 1);
  const name = gone.map(realName).join('');
  const after = bySource(await without(bed, service, gone, 'drained', () => askFrom(bed, service, clients, 1)));
  const own = [...before].filter(([, [server]]) => server === name).map(([source]) => source);
  const lost = own.filter((source) => after.get(source)?.length !== 1).length;
  const stays = [...before].filter(([source, [server]]) => !own.includes(source) && after.get(source)?.[0] === server);
  const others = before.size - own.length;
  return {
    ok: own.length > 0 && lost === 0 && stays.length === others && ![...after.values()].flat().includes(name),
    seen: `${tally(names)}; with ${name} drained, ${own.length - lost} of its ${own.length} clients got a response, and ${stays.length} of ${others} other clients kept their server`,
  };
}

/**
 * Checks that sh moves the clients of a drained server to another one. mh always does, because its lookup table omits
 * servers with weight 0.
 */
function fallbackTrials(lab: Lab, service: Service): readonly CheckSpec[] {
  const { scheduler, fallsBack, hashesPort, persistence } = service;
  if (!fallsBack || hashesPort || persistence || scheduler !== 'sh' || takers(service).length < 2) return [];
  const clients = clientsOf(lab, service, hashesTo(service));
  return [
    {
      id: 'scheduler.fallback',
      subject: service.name,
      promise: `${eachOf(clients)} still gets a response when its real server is drained; clients of other servers do not move`,
      within: 0,
      every: 0,
      look: (bed) => drained(bed, service, clients),
    },
  ];
}

/** Builds the connection limit and scheduler fallback checks. */
export function fullTrials(lab: Lab, service: Service): readonly CheckSpec[] {
  if (!appOf(service).namesServer || service.protocol !== 'tcp') return [];
  return [...limitTrials(lab, service), ...fallbackTrials(lab, service)];
}
