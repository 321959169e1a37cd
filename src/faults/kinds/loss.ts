import type { FaultDefinition } from '../fault.ts';
import { where } from '../link-effects.ts';

/** Drops a percentage of the frames to and from a node. */
export const loss: FaultDefinition = {
  aim: 'wires',
  amount: {
    expects: 'a percentage such as 10%',
    standard: '10%',
    fits: (t) => /^\d+(\.\d+)?%$/.test(t) && Number.parseFloat(t) <= 100,
  },
  summary: 'drop a percentage of the frames to and from the node',
  words: (f) => [`${where(f)} has ${f.amount} packet loss`, `${where(f)} no longer has packet loss`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
