import { parseDuration } from '../../../core/net/duration.ts';
import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks } from '../link-effects.ts';

/** Takes a link down and up repeatedly. */
export const flapFault: FaultDefinition = {
  targetKind: 'links',
  amount: { expects: 'a duration such as 500ms', defaultValue: '500ms', isValid: (t) => (parseDuration(t) ?? 0) > 0 },
  summary: 'toggle the link down and up at the given interval',
  describe: (f) => [
    `the link of ${describeFaultLinks(f)} flaps every ${f.amount}`,
    `the link of ${describeFaultLinks(f)} stops flapping`,
  ],
  advertEffect: () => 'continue',
  routingEffect: () => 'unchanged',
  serverEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => true,
  staysMaster: () => true,
  nodeEffect: () => 'running',
};
