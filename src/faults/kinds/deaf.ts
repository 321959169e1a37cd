import type { FaultStory } from '../fault.ts';
import { overWiresTo, where } from '../link-effects.ts';

/** Drops a node's incoming traffic. */
export const deaf: FaultStory = {
  aim: 'wires',
  summary: 'the node receives nothing; what it sends still arrives',
  words: (f) => [`${where(f)} receives nothing`, `${where(f)} hears`],
  adverts: () => 'go on',
  routing: overWiresTo,
  serving: () => 'silent',
  sparesBackup: false,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
