import type { FaultStory } from '../fault.ts';

/** All processes of a node are frozen, including its kernel, as on a host that swaps or is migrated. */
export const pause: FaultStory = {
  aim: 'node',
  summary: 'every process of the node is frozen, its own kernel too',
  words: ({ node }) => [`${node} paused`, `${node} resumed`],
  adverts: () => 'stop',
  routing: () => 'silent',
  serving: () => 'accepts',
  sparesBackup: true,
  // The card keeps frames for a node that stands still while there is room; those of clients may leave none for an advert.
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'stalls',
};
