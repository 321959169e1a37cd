import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks } from '../link-effects.ts';

/** Drops a percentage of the frames to and from a node. */
export const lossFault: FaultDefinition = {
  aim: 'wires',
  amount: {
    expects: 'a percentage such as 10%',
    standard: '10%',
    fits: (t) => /^\d+(\.\d+)?%$/.test(t) && Number.parseFloat(t) <= 100,
  },
  summary: 'drop a percentage of the frames to and from the node',
  words: (f) => [
    `${describeFaultLinks(f)} has ${f.amount} packet loss`,
    `${describeFaultLinks(f)} no longer has packet loss`,
  ],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
