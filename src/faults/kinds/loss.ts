import type { FaultStory } from '../fault.ts';
import { where } from '../link-effects.ts';

/** Drops a percentage of the frames to and from a node. */
export const loss: FaultStory = {
  aim: 'wires',
  amount: {
    expects: 'a share such as 10%',
    standard: '10%',
    fits: (t) => /^\d+(\.\d+)?%$/.test(t) && Number.parseFloat(t) <= 100,
  },
  summary: 'a share of the frames to and from the node is lost',
  words: (f) => [`${f.amount} of the frames of ${where(f)} lost`, `frames of ${where(f)} no longer lost`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
