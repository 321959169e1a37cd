import { common, count, given, one, required, text, texts, verb } from './verb.ts';

export const measure = verb({
  name: 'measure',
  summary: 'Measure the impact of a fault on clients over repeated runs',
  arguments: {
    lab: one(
      '<lab>',
      'Lab name (a folder in labs/), path to a lab file, or name of a running lab',
      'lab or running lab',
    ),
  },
  flags: {
    fault: required('--fault <fault>', 'Fault to inject, such as kill:lb1 (see `lab fault`)', 'fault'),
    runs: count('--runs <n>', 'Number of runs').standard(20),
    service: text('--service <service>', 'Service to measure (default: the first)', 'service'),
    clients: texts('--clients <client...>', 'Clients that probe the service (default: the first)', 'client'),
    flows: count('--flows <n>', 'Number of connections each client keeps open').standard(1),
    ...common.lab(),
    allowOutside: common.allowOutside(),
    json: common.json(),
    timeout: common.timeout(),
    report: text('--report <dir>', 'Save results, captures, samples and logs to this folder', 'folder'),
    keep: given('--keep', 'Leave the lab running afterwards'),
  },
  examples: [
    'lab measure fnat-keepalived --fault kill:lb1 --runs 20',
    'lab measure nat-mysql --fault stop:director1/keepalived --json',
    'lab measure dr-ospf --fault kill:lb1 --service mh --clients one two --flows 64',
  ],
  run: async ({ lab }, options) => (await import('./measure.ts')).measure(lab, options),
});
