import { common, several, verb } from './verb.ts';

export const validate = verb({
  name: 'validate',
  summary: 'Check lab files for errors and lint warnings',
  arguments: { labs: several('<labs...>', 'Lab names (folders in labs/) or paths to lab files', 'lab') },
  flags: { allowOutside: common.allowOutside(), json: common.json() },
  examples: ['lab validate fnat-keepalived', 'lab validate ./my/lab.yaml --json'],
  run: async ({ labs }, options) => (await import('./validate.ts')).validate(labs, options),
});
