import { count, given, maybe, one, verb } from './verb.ts';

export const logs = verb({
  name: 'logs',
  summary: 'Show node logs (control characters are escaped on a terminal)',
  arguments: {
    lab: one('<lab>', 'Name of a running lab', 'running lab'),
    node: maybe('[node]', 'Node name (default: all)', 'node'),
  },
  flags: {
    follow: given('-f, --follow', 'Follow log output'),
    timestamps: given('--timestamps', 'Show timestamps'),
    tail: count('--tail <lines>', 'Number of lines to show from the end of the logs'),
    raw: given('--raw', 'Do not escape control characters'),
  },
  examples: ['lab logs fnat-keepalived lb1', 'lab logs fnat-keepalived -f --timestamps'],
  run: async ({ lab, node }, options) => (await import('./logs.ts')).logs(lab, node, options),
});
