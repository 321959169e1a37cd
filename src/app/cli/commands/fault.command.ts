import { commonFlags, defineCommand, optionalArgument, requiredArgument } from '../define-command.ts';

export const faultCommand = defineCommand({
  name: 'fault',
  summary: 'Inject a fault into a running lab (undo it with `lab heal`)',
  arguments: {
    lab: optionalArgument('[lab]', 'Name of a running lab (omit to list all fault kinds)', 'running lab'),
    fault: optionalArgument('[fault]', 'Fault to inject, such as kill:lb1 (omit to list active faults)', 'fault'),
  },
  flags: {},
  examples: [
    'lab fault',
    'lab fault fnat-keepalived kill:lb1',
    'lab fault fnat-keepalived cut:lb1@lan',
    'lab fault fnat-keepalived',
  ],
  run: async (args) => (await import('./fault.ts')).runFault(args.lab, args.fault),
});

export const healCommand = defineCommand({
  name: 'heal',
  summary: 'Heal active faults, restore killed nodes, and undo changes left by an aborted test',
  arguments: {
    lab: requiredArgument('<lab>', 'Name of a running lab', 'running lab'),
    fault: optionalArgument('[fault]', 'Fault to heal (default: all active faults)', 'fault'),
  },
  flags: { timeout: commonFlags.timeout() },
  examples: ['lab heal fnat-keepalived', 'lab heal fnat-keepalived kill:lb1'],
  run: async (args, { timeout }) => (await import('./fault.ts')).runHeal(args.lab, args.fault, timeout),
});
