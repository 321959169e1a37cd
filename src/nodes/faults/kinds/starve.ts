import type { FaultDefinition } from '../fault.ts';
import { defineFaultParameter } from '../parameter.ts';

/** Limits a node to a fraction of one CPU. */
export const starveFault: FaultDefinition = {
  targetKind: 'node',
  // The smallest CPU quota is 1 ms in each period of 100 ms.
  amount: defineFaultParameter('percentage', { defaultValue: '5%', min: '1%', max: '100%' }),
  summary: 'limit the node to a percentage of one CPU',
  describe: ({ node, amount }) => [`${node} is limited to ${amount} of a CPU`, `the CPU limit on ${node} is removed`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'stalled',
};
