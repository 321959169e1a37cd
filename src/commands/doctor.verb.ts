import { KERNEL_CHOICES } from '../model/words.ts';
import { choice, common, given, maybe, verb } from './verb.ts';

export const doctor = verb({
  name: 'doctor',
  summary: 'Check what this host and its container engine support',
  arguments: { lab: maybe('[lab]', 'Show which kernel each node of this lab would use, and why', 'lab') },
  flags: {
    json: common.json(),
    refresh: given('--refresh', 'Probe the kernels again instead of using cached results'),
    dpvs: common.dpvs(),
    kernel: choice('--kernel <kernel>', 'With a lab: kernel for nodes that need their own', KERNEL_CHOICES),
  },
  examples: ['lab doctor', 'lab doctor dr-one-arm', 'lab doctor --json', 'lab doctor --dpvs ./dpvs/bin'],
  run: async ({ lab }, options) => {
    const { doctor, doctorOf } = await import('./doctor.ts');
    return lab === undefined ? doctor(options) : doctorOf(lab, options);
  },
});
