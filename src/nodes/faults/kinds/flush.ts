import { getNodeDataPlane } from '../data-plane.ts';
import type { FaultDefinition } from '../fault.ts';

/** Empties a director's table. keepalived does not notice, so the director keeps its VIPs and routes. */
export const flushFault: FaultDefinition = {
  targetKind: 'director',
  summary: "delete all services from the director's table, as `ipvsadm -C` does",
  describe: ({ node }) => [`the table of ${node} is flushed`, `the table of ${node} is restored`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  healsByRestart: (fault, lab) => getNodeDataPlane(lab, fault) !== undefined,
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
