import type { FaultDefinition } from '../fault.ts';

/** Connections to the real server open, but their payload does not arrive. */
export const halfOpenFault: FaultDefinition = {
  targetKind: 'server',
  summary: 'let connections to the real server open, but drop their data',
  describe: ({ node }) => [`${node} accepts connections but receives no data`, `${node} receives data again`],
  advertEffect: () => 'go on',
  routingEffect: () => 'stays',
  serverEffect: () => 'accepts',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  nodeEffect: () => 'runs',
};
