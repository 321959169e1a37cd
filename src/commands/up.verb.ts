import { common, given, one, unless, verb } from './verb.ts';

export const up = verb({
  name: 'up',
  summary: 'Start a lab, or any parts of it that are not running',
  arguments: { lab: one('<lab>', 'Lab name (a folder in labs/) or path to a lab file', 'lab') },
  flags: {
    ...common.lab(),
    allowOutside: common.allowOutside(),
    recreate: given('--recreate', 'Remove and recreate the lab, even if it is running'),
    wait: unless('--no-wait', 'Return when the nodes are ready, without waiting for services to respond'),
    dryRun: given('--dry-run', 'Print the plan without changing anything'),
    timeout: common.timeout(),
  },
  examples: [
    'lab up fnat-keepalived',
    'lab up ./my/lab.yaml --name second',
    'lab up fnat-keepalived --kernel host --recreate',
  ],
  run: async ({ lab }, options) => (await import('./up.ts')).up(lab, options),
});
