import { booleanFlag, commonFlags, defineCommand, negatedFlag, variadicArgument } from '../define-command.ts';

export const upCommand = defineCommand({
  name: 'up',
  summary: 'Start a lab, or apply the changes in its files to the running lab',
  arguments: {
    lab: variadicArgument(
      '<lab...>',
      'Lab name (a folder in labs/), lab file, or the configuration files of one cluster',
      'lab',
    ),
  },
  flags: {
    ...commonFlags.lab(),
    allowOutside: commonFlags.allowOutside(),
    recreate: booleanFlag('--recreate', 'Remove and recreate the lab, even if it is running'),
    wait: negatedFlag('--no-wait', 'Return when the nodes are ready, without waiting for services to respond'),
    dryRun: booleanFlag('--dry-run', 'Print the plan without changing anything'),
    timeout: commonFlags.timeout(),
  },
  examples: [
    'lab up fnat-keepalived',
    'lab up ./my/lab.yaml --name second',
    'lab up fnat-keepalived --kernel host --recreate',
  ],
  run: async ({ lab }, options) => (await import('./up.ts')).runUp(lab, options),
});
