import {
  booleanFlag,
  commonFlags,
  defineCommand,
  positiveIntegerFlag,
  stringFlag,
  stringListFlag,
} from '../define-command.ts';

export const checklistCommand = defineCommand({
  name: 'checklist',
  summary: "Run DPVS's release checklist against a build",
  arguments: {},
  flags: {
    dpvs: commonFlags.dpvs(),
    items: stringListFlag('--items <id...>', 'Run only the labs that cover these items'),
    virtio: booleanFlag('--virtio', 'Also run the labs that need a virtual machine, such as those for KNI'),
    jobs: positiveIntegerFlag(
      '-j, --jobs <n>',
      'Number of labs to test in parallel (default: based on CPUs and memory)',
    ),
    report: stringFlag('--report <dir>', 'Save the report and captures of each lab in this folder', 'folder'),
    json: commonFlags.json(),
    timeout: commonFlags.timeout(),
  },
  notes: ['Exit codes: 0 no item failed; 1 an item failed; 3 an item was inconclusive, or none could be tested.'],
  examples: [
    'lab checklist --dpvs ~/dpvs/bin',
    'lab checklist --virtio --report checklist',
    'lab checklist --items synproxy denied',
  ],
  run: async (_, options) => (await import('./checklist.ts')).runChecklist(options),
});
