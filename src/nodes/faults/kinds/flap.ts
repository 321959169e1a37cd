import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks } from '../link-effects.ts';
import { defineFaultParameter } from '../parameter.ts';

/** Takes a link down and up repeatedly. */
export const flapFault: FaultDefinition = {
  targetKind: 'links',
  amount: defineFaultParameter('duration', { defaultValue: '500ms', min: '1ms', max: '1440m' }),
  summary: 'toggle the link down and up at the given interval',
  describe: (f) => [
    `the link of ${describeFaultLinks(f)} flaps every ${f.amount}`,
    `the link of ${describeFaultLinks(f)} stops flapping`,
  ],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => true,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
