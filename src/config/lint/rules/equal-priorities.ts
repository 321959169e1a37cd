import { getVrrpElections } from '../elections.ts';
import type { LintRule } from '../rule.ts';

export const equalPrioritiesRule: LintRule = {
  id: 'equal-priorities',
  title: 'directors with equal priorities',
  reason:
    'A backup preempts a running master only if its priority is higher. With equal priorities, the first master keeps the role; the higher address breaks the tie only between two masters (RFC 5798 §6.4.3). Backups with equal priorities take over simultaneously, and both announce the addresses.',
  fix: 'Give each director a different priority, unless it does not matter which one is master.',
  find: (subject) =>
    getVrrpElections(subject).flatMap(({ name, candidates }) =>
      candidates.flatMap(({ node, priority, locations }, i) => {
        const previous = candidates[i - 1];
        if (previous?.priority !== priority) return [];
        const consequence =
          candidates[0]?.priority === priority
            ? 'whichever becomes master first keeps the role'
            : 'both take over at the same time';
        return [
          {
            location: locations.priority,
            message: `${previous.node} and ${node} have priority ${priority} in ${name}: ${consequence}`,
          },
        ];
      }),
    ),
};
