import type { FaultDefinition } from '../fault.ts';

/** Connections to the real server are refused, and open ones are reset. */
export const resetFault: FaultDefinition = {
  aim: 'server',
  summary: 'make the real server refuse new connections and reset open ones',
  words: ({ node }) => [`${node} resets connections`, `${node} accepts connections again`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'refuses',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
