import { keepsDeadClients } from '../faults/health-budget.ts';
import { keyAt, type Rule } from './rule.ts';

export const inhibitPersistent: Rule = {
  id: 'inhibit-persistent',
  title: 'a dead real server that keeps its persistent clients',
  why: 'With inhibit_on_failure (`inhibit: true`) a server that is down stays in the table with weight 0, and the kernel goes on sending it the clients that persistence has bound to it: each new try binds them anew. Only with `net.ipv4.vs.expire_quiescent_template: 1` are they given another server (ipvs-sysctl.rst).',
  instead: 'Set that sysctl on the directors, or leave `inhibit` out.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => keepsDeadClients(lab, s))
      .map((s) => ({
        at: keyAt('services', s.name, 'health', 'inhibit'),
        message: `a real server of ${s.name} that is down stays in the table, and its clients stay with it: they get no answer until it is back`,
      })),
};
