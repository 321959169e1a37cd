import { appOf } from '../apps/index.ts';
import { realName } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import type { CheckSpec } from './check.ts';
import { tally } from './path.ts';
import { ask, REQUESTS, servers } from './traffic.ts';

const IN_TURN: readonly Service['scheduler'][] = ['rr', 'wrr'];

/**
 * Checks one-packet scheduling. Without it, all datagrams from one client port form one connection and go to one real
 * server. Only round-robin schedulers make the difference visible.
 */
export function opsTrials(service: Service): readonly CheckSpec[] {
  const { reals, scheduler, ops, persistence } = service;
  const takers = reals.filter((r) => r.weight > 0);
  if (!ops || persistence || takers.length < 2 || !IN_TURN.includes(scheduler) || !appOf(service).namesServer)
    return [];
  const round = scheduler === 'rr' ? takers.length : takers.reduce((sum, r) => sum + r.weight, 0);
  const count = Math.max(REQUESTS, 2 * round);
  return [
    {
      id: 'scheduler.ops',
      subject: service.name,
      promise: `${count} datagrams from one client port are scheduled individually and spread over ${takers.map(realName).join(', ')}`,
      within: 0,
      every: 0,
      look: async (bed) => {
        const seen = servers(await ask(bed, service, { count, onePort: true }));
        return { ok: seen.length === count && takers.every((r) => seen.includes(realName(r))), seen: tally(seen) };
      },
    },
  ];
}
