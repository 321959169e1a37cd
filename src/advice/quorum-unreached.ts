import type { Virtual } from '../import/conf.ts';
import { endpoint } from '../net/cidr.ts';
import type { Rule } from './rule.ts';

export const quorumUnreached: Rule = {
  id: 'quorum-unreachable',
  title: 'a quorum that real servers cannot reach',
  why: 'keepalived puts real servers into the table when the weight of the live ones is at least `quorum` and `hysteresis` together (keepalived.conf(5)). If all of them weigh less, the sorry server answers forever, or nobody. *Evidence:* two servers of weight 1 under `quorum 2` and `hysteresis 1`: keepalived 2.3.3 lists the sorry server alone.',
  instead: 'Make both together at most the weight of all real servers.',
  find: ({ confs }) =>
    [...confs].flatMap(([node, { services }]) =>
      services.flatMap((service) => {
        const { vip, port, hysteresis, reals } = service;
        const whole = reals.reduce((sum, r) => sum + r.weight, 0);
        const needed = neededBy(service, whole);
        // A script may set other weights.
        if (!hysteresis || needed <= whole || reals.some((r) => r.checkers.some((c) => c.dynamic))) return [];
        return [
          {
            at: { place: hysteresis.place },
            message: `${endpoint(vip.text, port)} on ${node} gains its quorum with a weight of ${needed}, and all its real servers together have ${whole}`,
          },
        ];
      }),
    ),
};

/**
 * Returns the weight needed to gain quorum. keepalived caps the quorum at the total weight, and the hysteresis below
 * the quorum (validate_check_config in check/check_data.c).
 */
function neededBy({ quorum, hysteresis }: Virtual, whole: number): number {
  const weight = Math.min(quorum?.weight ?? 1, whole);
  return weight + Math.min(hysteresis?.weight ?? 0, weight - 1);
}
