import { booleanFlag, commonFlags, defineCommand, requiredArgument } from '../define-command.ts';

export const graphCommand = defineCommand({
  name: 'graph',
  summary: 'Draw the topology: segments, nodes, addresses, VIPs and packet paths',
  arguments: {
    lab: requiredArgument(
      '<lab>',
      'Lab name (a folder in labs/), path to a lab file, or name of a running lab',
      'lab or running lab',
    ),
  },
  flags: {
    svg: booleanFlag('--svg', 'Output SVG'),
    mermaid: booleanFlag('--mermaid', 'Output a Mermaid flowchart'),
    ...commonFlags.driver(),
    allowOutside: commonFlags.allowOutside(),
  },
  examples: ['lab graph dr-two-arm', 'lab graph dr-two-arm --svg > dr-two-arm.svg', 'lab graph dr-two-arm --mermaid'],
  run: async ({ lab }, options) => (await import('./graph.ts')).runGraph(lab, options),
});
