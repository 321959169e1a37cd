import {
  booleanFlag,
  commonFlags,
  countFlag,
  defineCommand,
  requiredArgument,
  requiredFlag,
  stringFlag,
  stringListFlag,
} from '../define-command.ts';

export const measureCommand = defineCommand({
  name: 'measure',
  summary: 'Measure the impact of a fault on clients over repeated runs',
  arguments: {
    lab: requiredArgument(
      '<lab>',
      'Lab name (a folder in labs/), path to a lab file, or name of a running lab',
      'lab or running lab',
    ),
  },
  flags: {
    fault: requiredFlag('--fault <fault>', 'Fault to inject, such as kill:lb1 (see `lab fault`)', 'fault'),
    runs: countFlag('--runs <n>', 'Number of runs').withDefault(20),
    service: stringFlag('--service <service>', 'Service or VIP to measure (default: the first)', 'service'),
    clients: stringListFlag('--clients <client...>', 'Clients that probe the service (default: the first)', 'client'),
    flows: countFlag('--flows <n>', 'Number of connections each client keeps open').withDefault(1),
    ...commonFlags.lab(),
    ...commonFlags.clock(),
    allowOutside: commonFlags.allowOutside(),
    json: commonFlags.json(),
    timeout: commonFlags.timeout(),
    report: stringFlag('--report <dir>', 'Save results, captures, samples and logs to this folder', 'folder'),
    keep: booleanFlag('--keep', 'Leave the lab running afterwards'),
  },
  examples: [
    'lab measure fnat-keepalived --fault kill:lb1 --runs 20',
    'lab measure nat-mysql --fault stop:director1/keepalived --json',
    'lab measure dr-ospf --fault kill:lb1 --service mh --clients one two --flows 64',
  ],
  run: async ({ lab }, options) => (await import('./measure.ts')).runMeasure(lab, options),
});
