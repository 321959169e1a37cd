import {
  getMaglevWeights,
  HASH_ENTRIES,
  MAGLEV_WEIGHT_BITS,
  minSourceHashShares,
} from '../../../core/model/hash-shares.ts';
import { findRoutingDomain, getRealServerName } from '../../../core/model/lookup.ts';
import {
  dropsClientsWhenDrained,
  getSchedulableServers,
  remapsOthersWhenDrained,
} from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { listStepFaults } from '../../../core/model/step.ts';
import { matchesLabService } from '../../keepalived/custom-configs.ts';
import { type LintRule, type LintSubject, locateKey } from '../rule.ts';
import { getUpstreamDirectors } from '../upstream-keepalived.ts';

/** Warn if a server may get less than this fraction of the share that its weight implies. */
const MIN_SHARE_RATIO = 0.5;

export const hashDrainedRule: LintRule = {
  id: 'hash-drained',
  title: 'a drained real server with sh, dh or mh',
  reason:
    'The sh and dh hash tables include every real server, even those with weight 0. Traffic that hashes to such a server gets no response, because the kernel does not try another one (ip_vs_sh.c and ip_vs_dh.c). The mh table omits servers that are added with weight 0, but keeps those whose weight later drops to 0 (`last_weight` in ip_vs_ctl.c). It makes no difference whether an operator or inhibit_on_failure sets the weight.',
  fix: 'Add `fallback: true` for sh and mh, or remove the server from the table instead of draining or inhibiting it.',
  find: ({ lab }) => {
    const drained = lab.scenario.flatMap(listStepFaults).flatMap(({ kind, node }) => (kind === 'drain' ? node : []));
    return lab.services
      .filter((s) => dropsClientsWhenDrained(s) && getSchedulableServers(s).length > 0)
      .flatMap((s) => {
        const affected = s.scheduler === 'dh' ? `if ${s.vip} hashes to it, clients get` : 'its clients get';
        if (s.health?.inhibit) {
          const message = `a failed real server stays in the ${s.scheduler} hash table with weight 0: ${affected} no response`;
          return [{ location: locateKey('services', s.name, 'health', 'inhibit'), message }];
        }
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

/** Warn if a server's share of clients differs by this factor from the one that its weight implies. */
const MAX_MAGLEV_SHARE_ERROR = 1.5;

function toShares(weights: readonly number[]): readonly number[] {
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  return weights.map((weight) => weight / total);
}

export const mhWeightsRule: LintRule = {
  id: 'mh-weights',
  title: 'weights too far apart for mh',
  reason: `The mh scheduler keeps the ${MAGLEV_WEIGHT_BITS} highest bits of the largest weight, scales the others to match, and rounds none down to 0 (ip_vs_mh_shift_weight in ip_vs_mh.c). Beside a weight of 10000, weight 1 gets 2.5% of the clients instead of 0.01%.`,
  fix: `Use weights from 1 to ${2 ** MAGLEV_WEIGHT_BITS - 1}.`,
  find: ({ lab }) =>
    (getUpstreamDirectors(lab).length > 0 ? lab.services : [])
      .filter((s) => s.scheduler === 'mh')
      .flatMap((s) => {
        const servers = getSchedulableServers(s);
        const weights = servers.map((r) => r.weight);
        const [expectedShares, actualShares] = [toShares(weights), toShares(getMaglevWeights(weights))];
        return servers.flatMap((server, i) => {
          const [expected = 0, actual = 0] = [expectedShares[i], actualShares[i]];
          if (Math.max(actual / expected, expected / actual) < MAX_MAGLEV_SHARE_ERROR) return [];
          const name = getRealServerName(server);
          const format = (share: number) => `${Number((100 * share).toPrecision(2))}%`;
          return {
            location: locateKey('services', s.name, 'reals', name),
            message: `mh gives ${name} about ${format(actual)} of the clients, although its weight implies ${format(expected)}`,
          };
        });
      }),
};

/** Explains why the directors of an sh service may have added its real servers in different orders. */
function explainOrderMismatch({ lab, configs }: LintSubject, service: VirtualService): string | undefined {
  const directors = getUpstreamDirectors(lab);
  const orders = directors.flatMap(({ name }) => {
    const servers = configs.has(name)
      ? configs
          .get(name)
          ?.services.find((s) => matchesLabService(s, service))
          ?.realServers.map((r) => r.address.text)
      : service.realServers.map((r) => r.address);
    return servers ? { name, order: servers.join(), members: servers.toSorted().join() } : [];
  });
  const [first] = orders;
  const other = orders.find(({ order, members }) => members === first?.members && order !== first.order);
  if (first && other)
    return `${first.name} and ${other.name} list the real servers of ${service.name} in different orders`;
  const isSpread = (findRoutingDomain(lab, service.name)?.members.length ?? 0) > 1;
  return isSpread && service.health && !service.health.inhibit && service.realServers.length > 1
    ? `each director reorders the real servers of ${service.name} when one returns to its table`
    : undefined;
}

export const hashOrderRule: LintRule = {
  id: 'hash-order',
  title: 'directors whose sh tables can differ',
  reason:
    'The sh scheduler fills its table in the order in which real servers were added (ip_vs_sh_reassign in ip_vs_sh.c). Directors with different orders send most clients to different servers, so clients move whenever they reach another director. A server that a health check removes and adds again changes its place. The mh table hardly depends on the order.',
  fix: 'Use scheduler mh. Alternatively, list the servers in the same order everywhere, and keep them in the table with `inhibit` and `fallback`.',
  find: (subject) =>
    subject.lab.services
      .filter((s) => s.scheduler === 'sh')
      .flatMap((s) => {
        const cause = explainOrderMismatch(subject, s);
        if (cause === undefined) return [];
        const message = `${cause}, so sh can send the same client to different servers`;
        return { location: locateKey('services', s.name, 'scheduler'), message };
      }),
};
