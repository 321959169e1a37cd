import type { FaultDefinition } from '../fault.ts';

/** All processes of a node are frozen, including its kernel, as on a host that swaps or is migrated. */
export const pauseFault: FaultDefinition = {
  targetKind: 'node',
  summary: 'freeze all processes of the node, including its guest kernel',
  describe: ({ node }) => [`${node} is paused`, `${node} is resumed`],
  getAdvertEffect: () => 'stop',
  getRoutingEffect: () => 'silent',
  getServerEffect: () => 'unresponsive',
  isHarmlessOnBackup: true,
  // Client traffic can fill a frozen node's receive queue, so the other master's adverts may be dropped.
  maySkipGarpOnRecovery: () => true,
  staysMaster: () => true,
  getNodeEffect: () => 'stalled',
};
