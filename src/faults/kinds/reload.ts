import { KEEPALIVED } from '../../drivers/keepalived-conf.ts';
import type { FaultStory } from '../fault.ts';

/** Reloads keepalived, optionally with a different configuration. */
export const reload: FaultStory = {
  aim: 'program',
  programs: [KEEPALIVED],
  summary: 'keepalived reads its configuration again; in a scenario `with: FILE` gives it another one',
  words: ({ node, brings }) =>
    brings
      ? [`keepalived on ${node} reloads with ${brings.path}`, `keepalived on ${node} has its configuration back`]
      : [`keepalived on ${node} reloads`, `keepalived on ${node} reloads once more`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  spares: 'a reload takes nothing from a service',
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
