import type { FaultDefinition } from '../fault.ts';
import { isPercentage } from '../percentage.ts';

/** Limits a node to a fraction of one CPU. */
export const starveFault: FaultDefinition = {
  aim: 'node',
  amount: { expects: 'a percentage of one CPU such as 5%', standard: '5%', fits: (t) => isPercentage(t) },
  summary: 'limit the node to a percentage of one CPU',
  words: ({ node, amount }) => [`${node} is limited to ${amount} of a CPU`, `the CPU limit on ${node} is removed`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'stalls',
};
