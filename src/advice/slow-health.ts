import { silentBudget } from '../faults/health-budget.ts';
import type { HealthTimers } from '../model/health.ts';
import { moverOf } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { masterDownInterval, masterDownWords } from '../model/vrrp-timers.ts';
import { formatMs } from '../net/duration.ts';
import { keyAt, type LintLocation, type LintRule, type LintSubject } from './rule.ts';

export const slowHealth: LintRule = {
  id: 'slow-health',
  title: 'a health check slower than the failover',
  why: 'An unresponsive real server stays in the table for the check interval, plus the retries and the timeout of each attempt. If that exceeds the VRRP failover time, losing one server disrupts its clients for longer than losing a director.',
  instead:
    'Use a shorter interval, a shorter timeout or fewer retries, or accept the delay if servers rarely stop responding.',
  find: ({ lab, confs }) =>
    lab.services.flatMap((service) => {
      const vrrp = moverOf(lab, service.vip);
      const [, next] = vrrp?.members ?? [];
      if (!vrrp || !next) return [];
      const failover = masterDownInterval(vrrp, next.priority);
      return checksOf(service, confs).flatMap(({ at, times }) => {
        const removed = silentBudget(times);
        if (removed.ms <= failover) return [];
        return [
          {
            at,
            message: `${service.name} takes up to ${formatMs(removed.ms)} to detect an unresponsive real server (${removed.words}), while a failover takes ${formatMs(failover)} (${masterDownWords(vrrp, next.priority)})`,
          },
        ];
      });
    }),
};

/**
 * Returns a service's health check timers from the lab file, or else from the first check in each custom configuration.
 */
function checksOf(
  { name, health, vip, port, protocol }: Service,
  confs: LintSubject['confs'],
): readonly { readonly at: LintLocation; readonly times: HealthTimers }[] {
  // A UDP check never detects an unresponsive server; see `undetectedFailureRule`.
  if (health?.probe.kind === 'udp') return [];
  if (health) return [{ at: keyAt('services', name, 'health'), times: health }];
  return [...confs.values()].flatMap(({ services }) => {
    const own = services.find((s) => s.vip.text === vip && s.port === port && s.protocol === protocol);
    const [first] = own?.reals.flatMap((r) => r.checkers) ?? [];
    return own && first
      ? [{ at: { place: first.at.place }, times: { ...first, every: first.every ?? own.every } }]
      : [];
  });
}
