import { keyAt, type Rule } from './rule.ts';

export const silenceUnnoticed: Rule = {
  id: 'dead-host-undetected',
  title: 'a health check that a dead machine passes',
  why: 'UDP_CHECK sends a datagram, and fails only if that is refused. No answer is a good one, as many UDP services never answer: a program that has ended is noticed, a machine without power is not (keepalived.conf(5), UDP_CHECK; `require_reply`). *Evidence:* keepalived 2.3.3 goes on to say “success” of a real server that is off.',
  instead:
    'Use `ping` for servers that may disappear as a whole, or a check that wants an answer: `dns`, `misc`, or `tcp` on another port.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.health?.probe.kind === 'udp')
      .map((s) => ({
        at: keyAt('services', s.name, 'health', 'udp'),
        message: `a real server of ${s.name} that falls silent stays in the table, and its clients get no answer`,
      })),
};
