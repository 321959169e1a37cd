import { commonFlags, defineCommand, requiredArgument } from '../define-command.ts';

export const inspectCommand = defineCommand({
  name: 'inspect',
  summary: 'Show node state, addresses, service tables, VRRP masters and active faults',
  arguments: { lab: requiredArgument('<lab>', 'Name of a running lab', 'running lab') },
  flags: { json: commonFlags.json() },
  examples: ['lab inspect fnat-keepalived', 'lab inspect fnat-keepalived --json'],
  run: async ({ lab }, options) => (await import('./inspect.ts')).runInspect(lab, options),
});
