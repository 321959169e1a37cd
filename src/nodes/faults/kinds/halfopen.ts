import type { FaultDefinition } from '../fault.ts';

/** Connections to the real server open, but their payload does not arrive. */
export const halfOpenFault: FaultDefinition = {
  targetKind: 'server',
  summary: 'let connections to the real server open, but drop their data',
  describe: ({ node }) => [`${node} accepts connections but receives no data`, `${node} receives data again`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unresponsive',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
