import { getPreferredMasters } from '../../../core/model/lookup.ts';
import type { FaultDefinition } from '../fault.ts';

/** Blocks traffic between two nodes. All other nodes can still reach both. */
export const partitionFault: FaultDefinition = {
  targetKind: 'pair',
  summary: 'block traffic between two nodes; all other nodes can still reach both',
  describe: (f) => [`${f.node} and ${f.other} are partitioned`, `${f.node} and ${f.other} are reconnected`],
  getAdvertEffect: (f, vrrp) => {
    const pair = vrrp.members.filter((m) => [f.node, f.other].includes(m.node));
    // Two partitioned backups both still receive the master's adverts.
    return pair.length === 2 && getPreferredMasters(vrrp).some((m) => pair.includes(m)) ? 'split' : 'continue';
  },
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => true,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
