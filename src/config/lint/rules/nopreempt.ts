import { formatMs } from '../../../core/net/duration.ts';
import { getVrrpElections } from '../elections.ts';
import { type LintRule, locateValue } from '../rule.ts';

export const nopreemptWeightRule: LintRule = {
  id: 'nopreempt-weight',
  title: 'a track weight combined with nopreempt',
  reason:
    "With nopreempt (`preempt: false`), a backup never takes over from a running master, however low the master's priority falls. A weight therefore has no effect (keepalived.conf(5), nopreempt).",
  fix: 'Remove the weight so that the master enters the FAULT state and steps down, or enable preemption.',
  find: (subject) =>
    getVrrpElections(subject).flatMap(({ name, candidates: [best, ...others] }) =>
      !best || others.length === 0 || others.some((o) => o.preempt)
        ? []
        : best.weightedTracks.map(({ label, location }) => ({
            location,
            message: `${others.map((o) => o.node).join(' and ')} cannot preempt in ${name}: ${best.node} stays master when ${label} fails`,
          })),
    ),
};

export const nopreemptMasterRule: LintRule = {
  id: 'nopreempt-master',
  title: 'nopreempt with state MASTER',
  reason:
    'keepalived logs a message and ignores nopreempt if the instance starts with state MASTER. The director takes the addresses back as soon as it recovers (keepalived.conf(5), nopreempt).',
  fix: 'Use state BACKUP on every director; the priority determines the initial master.',
  find: (subject) =>
    getVrrpElections(subject).flatMap(({ name, candidates }) =>
      candidates
        .filter((c) => c.startsAsMaster && !c.preempt)
        .map(({ node, locations }) => ({
          location: locations.preempt,
          message: `${node} starts ${name} with state MASTER, so nopreempt has no effect: it preempts when it returns`,
        })),
    ),
};

export const preemptDelayRule: LintRule = {
  id: 'preempt-delay',
  title: 'a track weight combined with preempt_delay',
  reason:
    "preempt_delay (`preempt: 30s`) delays every preemption, even when the master's priority has dropped because a tracked item failed. Clients stay on the unhealthy master until the delay expires. *Evidence:* with a delay of 10 seconds, keepalived 2.3.3 takes over 10 seconds after a track script fails.",
  fix: 'Remove the weight so that the master enters the FAULT state and steps down. Alternatively, delay failback with `startup` for a restarted director and `rise` for a track script.',
  find: ({ lab }) =>
    lab.vrrp
      .filter((v) => v.preemptDelayMs > 0 && v.members.length > 1)
      .flatMap(({ name, preemptDelayMs, track }) =>
        track.flatMap(({ weight }, i) =>
          weight === 0
            ? []
            : [
                {
                  location: locateValue('vrrp', name, 'track', i),
                  message: `when this tracked item fails, the next director of ${name} still waits ${formatMs(preemptDelayMs)} before it takes over`,
                },
              ],
        ),
      ),
};
