import { common, maybe, one, verb } from './verb.ts';

export const fault = verb({
  name: 'fault',
  summary: 'Inject a fault into a running lab (undo it with `lab heal`)',
  arguments: {
    lab: maybe('[lab]', 'Name of a running lab (omit to list all fault kinds)', 'running lab'),
    fault: maybe('[fault]', 'Fault to inject, such as kill:lb1 (omit to list active faults)', 'fault'),
  },
  flags: {},
  examples: [
    'lab fault',
    'lab fault fnat-keepalived kill:lb1',
    'lab fault fnat-keepalived cut:lb1@lan',
    'lab fault fnat-keepalived',
  ],
  run: async (args) => (await import('./fault.ts')).fault(args.lab, args.fault),
});

export const heal = verb({
  name: 'heal',
  summary: 'Heal active faults, restore killed nodes, and undo changes left by an aborted test',
  arguments: {
    lab: one('<lab>', 'Name of a running lab', 'running lab'),
    fault: maybe('[fault]', 'Fault to heal (default: all active faults)', 'fault'),
  },
  flags: { timeout: common.timeout() },
  examples: ['lab heal fnat-keepalived', 'lab heal fnat-keepalived kill:lb1'],
  run: async (args, { timeout }) => (await import('./fault.ts')).healFaults(args.lab, args.fault, timeout),
});
