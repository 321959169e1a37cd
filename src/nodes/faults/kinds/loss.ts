import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks } from '../link-effects.ts';
import { defineFaultParameter } from '../parameter.ts';

/** Drops a percentage of the frames to and from a node. */
export const lossFault: FaultDefinition = {
  targetKind: 'links',
  amount: defineFaultParameter('percentage', { defaultValue: '10%', min: '0%', max: '100%' }),
  summary: 'drop a percentage of the frames to and from the node',
  describe: (f) => [
    `${describeFaultLinks(f)} has ${f.amount} packet loss`,
    `${describeFaultLinks(f)} no longer has packet loss`,
  ],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
