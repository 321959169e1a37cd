import { appOf } from '../apps/index.ts';
import { findEntry, rowOf } from '../drivers/entry.ts';
import { SOURCES } from '../model/client-addresses.ts';
import type { Lab } from '../model/lab.ts';
import { askedPorts, realName } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { roundOf, takers } from '../model/turn.ts';
import { without } from './aside.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { withAddresses } from './many.ts';
import { tally } from './path.ts';
import { isReached, unreached } from './served.ts';
import { drive, type RequestBatch, servers, type Traffic, together } from './traffic.ts';

/** Number of connections to a real server that is alone in the table. */
const ALONE = 4;

/** Number of connections to each additional port of a wildcard-port service. */
const ELSEWHERE = 6;

function allAnswered(t: Traffic): boolean {
  return t.requests.every((r) => r.status === 200);
}

/**
 * Returns whether the client's address decides where a connection goes, so that other clients may reach other servers.
 */
export function clientDecides(service: Service): boolean {
  return service.persistence !== undefined || (['sh', 'mh'].includes(service.scheduler) && !service.hashesPort);
}

/**
 * Returns how many clients are needed to reach every server. For round-robin schedulers this is a full cycle, which
 * leaves the scheduler's position unchanged.
 */
export function clients(service: Service): number {
  const turns = { rr: takers(service).length, wrr: roundOf(service) };
  return Math.min(SOURCES, turns[service.scheduler as keyof typeof turns] ?? SOURCES);
}

/**
 * Sends traffic to every real server of a service. Hashing or persistence can pin a client to one server, so temporary
 * client addresses are added if any server was missed. A server that is still not reached is briefly made the only one
 * in the table.
 */
export async function toEveryServer(bed: Testbed, service: Service, name: string): Promise<Traffic> {
  const first = await drive(bed, service, name);
  const more: Traffic[] = [];
  for (const to of askedPorts(service).filter((port) => port !== service.port))
    more.push(await drive(bed, service, `${name}-port-${to}`, { to, count: ELSEWHERE }, `on port ${to}`));
  const missing = () => {
    const all = together(first, more);
    return allAnswered(all) ? unreached(bed.lab, service, all) : []; // otherwise there is already a failure to report
  };
  if (missing().length > 0 && clientDecides(service))
    await withAddresses(bed, service, clients(service), async (sources) => {
      const asking = { sources, count: sources.length };
      const words = `from ${sources.length} extra client addresses`;
      if (sources.length > 0) more.push(await drive(bed, service, `${name}-clients`, asking, words));
    });
  for (const real of missing()) {
    const stretch = await alone(bed, service, real, name);
    if (stretch) more.push(stretch);
  }
  return together(first, more);
}

/** Sends traffic while a real server is the only one in the tables; returns undefined if it is not in all of them. */
async function alone(bed: Testbed, service: Service, real: RealServer, name: string): Promise<Traffic | undefined> {
  const names = bed.carriers(service).map((d) => d.name);
  const tables = await Promise.all(names.map((n) => bed.control(n).servers()));
  const standing = (r: RealServer) =>
    tables.every((t) => {
      const found = findEntry(t, service);
      return found !== undefined && rowOf(found.entry, r) !== undefined;
    });
  if (!standing(real)) return undefined;
  const others = service.reals.filter((r) => r !== real && r.weight > 0 && standing(r));
  const words = `with only ${realName(real)} in the table on ${names.join(' and ')}`;
  return without(bed, service, others, 'removed', () =>
    drive(bed, service, `${name}-${realName(real).replace(':', '-')}`, { count: ALONE }, words),
  );
}

/** Checks that every real server with a non-zero weight serves connections, and that those with weight 0 get none. */
export function reachCheck(lab: Lab, service: Service, traffic: () => Promise<Traffic>): CheckSpec {
  const names = takers(service).map(realName);
  const idle = service.reals.filter((r) => r.weight === 0);
  const sorry = service.reals.some((r) => r.node === service.sorry?.node) ? undefined : service.sorry;
  return {
    id: 'service.servers',
    subject: service.name,
    promise: [
      `connections reach ${names.join(' and ') || 'no real server'}`,
      ...idle.map((r) => `${realName(r)} has weight 0 and gets none`),
      ...(sorry ? [`sorry server ${sorry.node} gets none while the service has quorum`] : []),
    ].join('; '),
    within: 0,
    every: 0,
    look: async () => {
      const t = await traffic();
      const missing = unreached(lab, service, t);
      const wrong = idle.filter((r) => isReached(lab, service, t, r));
      return {
        ok: missing.length === 0 && wrong.length === 0 && allAnswered(t),
        seen: [
          ...t.stretches.map((s) => `${s.words}: ${stretchWords(service, s)}`),
          ...missing.map((r) => `no request reached ${realName(r)}`),
          ...wrong.map((r) => `${realName(r)} received connections`),
        ].join('; '),
        evidence: t.evidence,
      };
    },
  };
}

/** Describes which servers responded. A server that only sends a banner does not identify itself. */
function stretchWords(service: Service, { requests }: RequestBatch): string {
  const answered = servers(requests);
  return `${appOf(service).namesServer ? tally(answered) : `${answered.length} succeeded`} out of ${requests.length}`;
}
