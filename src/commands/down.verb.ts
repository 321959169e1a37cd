import { given, several, verb } from './verb.ts';

export const down = verb({
  name: 'down',
  summary: 'Stop and remove labs and their resources',
  arguments: { labs: several('[labs...]', 'Names of running labs', 'running lab') },
  flags: { all: given('--all', 'Remove all labs on this engine') },
  examples: ['lab down fnat-keepalived', 'lab down --all'],
  run: async ({ labs }, options) => (await import('./down.ts')).down(labs, options),
});
