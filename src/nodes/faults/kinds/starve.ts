import type { FaultDefinition } from '../fault.ts';
import { isPercentage } from '../percentage.ts';

/** Limits a node to a fraction of one CPU. */
export const starveFault: FaultDefinition = {
  targetKind: 'node',
  amount: { expects: 'a percentage of one CPU such as 5%', defaultValue: '5%', isValid: (t) => isPercentage(t) },
  summary: 'limit the node to a percentage of one CPU',
  describe: ({ node, amount }) => [`${node} is limited to ${amount} of a CPU`, `the CPU limit on ${node} is removed`],
  advertEffect: () => 'continue',
  routingEffect: () => 'unchanged',
  serverEffect: () => 'unbounded',
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  nodeEffect: () => 'stalled',
};
