import { KEEPALIVED } from '../../drivers/keepalived-conf.ts';
import type { FaultDefinition } from '../fault.ts';

/** Reloads keepalived, optionally with a different configuration. */
export const reloadFault: FaultDefinition = {
  aim: 'program',
  programs: [KEEPALIVED],
  summary: 'reload keepalived; in a scenario, `with: FILE` supplies a different configuration',
  words: ({ node, brings: configFile }) =>
    configFile
      ? [
          `keepalived on ${node} is reloaded with ${configFile.path}`,
          `keepalived on ${node} is reloaded with its original configuration`,
        ]
      : [`keepalived on ${node} is reloaded`, `keepalived on ${node} is reloaded again`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  spares: 'a reload must not interrupt the service',
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
