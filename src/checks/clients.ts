import { appOf } from '../apps/index.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, clientsOf, familyOf, idleClients } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { takers } from '../model/turn.ts';
import type { CheckSpec } from './check.ts';
import { tally } from './path.ts';
import { answersOf, type RequestResult } from './requests.ts';
import { askCommand, servers } from './traffic.ts';

const ANSWERED_MS = 2000;
/** Enough for a round-robin scheduler to reach every real server of a small service. */
const MOST_REQUESTS = 8;

/**
 * Describes how many requests succeeded and which real servers handled them, if known. The client gives up after three
 * failures.
 */
export function answeredWords(requests: readonly RequestResult[], what: string): string {
  const by = servers(requests);
  const named = by.filter((name) => name !== '');
  return `${by.length} of ${requests.length} ${what} succeeded${named.length === 0 ? '' : ` (${tally(named)})`}`;
}

/**
 * Checks that a service responds to its other clients, including any that cannot reach a VIP. The rest of the contract
 * only uses the first client.
 */
export function clientsChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const [first, ...more] = clientsOf(lab, service);
  const lost = idleClients(lab).filter((n) => addressesOf(n).some((a) => familyOf(a) === familyOf(service.vip)));
  const others = [...more, ...lost].map((n) => n.name);
  if (!first || others.length === 0 || appOf(service).oneWay) return [];
  return [
    {
      id: 'service.clients',
      subject: service.name,
      promise: `the service responds to every request from ${others.join(' and ')} as well as ${first.name}`,
      within: ANSWERED_MS,
      every: 100,
      look: async (bed) => {
        const each = await Promise.all(
          others.map(async (name) => {
            const count = Math.min(2 * takers(service).length, MOST_REQUESTS);
            const asked = answersOf(service, await bed.run(name, askCommand(service, { count })));
            return { ok: servers(asked).length === count, words: answeredWords(asked, `requests from ${name}`) };
          }),
        );
        return { ok: each.every(({ ok }) => ok), seen: each.map(({ words }) => words).join(', ') };
      },
    },
  ];
}
