import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { VirtualServerConfig } from '../../keepalived/config-model.ts';
import type { LintRule } from '../rule.ts';

export const quorumUnreachableRule: LintRule = {
  id: 'quorum-unreachable',
  title: 'a quorum that real servers cannot reach',
  reason:
    'A service gains quorum once the total weight of its healthy real servers reaches `quorum` plus `hysteresis` (keepalived.conf(5)). If all servers together weigh less, quorum_up never runs, and a sorry server never gives way to them. *Evidence:* with two servers of weight 1, `quorum 2` and `hysteresis 1`, keepalived 2.3.3 lists only the sorry server.',
  fix: 'Keep quorum plus hysteresis at or below the total weight of the real servers.',
  find: ({ configs }) =>
    [...configs].flatMap(([node, { services }]) =>
      services.flatMap((service) => {
        const { vip, port, hysteresis, realServers } = service;
        const totalWeight = realServers.reduce((sum, r) => sum + r.weight, 0);
        const requiredWeight = getRequiredWeight(service, totalWeight);
        // A script may set other weights.
        if (!hysteresis || requiredWeight <= totalWeight || realServers.some((r) => r.checkers.some((c) => c.dynamic)))
          return [];
        return [
          {
            location: { configLine: hysteresis.location },
            message: `${formatEndpoint(vip.text, port)} on ${node} needs a weight of ${requiredWeight} to gain quorum, but its real servers add up to ${totalWeight}`,
          },
        ];
      }),
    ),
};

/**
 * Returns the weight needed to gain quorum. keepalived caps the quorum at the total weight, and the hysteresis below
 * the quorum (validate_check_config in check/check_data.c).
 */
function getRequiredWeight({ quorum, hysteresis }: VirtualServerConfig, totalWeight: number): number {
  const weight = Math.min(quorum?.weight ?? 1, totalWeight);
  return weight + Math.min(hysteresis?.weight ?? 0, weight - 1);
}
