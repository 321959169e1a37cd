import { DEFAULT_LOAD, DEFAULT_LOAD_DURATION_MS, LOAD_DISCLAIMER } from '../../../core/model/load.ts';
import {
  booleanFlag,
  commonFlags,
  defineCommand,
  durationFlag,
  positiveIntegerFlag,
  requiredArgument,
  stringFlag,
} from '../define-command.ts';

export const loadCommand = defineCommand({
  name: 'load',
  summary: 'Send HTTP load through a VIP, alone or during a fault, and report its rate, errors and latency',
  arguments: {
    lab: requiredArgument(
      '<lab>',
      'Lab name (a folder in labs/), path to a lab file, or name of a running lab',
      'lab or running lab',
    ),
  },
  flags: {
    service: stringFlag('--service <service>', 'Service or VIP to send requests to (default: the first)', 'service'),
    rate: positiveIntegerFlag('--rate <n>', 'Requests per second').withDefault(DEFAULT_LOAD.requestsPerSecond),
    connections: positiveIntegerFlag(
      '--connections <n>',
      `Connections that share them (default: ${DEFAULT_LOAD.connections})`,
    ),
    duration: durationFlag(
      '--duration <time>',
      `How long to send requests, without --fault (default: ${DEFAULT_LOAD_DURATION_MS / 1000}s)`,
    ),
    fault: stringFlag('--fault <fault>', 'Fault to inject and heal under load, such as kill:lb1', 'fault'),
    runs: positiveIntegerFlag('--runs <n>', 'Number of runs').withDefault(1),
    ...commonFlags.lab(),
    allowOutside: commonFlags.allowOutside(),
    json: commonFlags.json(),
    timeout: commonFlags.timeout(),
    report: stringFlag('--report <dir>', 'Save results, captures, samples and logs to this folder', 'folder'),
    keep: booleanFlag('--keep', 'Leave the lab running afterwards'),
  },
  notes: [`Note: ${LOAD_DISCLAIMER}.`],
  examples: [
    'lab load fnat-keepalived --rate 500 --duration 20s',
    'lab load fnat-keepalived --fault kill:lb1 --report ./report',
    'lab load dr-one-arm --runs 10 --report ./before',
  ],
  run: async ({ lab }, options) => (await import('./load.ts')).runLoad(lab, options),
});
