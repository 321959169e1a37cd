import { common, maybe, one, verb } from './verb.ts';

export const explain = verb({
  name: 'explain',
  summary: 'Explain the path of a packet hop by hop, with the checks that verify it',
  arguments: {
    lab: one(
      '<lab>',
      'Lab name (a folder in labs/), path to a lab file, or name of a running lab',
      'lab or running lab',
    ),
    service: maybe('[service]', 'Service or SNAT rule (default: all)', 'service'),
  },
  flags: {
    driver: common.lab().driver,
    json: common.json(),
    allowOutside: common.allowOutside(),
  },
  examples: ['lab explain dr-two-arm', 'lab explain hybrid web', 'lab explain tun-one-arm --json'],
  run: async ({ lab, service }, options) => (await import('./explain.ts')).explain(lab, service, options),
});
