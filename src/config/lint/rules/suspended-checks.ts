import { formatEndpoint } from '../../../core/net/cidr.ts';
import { matchesLabService } from '../../keepalived/custom-configs.ts';
import type { LintRule } from '../rule.ts';

export const suspendedChecksRule: LintRule = {
  id: 'suspended-checks',
  title: 'backups that run no health checks',
  reason:
    'With `ha_suspend`, a director checks real servers only while it has their VIP (keepalived.conf(5)), so its table is stale after a takeover. A server that failed in the meantime receives traffic until its checks fail, and with `alpha` no server is available until the checks pass. A `contract` step expects health checks from every director unless the service has `suspend: true`.',
  fix: 'Remove ha_suspend, since a check every few seconds is cheap. If it is intentional, set `suspend: true` in the lab file.',
  find: ({ lab, configs }) =>
    [...configs].flatMap(([node, { services, instances }]) =>
      instances.length === 0
        ? []
        : services.flatMap((service) =>
            service.haSuspendLocation === undefined ||
            lab.services.some((s) => s.suspends === 'checks' && matchesLabService(service, s))
              ? []
              : [
                  {
                    location: { configLine: service.haSuspendLocation },
                    message: `${node} does not check the real servers of ${formatEndpoint(service.vip.text, service.port)} while it is a backup`,
                  },
                ],
          ),
    ),
};
