import { leastShares } from '../model/hash-shares.ts';
import type { Lab } from '../model/lab.ts';
import { realName } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { takers } from '../model/turn.ts';
import { endpoint } from '../net/cidr.ts';
import { without } from './aside.ts';
import { CHANCE, enoughFor, mostOf } from './chance.ts';
import { askFrom, bySource, clientsOf, eachOf, fromMany } from './many.ts';
import { tally } from './path.ts';
import { ask, REQUESTS, servers } from './traffic.ts';
import type { IsolatedCheck } from './trial.ts';

/**
 * The probability that removing one server makes mh remap a client of another server (Maglev disruption is not
 * minimal). Simulations with 4093 entries and 3 to 10 servers gave 1% on average and 6.3% at worst. `MH_CLIENTS`
 * clients are enough to distinguish this from a full rehash.
 */
export const MH_MOVES = 0.07;
export const MH_CLIENTS = 128;
/** Maximum number of clients, or of connections, that are hashed to reach every server. */
const MOST_HASHED = 200;

/** Returns the share of clients that each real server gets under a hash that follows the weights. */
function fairShares({ reals }: Service): readonly number[] {
  const all = reals.reduce((sum, r) => sum + r.weight, 0);
  return reals.map((r) => r.weight / all);
}

function sharesOf(service: Service): readonly number[] {
  return service.scheduler === 'sh' ? leastShares(service) : fairShares(service);
}

/** Returns how many connections or clients a hash scheduler needs to reach every real server. */
export function hashesTo(service: Service): number {
  const enough = enoughFor(sharesOf(service).filter((s) => s >= 1 / MOST_HASHED));
  return Math.min(MOST_HASHED, Math.max(REQUESTS, enough));
}

/** Returns the real servers that are practically certain to get at least one of `n` clients. */
function reached(service: Service, n: number): readonly RealServer[] {
  const shares = sharesOf(service);
  return service.reals.filter((r, i) => r.weight > 0 && (1 - (shares[i] ?? 0)) ** n <= CHANCE);
}

function namesOf(reals: readonly RealServer[]): string {
  return reals.map(realName).join(', ');
}

/** For schedulers that also hash the source port: one client's connections spread over all servers. */
export const byConnection: IsolatedCheck = {
  promise: (s) =>
    `the hash includes the source port: ${hashesTo(s)} connections from one client are spread over ${namesOf(reached(s, hashesTo(s)))}`,
  look: async (bed, service) => {
    const count = hashesTo(service);
    const seen = servers(await ask(bed, service, { count }));
    return {
      ok: seen.length === count && reached(service, count).every((r) => seen.includes(realName(r))),
      seen: tally(seen),
    };
  },
};

/** Returns how many clients to use, limited by the free addresses in the client's subnet. */
function hashed(lab: Lab, service: Service): number {
  return clientsOf(lab, service, hashesTo(service));
}

/** A scheduler that hashes the client's address: a client always gets the same server, and every server gets clients. */
export const byClient: IsolatedCheck = {
  promise: (s, lab) => {
    const n = hashed(lab, s);
    const names = namesOf(reached(s, n));
    return `${eachOf(n)} always reaches the same server${names === '' ? '' : `, and clients are spread over ${names}`}`;
  },
  look: async (bed, service) => {
    const n = hashed(bed.lab, service);
    const requests = await askFrom(bed, service, n, 2);
    const lost = requests.filter((r) => r.status !== 200).length;
    const seen = [...bySource(requests).values()];
    const fickle = seen.filter((own) => new Set(own).size > 1).length;
    const first = seen.flatMap((own) => own.slice(0, 1));
    return {
      ok: lost === 0 && fickle === 0 && reached(service, n).every((r) => first.includes(realName(r))),
      seen: `${tally(first)}; ${fickle} clients were sent to two servers${lost === 0 ? '' : `; ${lost} requests got no response`}`,
    };
  },
};

export const byDestination: IsolatedCheck = {
  promise: (s) =>
    `the destination address selects the server: ${REQUESTS} connections to ${endpoint(s.vip, s.port)} all go to the same one`,
  look: async (bed, service) => {
    const seen = servers(await ask(bed, service, {}));
    return { ok: seen.length === REQUESTS && new Set(seen).size === 1, seen: tally(seen) };
  },
};

/** Picks the real server with the highest weight, unless it is the only one. */
function removable(service: Service): RealServer | undefined {
  const all = takers(service);
  return all.length > 1 ? [...all].sort((a, b) => a.weight - b.weight).at(-1) : undefined;
}

/** Maglev hashing: a client keeps its server even when another server is removed. */
export const maglev: IsolatedCheck = {
  promise: (s, lab) => {
    const gone = removable(s);
    const stays = `${eachOf(clientsOf(lab, s, MH_CLIENTS))} keeps its server`;
    return gone === undefined
      ? stays
      : `${stays}; removing ${realName(gone)} moves its clients and at most ${Math.round(MH_MOVES * 100)}% of the others (plus a statistical margin)`;
  },
  look: async (bed, service) => {
    const clients = clientsOf(bed.lab, service, MH_CLIENTS);
    const before = await fromMany(bed, service, clients, 2);
    const fickle = [...before.values()].filter((s) => new Set(s).size !== 1).length;
    const seen = `${tally([...before.values()].map((s) => s[0] ?? ''))}; ${fickle} changed servers`;
    const gone = removable(service);
    if (gone === undefined) return { ok: fickle === 0, seen };
    const after = await without(bed, service, [gone], 'removed', () => fromMany(bed, service, clients, 1));
    const others = [...before].filter(([, s]) => s[0] !== realName(gone));
    const moved = others.filter(([source, s]) => after.get(source)?.[0] !== s[0]).length;
    const orphans = before.size - others.length;
    const most = mostOf(others.length, MH_MOVES);
    return {
      ok:
        fickle === 0 &&
        (orphans > 0 || !reached(service, clients).includes(gone)) &&
        moved <= most &&
        ![...after.values()].flat().includes(realName(gone)),
      seen: `${seen}; removing ${realName(gone)} moved its ${orphans} clients and ${moved} of ${others.length} others (limit ${most})`,
    };
  },
};
