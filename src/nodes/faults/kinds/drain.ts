import type { FaultDefinition } from '../fault.ts';

/**
 * Stops new connections to a real server while keeping existing ones, or makes a director's routes the least preferred.
 */
export const drainFault: FaultDefinition = {
  targetKind: 'server or routing director',
  summary:
    'set a real server to weight 0 on every director, keeping open connections; or give a director the maximum OSPF metric',
  describe: ({ node }) => [`${node} is drained`, `${node} is returned to service`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'notified',
  getServerEffect: () => 'draining',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
