import { appOf } from '../apps/index.ts';
import { entriesFor, entryName, entryWords } from '../drivers/entry.ts';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable, TableService } from '../drivers/service-table.ts';
import type { Lab } from '../model/lab.ts';
import { directors, marked } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { hold } from './hold.ts';
import { tally } from './path.ts';
import type { RequestResult } from './requests.ts';
import { ask, askedWords, servers } from './traffic.ts';

/** Returns whether a director has no custom script or configuration. */
function isOurs(node: LabNode): boolean {
  return !node.manual && node.setup === undefined && node.keepalived === undefined;
}

const COUNTED = 4;

/**
 * Builds the checks for services whose table entry is not obvious: those with a custom configuration or a multi-port
 * entry.
 */
export function entryTrials(lab: Lab, service: Service): readonly CheckSpec[] {
  const balancers = directors(lab);
  const open = service.entry !== undefined || !balancers.every(isOurs);
  const countable = !service.ops && balancers.every((d) => driverOf(d).wideEntries);
  return [...(open && countable ? [entryCheck(service)] : []), ...togetherChecks(lab, service)];
}

/** Returns how many connections each entry of a table has. */
function load({ services }: ServiceTable): ReadonlyMap<string, number> {
  const all = (s: TableService) => s.reals.reduce((sum, r) => sum + r.activeConnections + r.inactiveConnections, 0);
  return new Map(services.map((s) => [entryWords(s), all(s)]));
}

/**
 * Uses connection counters to check which table entry matches a service's traffic. Without this, an unset firewall mark
 * or a shadowed entry would only show up as an unresponsive service.
 */
function entryCheck(service: Service): CheckSpec {
  const own = entryWords(entryName(service));
  return {
    id: 'table.match',
    subject: service.name,
    promise: `connections to ${askedWords(service)} match table entry ${own}${service.entry ? '' : ', a wildcard-port entry for the VIP, or a firewall mark entry'}`,
    within: 2000,
    every: 250,
    look: async (bed) => {
      const names = bed.carriers(service).map((d) => d.name);
      const read = () => Promise.all(names.map((n) => bed.control(n).servers()));
      const before = await read();
      let after = before;
      await opened(bed, service, async () => {
        after = await read();
      });
      const candidates = new Set(after.flatMap((t) => entriesFor(t, service).map((f) => entryWords(f.entry))));
      const taken = new Map<string, number>();
      for (const [i, table] of after.entries())
        for (const [entry, n] of load(table)) {
          const more = n - (load(before[i] ?? { services: [] }).get(entry) ?? 0);
          if (more > 0) taken.set(entry, (taken.get(entry) ?? 0) + more);
        }
      const good = takerAmong(candidates, taken);
      const words = [...taken].map(([entry, n]) => `${n} matched ${entry}`).join(', ') || 'none matched an entry';
      return {
        ok: good !== undefined,
        seen: `of ${COUNTED} connections, ${words} on ${names.join(' and ')}${good === undefined ? why(bed, service, candidates) : note(service, good)}`,
      };
    },
  };
}

/**
 * Returns the candidate entry that matched most of the connections. A majority is enough, because a client that gets no
 * response gives up early.
 */
export function takerAmong(candidates: ReadonlySet<string>, taken: ReadonlyMap<string, number>): string | undefined {
  return [...taken].find(([entry, n]) => candidates.has(entry) && n > COUNTED / 2)?.[0];
}

/** Opens connections (or sends datagrams) and runs `whileOpen` while the director is tracking them. */
async function opened(bed: Testbed, service: Service, meanwhile: () => Promise<void>): Promise<void> {
  const asking = { count: COUNTED, timeout: 500 };
  if (service.protocol !== 'udp' && appOf(service).held(COUNTED) >= COUNTED)
    await hold(bed, service, asking, meanwhile);
  else {
    await ask(bed, service, asking);
    await meanwhile();
  }
}

/** Notes when an entry matches more traffic than the lab file declares. */
function note({ vip, port, entry }: Service, taker: string): string {
  if (entry !== undefined) return '';
  if (taker.startsWith('fwm')) return `; the entry matches all packets with this mark`;
  return taker.endsWith(':0')
    ? `; the entry matches every port of ${vip}, but the lab only tests port ${port} (set port: 0 to cover all ports)`
    : '';
}

/** Explains why none of a service's entries matched its connections. */
function why({ lab }: Testbed, { entry }: Service, candidates: ReadonlySet<string>): string {
  if (candidates.size === 0) return '; the tables have no entry for the service';
  const mark = [...candidates].some((c) => c.startsWith('fwm'));
  if (!mark) return '';
  const own = directors(lab).filter((d) => d.setup !== undefined);
  const whose = own.map((d) => `the setup script of ${d.name} must set it`).join(', ');
  return `; its packets do not have ${entry?.kind === 'mark' ? `mark ${entry.mark}` : 'the mark'}${whose === '' ? '' : `: ${whose}`}`;
}

/** Returns the check that a client's connections to all ports of an entry go to one real server. */
function togetherChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const targets = targetsOf(lab, service);
  if (!service.persistence || targets.length < 2 || !targets.every((t) => appOf(t.service).namesServer)) return [];
  return [
    {
      id: 'service.affinity',
      subject: service.name,
      promise: `connections from one client to ${targets.map((t) => askedWords({ ...t.service, port: t.port })).join(' and ')} go to the same real server`,
      within: 0,
      every: 0,
      look: async (bed) => {
        const each: (readonly RequestResult[])[] = [];
        for (const { service: asked, port } of targets) each.push(await ask(bed, asked, { to: port, count: COUNTED }));
        const answered = each.map(servers);
        if (answered.some((s) => s.length === 0))
          throw new ObservationError(`${service.name} did not respond on all of its ports`);
        return {
          ok: new Set(answered.flat()).size === 1,
          seen: targets.map(({ port }, i) => `port ${port}: ${tally(answered[i] ?? [])}`).join('; '),
        };
      },
    },
  ];
}

/** Returns the ports that share a table entry, each with the service used to send requests to it. */
function targetsOf(lab: Lab, service: Service): readonly { readonly service: Service; readonly port: number }[] {
  const { entry, ...plain } = service;
  if (entry?.kind === 'ports') return entry.asked.map((port) => ({ service: plain, port }));
  return marked(lab.services, service).map((s) => ({ service: s, port: s.port }));
}
