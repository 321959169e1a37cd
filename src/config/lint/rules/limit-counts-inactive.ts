import { getRealServerName } from '../../../core/model/lookup.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { maxConnectionLingerMs } from '../../../nodes/drivers/timeouts.ts';
import { type LintRule, locateKey } from '../rule.ts';

/** Warn if the limit allows a lower rate of new connections than this. */
const MIN_CONNECTIONS_PER_SECOND = 10;

export const limitCountsInactiveRule: LintRule = {
  id: 'limit-counts-inactive',
  title: 'a connection limit exhausted by closed connections',
  reason:
    "Closed connections count towards a real server's limit until they expire (ip_vs_conn.c): after two minutes in nat mode, otherwise after `timeouts.fin`. A connection limit is therefore also a rate limit.",
  fix: 'Size the limit for all connections in that period, or shorten the period in dr or tun mode: `timeouts: { fin: 5s, ... }`.',
  find: ({ lab }) =>
    lab.services.flatMap((s) => {
      const lingerMs = maxConnectionLingerMs(lab, s);
      return s.realServers.flatMap((r) => {
        const { limit } = r;
        if (limit === undefined || limit.upper >= (MIN_CONNECTIONS_PER_SECOND * lingerMs) / 1000) return [];
        return {
          location: locateKey('services', s.name, 'reals', getRealServerName(r)),
          message: `closed connections count towards the limit for ${formatMs(lingerMs)}: ${getRealServerName(r)} gets at most ${limit.upper} connections in that period`,
        };
      });
    }),
};
