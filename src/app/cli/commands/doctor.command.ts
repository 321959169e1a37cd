import { KERNEL_CHOICES } from '../../../core/model/keywords.ts';
import { booleanFlag, choiceFlag, commonFlags, defineCommand, optionalArgument } from '../define-command.ts';

export const doctorCommand = defineCommand({
  name: 'doctor',
  summary: 'Check what this host and its container engine support',
  arguments: { lab: optionalArgument('[lab]', 'Show which kernel each node of this lab would use, and why', 'lab') },
  flags: {
    json: commonFlags.json(),
    refresh: booleanFlag('--refresh', 'Probe the kernels again instead of using cached results'),
    dpvs: commonFlags.dpvs(),
    kernel: choiceFlag(
      '--kernel <kernel>',
      'With a lab: kernel for nodes that need features such as IPVS',
      KERNEL_CHOICES,
    ),
  },
  examples: ['lab doctor', 'lab doctor dr-one-arm', 'lab doctor --json', 'lab doctor --dpvs ./dpvs/bin'],
  run: async ({ lab }, options) => {
    const { runDoctor, runLabDoctor } = await import('./doctor.ts');
    return lab === undefined ? runDoctor(options) : runLabDoctor(lab, options);
  },
});
