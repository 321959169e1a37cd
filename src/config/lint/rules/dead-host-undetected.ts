import { type LintRule, locateKey } from '../rule.ts';

export const deadHostUndetectedRule: LintRule = {
  id: 'dead-host-undetected',
  title: 'a health check that passes when the host is down',
  reason:
    'UDP_CHECK sends a datagram and fails only if it is rejected. No response counts as success, because many UDP services never reply. The check detects a process that has exited, but not a host that has lost power (keepalived.conf(5), UDP_CHECK; `require_reply`). *Evidence:* keepalived 2.3.3 keeps reporting "success" for a real server that is powered off.',
  fix: 'Use `ping` to detect host failures, or a check that requires a response: `dns`, `misc`, or `tcp` on another port.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.health?.probe.kind === 'udp')
      .map((s) => ({
        location: locateKey('services', s.name, 'health', 'udp'),
        message: `an unresponsive real server of ${s.name} stays in the table, and its clients get no response`,
      })),
};
