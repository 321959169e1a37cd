import { KEEPALIVED } from '../../keepalived/conf.ts';
import type { FaultDefinition } from '../fault.ts';

/** Reloads keepalived, optionally with a different configuration. */
export const reloadFault: FaultDefinition = {
  targetKind: 'program',
  programs: [KEEPALIVED],
  summary: 'reload keepalived; in a scenario, `with: FILE` supplies a different configuration',
  describe: ({ node, configFile }) =>
    configFile
      ? [
          `keepalived on ${node} is reloaded with ${configFile.path}`,
          `keepalived on ${node} is reloaded with its original configuration`,
        ]
      : [`keepalived on ${node} is reloaded`, `keepalived on ${node} is reloaded again`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  // No configured timer bounds the effect on a real server.
  getServerEffect: () => 'unbounded',
  losslessReason: 'a reload must not interrupt the service',
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
