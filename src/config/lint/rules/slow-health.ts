import type { HealthTimers } from '../../../core/model/health.ts';
import { findVrrpInstanceByAddress } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { describeMasterDownInterval, masterDownIntervalMs } from '../../../core/model/vrrp-timers.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { getSilentServerBudget } from '../../../nodes/faults/health-budget.ts';
import { type LintLocation, type LintRule, type LintSubject, locateKey } from '../rule.ts';

export const slowHealthRule: LintRule = {
  id: 'slow-health',
  title: 'a health check slower than the failover',
  reason:
    'An unresponsive real server stays in the table for the check interval, plus the retries and the timeout of each attempt. If that exceeds the VRRP failover time, losing one server disrupts its clients for longer than losing a director.',
  fix: 'Use a shorter interval, a shorter timeout or fewer retries, or accept the delay if servers rarely stop responding.',
  find: ({ lab, configs }) =>
    lab.services.flatMap((service) => {
      const vrrp = findVrrpInstanceByAddress(lab, service.vip);
      const [, next] = vrrp?.members ?? [];
      if (!vrrp || !next) return [];
      const failoverMs = masterDownIntervalMs(vrrp, next.priority);
      return getCheckTimers(service, configs).flatMap(({ location, timers }) => {
        const detection = getSilentServerBudget(timers);
        if (detection.ms <= failoverMs) return [];
        return [
          {
            location,
            message: `${service.name} takes up to ${formatMs(detection.ms)} to detect an unresponsive real server (${detection.description}), while a failover takes ${formatMs(failoverMs)} (${describeMasterDownInterval(vrrp, next.priority)})`,
          },
        ];
      });
    }),
};

/**
 * Returns a service's health check timers from the lab file, or else from the first check in each custom configuration.
 */
function getCheckTimers(
  { name, health, vip, port, protocol }: VirtualService,
  configs: LintSubject['configs'],
): readonly { readonly location: LintLocation; readonly timers: HealthTimers }[] {
  // A UDP check never detects an unresponsive server; see `deadHostUndetectedRule`.
  if (health?.probe.kind === 'udp') return [];
  if (health) return [{ location: locateKey('services', name, 'health'), timers: health }];
  return [...configs.values()].flatMap(({ services }) => {
    const configured = services.find((s) => s.vip.text === vip && s.port === port && s.protocol === protocol);
    const [first] = configured?.realServers.flatMap((r) => r.checkers) ?? [];
    return configured && first
      ? [
          {
            location: { configLine: first.statement.location },
            timers: { ...first, intervalMs: first.intervalMs ?? configured.intervalMs },
          },
        ]
      : [];
  });
}
