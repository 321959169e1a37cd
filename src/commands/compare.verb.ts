import { common, one, verb } from './verb.ts';

export const compareVerb = verb({
  name: 'compare',
  summary: 'Compare the verdicts and metrics of two sets of reports',
  arguments: {
    before: one(
      '<before>',
      'Baseline: a report folder (`lab test --report`, `lab measure --report`) or saved `--json` output',
      'file',
    ),
    after: one('<after>', 'Report folder or saved `--json` output to compare with the baseline', 'file'),
  },
  flags: { json: common.json() },
  examples: ['lab compare ./before ./after', 'lab compare ./keepalived-2.2.7 ./keepalived-2.3.3 --json'],
  run: async ({ before, after }, options) => (await import('./compare.ts')).compareReports(before, after, options),
});
