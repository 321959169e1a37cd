import { getSchedulableServers } from '../../../core/model/scheduling.ts';
import { type LintRule, locateKey } from '../rule.ts';

/** Warn below this capacity, which a single busy client can exhaust. */
const MIN_CONCURRENT_CONNECTIONS = 32;

export const ovfLowWeightsRule: LintRule = {
  id: 'ovf-low-weights',
  title: 'ovf weights that allow only a few connections',
  reason:
    'With ovf, the weight is the number of active connections above which traffic overflows to the next real server. When all servers exceed their weight, the kernel rejects new connections with "no destination available" (ip_vs_ovf.c).',
  fix: 'Set each weight to the number of connections that the real server can handle, or use wlc.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.scheduler === 'ovf' && getSchedulableServers(s).length > 0)
      .flatMap((s) => {
        const capacity = getSchedulableServers(s).reduce((sum, r) => sum + r.weight + 1, 0);
        if (capacity >= MIN_CONCURRENT_CONNECTIONS) return [];
        return [
          {
            location: locateKey('services', s.name, 'reals'),
            message: `with ovf, the weights of ${s.name} allow only ${capacity} concurrent connections; further clients get no response`,
          },
        ];
      }),
};
