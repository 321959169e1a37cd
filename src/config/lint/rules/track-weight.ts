import { getVrrpElections } from '../elections.ts';
import type { LintRule } from '../rule.ts';

export const trackWeightRule: LintRule = {
  id: 'track-weight',
  title: 'a track weight too small to cause a failover',
  reason:
    "When a tracked item fails, the master's priority drops by its weight. A backup takes over only if the result is below its own priority (keepalived.conf(5), vrrp_script and track_interface).",
  fix: 'Make the weight larger than the difference between the priorities, or remove it so that the instance enters the FAULT state.',
  find: (subject) =>
    getVrrpElections(subject).flatMap(({ name, candidates: [best, next] }) =>
      !best || !next
        ? []
        : best.weightedTracks
            .filter(({ priorityDrop }) => best.priority - priorityDrop >= next.priority)
            .map(({ label, priorityDrop, location }) => ({
              location,
              message: `a failure of ${label} lowers ${best.node}'s priority in ${name} by ${priorityDrop}, from ${best.priority} to ${best.priority - priorityDrop}, which is not below ${next.node}'s ${next.priority}: there is no failover`,
            })),
    ),
};
