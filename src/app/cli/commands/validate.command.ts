import { commonFlags, defineCommand, variadicArgument } from '../define-command.ts';

export const validateCommand = defineCommand({
  name: 'validate',
  summary: 'Check lab files for errors and lint warnings',
  arguments: { labs: variadicArgument('<labs...>', 'Lab names (folders in labs/) or paths to lab files', 'lab') },
  flags: { ...commonFlags.driver(), allowOutside: commonFlags.allowOutside(), json: commonFlags.json() },
  examples: ['lab validate fnat-keepalived', 'lab validate dr-bgp --driver dpvs', 'lab validate ./my/lab.yaml --json'],
  run: async ({ labs }, options) => (await import('./validate.ts')).runValidate(labs, options),
});
