import type { FaultDefinition } from '../fault.ts';

/** Connections to the real server open, but their payload does not arrive. */
export const halfOpenFault: FaultDefinition = {
  aim: 'server',
  summary: 'let connections to the real server open, but drop their data',
  words: ({ node }) => [`${node} accepts connections but receives no data`, `${node} receives data again`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'accepts',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
