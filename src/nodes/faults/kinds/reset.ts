import type { FaultDefinition } from '../fault.ts';

/** Connections to the real server are refused, and open ones are reset. */
export const resetFault: FaultDefinition = {
  targetKind: 'server',
  summary: 'make the real server refuse new connections and reset open ones',
  describe: ({ node }) => [`${node} resets connections`, `${node} accepts connections again`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'refusing',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
