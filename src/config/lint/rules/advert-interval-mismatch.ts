import { masterDownIntervalMs } from '../../../core/model/vrrp-timers.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { type ElectionCandidate, getVrrpElections } from '../elections.ts';
import type { LintRule } from '../rule.ts';

export const advertIntervalMismatchRule: LintRule = {
  id: 'advert-interval-mismatch',
  title: 'mismatched advert intervals',
  reason:
    "In VRRP version 2, a director discards adverts whose interval differs from its own (RFC 3768 §7.1), so both become master. In version 3, a backup adopts the master's interval (RFC 5798 §6.4.2), so the failover time depends on which director is master. Until it receives an advert, it uses its own interval, so a much faster backup can take the VIP whenever it starts or reloads.",
  fix: 'Use the same advert_int on every director of an instance.',
  find: (subject) =>
    getVrrpElections(subject).flatMap(({ name, candidates: [best, ...others] }) =>
      others
        .filter((o) => best !== undefined && o.advertIntervalMs !== best.advertIntervalMs)
        .map((backup) => ({
          location: backup.locations.advert,
          message: `${backup.node} sends ${name} adverts every ${formatMs(backup.advertIntervalMs)}, but ${best?.node} every ${formatMs(best?.advertIntervalMs ?? 0)}: ${describeEffect(backup, best?.advertIntervalMs ?? 0)}`,
        })),
    ),
};

function describeEffect(backup: ElectionCandidate, masterIntervalMs: number): string {
  if (backup.version === 2) return "they discard each other's adverts, and both become master";
  return masterDownIntervalMs(backup, backup.priority) < masterIntervalMs
    ? `${backup.node} can time out between two adverts and take the VIP when it starts or reloads`
    : 'the failover time depends on which one is master';
}
