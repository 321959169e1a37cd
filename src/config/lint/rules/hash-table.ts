import { HASH_ENTRIES, minSourceHashShares } from '../../../core/model/hash-shares.ts';
import { getRealServerName } from '../../../core/model/lookup.ts';
import {
  dropsClientsWhenDrained,
  getSchedulableServers,
  remapsOthersWhenDrained,
} from '../../../core/model/scheduling.ts';
import { type LintRule, locateKey } from '../rule.ts';

/** Warn if a server may get less than this fraction of the share that its weight implies. */
const MIN_SHARE_RATIO = 0.5;

export const hashDrainedRule: LintRule = {
  id: 'hash-drained',
  title: 'a drained real server with sh, dh or mh',
  reason:
    'The sh and dh hash tables include every real server, even those with weight 0. Traffic that hashes to such a server gets no response, because the kernel does not try another one (ip_vs_sh.c and ip_vs_dh.c). The mh table omits servers that are added with weight 0, but keeps those whose weight later drops to 0 (`last_weight` in ip_vs_ctl.c).',
  fix: 'Add `fallback: true` for sh and mh, or remove the server from the table instead of draining it.',
  find: ({ lab }) => {
    const drained = lab.scenario.flatMap((s) => (s.kind === 'fault' && s.fault.kind === 'drain' ? [s.fault.node] : []));
    return lab.services
      .filter((s) => dropsClientsWhenDrained(s) && getSchedulableServers(s).length > 0)
      .flatMap((s) => {
        const affected = s.scheduler === 'dh' ? `if ${s.vip} hashes to it, clients get` : 'its clients get';
        return s.realServers.flatMap((r) => {
          const isLeftOut = s.scheduler === 'mh' && r.weight === 0;
          if (isLeftOut || (r.weight > 0 && !drained.includes(r.node))) return [];
          const state = r.weight === 0 ? 'has weight 0' : 'is drained in the scenario';
          const location = locateKey('services', s.name, 'reals', getRealServerName(r));
          return [
            {
              location,
              message: `${r.node} ${state} but stays in the ${s.scheduler} hash table: ${affected} no response`,
            },
          ];
        });
      });
  },
};

export const hashWeightsRule: LintRule = {
  id: 'hash-weights',
  title: 'weights too large for the sh hash table',
  reason: `The kernel fills a table of ${HASH_ENTRIES} buckets by giving each real server in turn as many buckets as its weight (ip_vs_sh.c). If the weights add up to more than that, the last servers get few buckets or none.`,
  fix: 'Divide the weights by their greatest common divisor: use 1 and 2 instead of 100 and 200.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.scheduler === 'sh')
      .flatMap((s) => {
        const totalWeight = s.realServers.reduce((sum, r) => sum + r.weight, 0);
        const shares = minSourceHashShares(s);
        const underserved = s.realServers.filter(
          (r, i) => (shares[i] ?? 0) < (MIN_SHARE_RATIO * r.weight) / totalWeight,
        );
        if (underserved.length === 0) return [];
        return [
          {
            location: locateKey('services', s.name, 'reals'),
            message: `the weights of ${s.name} add up to ${totalWeight}, but the sh table has ${HASH_ENTRIES} buckets: ${underserved.map((r) => r.node).join(' or ')} may get few clients or none`,
          },
        ];
      }),
};

export const hashRemapRule: LintRule = {
  id: 'hash-remap',
  title: 'weights above 1 with sh and fallback',
  reason:
    'The sh scheduler gives each real server in turn as many buckets as its weight, and a drained server one. Draining a server with a weight above 1 therefore shifts the table, and clients of the other servers move too (ip_vs_sh_reassign in ip_vs_sh.c).',
  fix: 'Use weights of 1, or scheduler mh, whose table does not change when a server is drained.',
  find: ({ lab }) =>
    lab.services
      // With two servers, the clients of the remaining one have nowhere to move.
      .filter((s) => s.fallsBack && !s.hashesPort && getSchedulableServers(s).length > 2)
      .flatMap((s) => {
        const names = s.realServers.filter((r) => remapsOthersWhenDrained(s, r)).map(getRealServerName);
        if (names.length === 0) return [];
        return [
          {
            location: locateKey('services', s.name, 'reals'),
            message: `${s.name} uses sh with weights above 1 (${names.join(', ')}): draining such a server also moves clients of the other servers`,
          },
        ];
      }),
};
