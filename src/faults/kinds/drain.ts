import type { FaultStory } from '../fault.ts';

/**
 * A real server gets no new connection, and keeps its open ones; a director that announces by OSPF becomes the last
 * choice of its neighbours.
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
