import { countFlag, defineCommand, negatedFlag, optionalArgument } from '../define-command.ts';

export const docsCommand = defineCommand({
  name: 'docs',
  summary: 'Open the manual in a browser',
  arguments: {
    topic: optionalArgument('[topic]', 'Page, mode, scheduler, fault, check, command, lab or lint rule', 'none'),
  },
  flags: {
    port: countFlag('--port <n>', 'Port to listen on (default: any free port)', 65_535),
    open: negatedFlag('--no-open', 'Print the URL without opening a browser'),
  },
  notes: ['The manual works offline. It is served on the loopback address until you press Ctrl-C.'],
  examples: ['lab docs', 'lab docs dr', 'lab docs kill', 'lab docs failover.outage'],
  run: async ({ topic }, options) => (await import('./docs.ts')).runDocs(topic, options),
});
