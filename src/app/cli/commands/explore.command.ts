import { CLOCK_CHOICES } from '../../../core/model/keywords.ts';
import {
  choiceFlag,
  commonFlags,
  countFlag,
  defineCommand,
  durationFlag,
  negatedFlag,
  positiveIntegerFlag,
  stringFlag,
  variadicArgument,
} from '../define-command.ts';

export const exploreCommand = defineCommand({
  name: 'explore',
  summary: 'Try every single fault, then pairs, and show what takes the cluster down',
  arguments: {
    lab: variadicArgument(
      '<lab...>',
      'Lab name (a folder in labs/), lab file, or the configuration files of one cluster',
      'lab',
    ),
  },
  flags: {
    budget: durationFlag('--budget <time>', 'How long to try pairs of faults, after the single ones').withDefault(
      60_000,
      '60s',
    ),
    pairs: negatedFlag('--no-pairs', 'Try only single faults'),
    clock: choiceFlag(
      '--clock <clock>',
      'The clock of every run; `auto` is virtual time if the lab supports it and gains from it (default: auto)',
      CLOCK_CHOICES,
    ),
    seed: countFlag('--seed <n>', 'Repeat the exploration that reported this seed', 2 ** 32),
    jobs: positiveIntegerFlag(
      '-j, --jobs <n>',
      'Number of faults to try in parallel (default: based on CPUs and memory)',
    ),
    ...commonFlags.lab(),
    allowOutside: commonFlags.allowOutside(),
    json: commonFlags.json(),
    timeout: commonFlags.timeout(),
    report: stringFlag('--report <dir>', 'Save report.html and the evidence of every run to this folder', 'folder'),
  },
  examples: ['lab explore fnat-keepalived --no-pairs', 'lab explore ./lab.yaml --budget 10m --report out'],
  run: async ({ lab }, options) => (await import('./explore.ts')).runExplore(lab, options),
});
