import { commonFlags, defineCommand, requiredArgument } from '../define-command.ts';

export const compareCommand = defineCommand({
  name: 'compare',
  summary: 'Compare the verdicts and metrics of two sets of reports',
  arguments: {
    before: requiredArgument(
      '<before>',
      'Baseline: a report folder (`lab test --report`, `lab measure --report`) or saved `--json` output',
      'file',
    ),
    after: requiredArgument('<after>', 'Report folder or saved `--json` output to compare with the baseline', 'file'),
  },
  flags: { json: commonFlags.json() },
  examples: ['lab compare ./before ./after', 'lab compare ./keepalived-2.2.7 ./keepalived-2.3.3 --json'],
  run: async ({ before, after }, options) => (await import('./compare.ts')).runCompare(before, after, options),
});
