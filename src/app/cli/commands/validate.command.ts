import { booleanFlag, commonFlags, defineCommand, variadicArgument } from '../define-command.ts';

export const validateCommand = defineCommand({
  name: 'validate',
  summary: 'Check lab files for errors and lint warnings',
  arguments: {
    labs: variadicArgument(
      '<labs...>',
      'Lab names (folders in labs/), lab files, or the configuration files of one cluster',
      'lab',
    ),
  },
  flags: { ...commonFlags.driver(), allowOutside: commonFlags.allowOutside(), json: commonFlags.json() },
  examples: ['lab validate fnat-keepalived', 'lab validate dr-bgp --driver dpvs', 'lab validate ./my/lab.yaml --json'],
  run: async ({ labs }, options) => (await import('./validate.ts')).runValidate(labs, options),
});

export const lintCommand = defineCommand({
  name: 'lint',
  summary: 'Warn about likely mistakes in your configuration files, without starting anything',
  arguments: { files: variadicArgument('<files...>', 'The configuration files of one cluster, or labs', 'file') },
  flags: {
    strict: booleanFlag('--strict', 'Exit with 1 if there is a warning'),
    allowOutside: commonFlags.allowOutside(),
    json: commonFlags.json(),
  },
  examples: ['lab lint keepalived.conf', 'lab lint lb1/keepalived.conf lb2/keepalived.conf haproxy.cfg --strict'],
  run: async ({ files }, options) => (await import('./validate.ts')).runValidate(files, options),
});
