import { commonFlags, defineCommand, optionalArgument, requiredArgument } from '../define-command.ts';

export const explainCommand = defineCommand({
  name: 'explain',
  summary: 'Explain the path of a packet hop by hop, with the checks that verify it',
  arguments: {
    lab: requiredArgument(
      '<lab>',
      'Lab name (a folder in labs/), path to a lab file, or name of a running lab',
      'lab or running lab',
    ),
    service: optionalArgument('[service]', 'Service or SNAT rule (default: all)', 'service'),
  },
  flags: {
    ...commonFlags.driver(),
    json: commonFlags.json(),
    allowOutside: commonFlags.allowOutside(),
  },
  examples: ['lab explain dr-two-arm', 'lab explain hybrid web', 'lab explain tun-one-arm --json'],
  run: async ({ lab, service }, options) => (await import('./explain.ts')).runExplain(lab, service, options),
});
