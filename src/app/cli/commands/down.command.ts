import { booleanFlag, defineCommand, variadicArgument } from '../define-command.ts';

export const downCommand = defineCommand({
  name: 'down',
  summary: 'Stop and remove labs and their resources',
  arguments: { labs: variadicArgument('[labs...]', 'Names of running labs', 'running lab') },
  flags: { all: booleanFlag('--all', 'Remove all labs on this engine') },
  examples: ['lab down fnat-keepalived', 'lab down --all'],
  run: async ({ labs }, options) => (await import('./down.ts')).runDown(labs, options),
});
