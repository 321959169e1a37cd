import {
  booleanFlag,
  commonFlags,
  defineCommand,
  optionalArgument,
  requiredArgument,
  requiredFlag,
  stringFlag,
  variadicArgument,
} from '../define-command.ts';

export const reportMergeCommand = defineCommand({
  name: 'merge',
  summary: 'Merge several reports, such as those of shards, into one',
  arguments: {
    folders: variadicArgument(
      '<folders...>',
      'Report folders, their parent folders, or files with `lab task` output',
      'folder',
    ),
  },
  flags: {
    out: requiredFlag('--out <dir>', 'Output folder (must be empty or not exist)', 'folder'),
    summary: stringFlag(
      '--summary <file>',
      'Append a Markdown summary to this file (default: $GITHUB_STEP_SUMMARY, if set)',
      'file',
    ),
  },
  notes: [
    'If a lab appears in several folders, its most recent test is used, with all its runs. It is marked flaky if one',
    'passed and another failed. Every lab of every shard must be present.',
    'In `lab task` output, a task that ran twice counts once, with its first verdict. Every task must be present.',
    'Exit codes: 0, 1 or 3 as for a single `lab test` run of all the labs; 3 also if a shard or lab is missing;',
    '2 if the shards do not belong together.',
  ],
  examples: [
    'lab report merge ./shard-1 ./shard-2 --out ./report',
    'lab report merge ./artifacts --out ./report',
    'lab report merge slurm-*.out --out ./report',
  ],
  run: async ({ folders }, options) => (await import('./report.ts')).runReportMerge(folders, options),
});

export const reportOpenCommand = defineCommand({
  name: 'open',
  summary: 'Open an HTML report in a browser (prints the URL if there is no terminal)',
  arguments: { folder: optionalArgument('[folder]', 'Report folder (default: that of the last run)', 'folder') },
  flags: {},
  notes: [
    'Without --report, `lab test`, `lab measure` and `lab checklist` save their report in $XDG_STATE_HOME/lvslab/reports',
    '(default: ~/.local/state). The oldest are removed when there are more than 20, or more than 200 MB.',
  ],
  examples: ['lab report open', 'lab report open ./report'],
  run: async ({ folder }) => (await import('./report.ts')).runReportOpen(folder),
});

export const reportReplayCommand = defineCommand({
  name: 'replay',
  summary: 'Evaluate the checks of a saved report again, without a container engine',
  arguments: { folder: requiredArgument('<folder>', 'Report folder of one or several labs', 'folder') },
  flags: {
    json: commonFlags.json(),
    verbose: booleanFlag(
      '--verbose',
      'Show every check with its details, instead of one line for each step that passes',
    ),
  },
  notes: [
    'Lists every verdict that differs from the saved one. The folder is not modified.',
    'Exit codes: as for `lab test`; 2 also if a recording or a capture is missing or incomplete.',
  ],
  examples: ['lab report replay ./report'],
  run: async ({ folder }, options) => (await import('./report-replay.ts')).runReportReplay(folder, options),
});
