import { defineCommand, optionalArgument } from '../define-command.ts';

export const docsCommand = defineCommand({
  name: 'docs',
  summary: 'Open the manual in a browser (prints the URL if there is no terminal)',
  arguments: {
    topic: optionalArgument('[topic]', 'Mode, scheduler, fault, check, lab or other page to open', 'none'),
  },
  flags: {},
  examples: ['lab docs', 'lab docs dr', 'lab docs kill', 'lab docs failover.outage'],
  run: async ({ topic }) => (await import('./docs.ts')).runDocs(topic),
});
