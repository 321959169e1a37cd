import type { FaultDefinition } from '../fault.ts';

/**
 * Stops new connections to a real server while keeping existing ones, or makes a director's routes the least preferred.
 */
export const drainFault: FaultDefinition = {
  aim: 'server or announcer',
  summary:
    'set a real server to weight 0 on every director, keeping open connections; or give a director the maximum OSPF metric',
  words: ({ node }) => [`${node} is drained`, `${node} is returned to service`],
  adverts: () => 'go on',
  routing: () => 'notified',
  serving: () => 'keeps',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
