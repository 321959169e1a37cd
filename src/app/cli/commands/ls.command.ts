import { commonFlags, defineCommand } from '../define-command.ts';

export const lsCommand = defineCommand({
  name: 'ls',
  summary: 'List running labs',
  arguments: {},
  flags: { json: commonFlags.json() },
  examples: ['lab ls', 'lab ls --json'],
  run: async (_, options) => (await import('./ls.ts')).runLs(options),
});
