import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks } from '../link-effects.ts';

/** Drops a percentage of the frames to and from a node. */
export const lossFault: FaultDefinition = {
  targetKind: 'links',
  amount: {
    expects: 'a percentage such as 10%',
    defaultValue: '10%',
    isValid: (t) => /^\d+(\.\d+)?%$/.test(t) && Number.parseFloat(t) <= 100,
  },
  summary: 'drop a percentage of the frames to and from the node',
  describe: (f) => [
    `${describeFaultLinks(f)} has ${f.amount} packet loss`,
    `${describeFaultLinks(f)} no longer has packet loss`,
  ],
  advertEffect: () => 'continue',
  routingEffect: () => 'unchanged',
  serverEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  nodeEffect: () => 'running',
};
