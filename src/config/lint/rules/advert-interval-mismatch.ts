import { formatMs } from '../../../core/net/duration.ts';
import { getVrrpElections } from '../elections.ts';
import type { LintRule } from '../rule.ts';

export const advertIntervalMismatchRule: LintRule = {
  id: 'advert-interval-mismatch',
  title: 'mismatched advert intervals',
  reason:
    "In VRRP version 2, a director discards adverts whose interval differs from its own (RFC 3768 §7.1), so both become master. In version 3, a backup adopts the master's interval (RFC 5798 §6.4.2), so the failover time depends on which director is master.",
  fix: 'Use the same advert_int on every director of an instance.',
  find: (subject) =>
    getVrrpElections(subject).flatMap(({ name, candidates: [best, ...others] }) =>
      others
        .filter((o) => best !== undefined && o.advertIntervalMs !== best.advertIntervalMs)
        .map(({ node, advertIntervalMs, version, locations }) => ({
          location: locations.advert,
          message: `${node} sends ${name} adverts every ${formatMs(advertIntervalMs)}, but ${best?.node} every ${formatMs(best?.advertIntervalMs ?? 0)}: ${version === 2 ? "they discard each other's adverts, and both become master" : 'the failover time depends on which one is master'}`,
        })),
    ),
};
