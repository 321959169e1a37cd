import type { FaultDefinition } from '../fault.ts';

/** All processes of a node are frozen, including its kernel, as on a host that swaps or is migrated. */
export const pauseFault: FaultDefinition = {
  aim: 'node',
  summary: 'freeze all processes of the node, including its guest kernel',
  words: ({ node }) => [`${node} is paused`, `${node} is resumed`],
  adverts: () => 'stop',
  routing: () => 'silent',
  serving: () => 'accepts',
  sparesBackup: true,
  // Client traffic can fill a frozen node's receive queue, so the other master's adverts may be dropped.
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'stalls',
};
