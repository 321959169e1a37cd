import { lingersIn } from '../drivers/timeouts.ts';
import { realName } from '../model/lookup.ts';
import { formatMs } from '../net/duration.ts';
import { keyAt, type Rule } from './rule.ts';

/** Warn if the limit allows a lower rate of new connections than this. */
const FEW = 10;

export const limitClosed: Rule = {
  id: 'limit-counts-inactive',
  title: 'a connection limit that closed connections fill',
  why: 'The kernel counts closed connections towards the limit of a real server until it forgets them (ip_vs_conn.c): two minutes under nat, else as long as `timeouts.fin` says. So a limit is also a rate.',
  instead:
    'Set the limit for the connections of that time, or make the time shorter with dr or tun: `timeouts: { fin: 5s, ... }`.',
  find: ({ lab }) =>
    lab.services.flatMap((s) => {
      const lingers = lingersIn(lab, s);
      return s.reals.flatMap((r) => {
        const { limit } = r;
        if (limit === undefined || limit.upper >= (FEW * lingers) / 1000) return [];
        return {
          at: keyAt('services', s.name, 'reals', realName(r)),
          message: `a closed connection counts for ${formatMs(lingers)}: ${realName(r)} gets ${limit.upper} connections in this time, and then none`,
        };
      });
    }),
};
