import { lingersIn } from '../drivers/timeouts.ts';
import { realName } from '../model/lookup.ts';
import { formatMs } from '../net/duration.ts';
import { keyAt, type LintRule } from './rule.ts';

/** Warn if the limit allows a lower rate of new connections than this. */
const FEW = 10;

export const limitClosed: LintRule = {
  id: 'limit-counts-inactive',
  title: 'a connection limit exhausted by closed connections',
  why: "Closed connections count towards a real server's limit until they expire (ip_vs_conn.c): after two minutes in nat mode, otherwise after `timeouts.fin`. A connection limit is therefore also a rate limit.",
  instead:
    'Size the limit for all connections in that period, or shorten the period in dr or tun mode: `timeouts: { fin: 5s, ... }`.',
  find: ({ lab }) =>
    lab.services.flatMap((s) => {
      const lingers = lingersIn(lab, s);
      return s.reals.flatMap((r) => {
        const { limit } = r;
        if (limit === undefined || limit.upper >= (FEW * lingers) / 1000) return [];
        return {
          at: keyAt('services', s.name, 'reals', realName(r)),
          message: `closed connections count towards the limit for ${formatMs(lingers)}: ${realName(r)} gets at most ${limit.upper} connections in that period`,
        };
      });
    }),
};
