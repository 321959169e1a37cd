import { HASH_ENTRIES, leastShares } from '../model/hash-shares.ts';
import { realName } from '../model/lookup.ts';
import { strandsClients, takers } from '../model/turn.ts';
import { keyAt, type Rule } from './rule.ts';

/** Warn if a server may get less than this fraction of the share that its weight implies. */
const TOO_SMALL = 0.5;

export const hashDrained: Rule = {
  id: 'hash-drained',
  title: 'a drained real server under sh, dh or mh',
  why: 'The kernel’s hash tables of sh and dh have entries of every real server, also of one with weight 0. A client, or a VIP, whose entry it is gets no answer: the kernel looks for no other server (ip_vs_sh.c and ip_vs_dh.c). That of mh leaves out servers that come with weight 0, and keeps those whose weight becomes 0 (`last_weight` in ip_vs_ctl.c).',
  instead: 'Add `fallback: true` with sh and mh; or remove the server from the table in place of draining it.',
  find: ({ lab }) => {
    const drained = lab.scenario.flatMap((s) => (s.kind === 'fault' && s.fault.kind === 'drain' ? [s.fault.node] : []));
    return lab.services
      .filter((s) => strandsClients(s) && takers(s).length > 0)
      .flatMap((s) => {
        const lost = s.scheduler === 'dh' ? `if ${s.vip} hashes to it, every client gets` : 'its clients get';
        return s.reals.flatMap((r) => {
          const isLeftOut = s.scheduler === 'mh' && r.weight === 0;
          if (isLeftOut || (r.weight > 0 && !drained.includes(r.node))) return [];
          const when = r.weight === 0 ? 'has weight 0' : 'is drained in the scenario';
          const at = keyAt('services', s.name, 'reals', realName(r));
          return [{ at, message: `${r.node} ${when} and keeps its entries under ${s.scheduler}: ${lost} no answer` }];
        });
      });
  },
};

export const hashWeights: Rule = {
  id: 'hash-weights',
  title: 'weights that the table of sh has no room for',
  why: `The kernel fills a table of ${HASH_ENTRIES} entries: as many of the first real server as its weight says, then of the next, until the table is full (ip_vs_sh.c). Weights that are together larger leave the last servers few entries, or none.`,
  instead: 'Divide the weights by what they have in common: 1 and 2 instead of 100 and 200.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.scheduler === 'sh')
      .flatMap((s) => {
        const all = s.reals.reduce((sum, r) => sum + r.weight, 0);
        const shares = leastShares(s);
        const small = s.reals.filter((r, i) => (shares[i] ?? 0) < (TOO_SMALL * r.weight) / all);
        if (small.length === 0) return [];
        return [
          {
            at: keyAt('services', s.name, 'reals'),
            message: `the weights of ${s.name} are ${all} together, and the table of sh has ${HASH_ENTRIES} entries: ${small.map((r) => r.node).join(' or ')} may get few clients, or none`,
          },
        ];
      }),
};
