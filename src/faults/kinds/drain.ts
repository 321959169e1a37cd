import type { FaultStory } from '../fault.ts';

/**
 * Stops new connections to a real server while keeping existing ones, or makes a director's routes the least preferred.
 */
export const drain: FaultStory = {
  aim: 'server or announcer',
  summary:
    'a real server gets weight 0 on every director: no new connections, open ones stay; a director gets the highest OSPF metric',
  words: ({ node }) => [`${node} drained`, `${node} has its weight again`],
  adverts: () => 'go on',
  routing: () => 'notified',
  serving: () => 'keeps',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
