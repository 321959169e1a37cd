import { pinsClientsToDeadServers } from '../../../nodes/faults/health-budget.ts';
import { type LintRule, locateKey } from '../rule.ts';

export const inhibitPersistentRule: LintRule = {
  id: 'inhibit-persistent',
  title: 'a failed real server that keeps its persistent clients',
  reason:
    'With inhibit_on_failure (`inhibit: true`), a failed server stays in the table with weight 0. The kernel keeps sending its persistent clients to it, and every retry renews the persistence template. They move to another server only with `net.ipv4.vs.expire_quiescent_template: 1` (ipvs-sysctl.rst).',
  fix: 'Set that sysctl on the directors, or remove `inhibit`.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => pinsClientsToDeadServers(lab, s))
      .map((s) => ({
        location: locateKey('services', s.name, 'health', 'inhibit'),
        message: `a failed real server of ${s.name} stays in the table and keeps its persistent clients: they get no response until it recovers`,
      })),
};
