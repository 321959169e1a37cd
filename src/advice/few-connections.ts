import { takers } from '../model/turn.ts';
import { keyAt, type Rule } from './rule.ts';

/** Warn below this capacity, which a single busy client can exhaust. */
const FEW = 32;

export const fewConnections: Rule = {
  id: 'ovf-low-weights',
  title: 'weights under ovf that few connections fill',
  why: 'Under ovf the weight of a real server is the number of its active connections beyond which the next server is used. If all have more than their weight, the kernel refuses new connections: “no destination available” (ip_vs_ovf.c).',
  instead: 'Give each real server the number of connections that it can carry as its weight, or use wlc.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.scheduler === 'ovf' && takers(s).length > 0)
      .flatMap((s) => {
        const all = takers(s).reduce((sum, r) => sum + r.weight + 1, 0);
        if (all >= FEW) return [];
        return [
          {
            at: keyAt('services', s.name, 'reals'),
            message: `under ovf the real servers of ${s.name} take ${all} connections at once, by their weights; further clients get no answer`,
          },
        ];
      }),
};
