import { booleanFlag, countFlag, defineCommand, optionalArgument, requiredArgument } from '../define-command.ts';

export const logsCommand = defineCommand({
  name: 'logs',
  summary: 'Show node logs (control characters are escaped on a terminal)',
  arguments: {
    lab: requiredArgument('<lab>', 'Name of a running lab', 'running lab'),
    node: optionalArgument('[node]', 'Node name (default: all)', 'node'),
  },
  flags: {
    follow: booleanFlag('-f, --follow', 'Follow log output'),
    timestamps: booleanFlag('--timestamps', 'Show timestamps'),
    tail: countFlag('--tail <lines>', 'Number of lines to show from the end of the logs'),
    raw: booleanFlag('--raw', 'Do not escape control characters'),
  },
  examples: ['lab logs fnat-keepalived lb1', 'lab logs fnat-keepalived -f --timestamps'],
  run: async ({ lab, node }, options) => (await import('./logs.ts')).runLogs(lab, node, options),
});
