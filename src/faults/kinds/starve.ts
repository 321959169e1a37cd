import type { FaultStory } from '../fault.ts';
import { isShare } from '../percentage.ts';

/** Limits a node to a fraction of one CPU. */
export const starve: FaultStory = {
  aim: 'node',
  amount: { expects: 'a share of one CPU such as 5%', standard: '5%', fits: (t) => isShare(t) },
  summary: 'the node gets only this share of one CPU',
  words: ({ node, amount }) => [`${node} gets ${amount} of a CPU`, `${node} gets all the CPU it needs`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'stalls',
};
