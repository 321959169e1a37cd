import { common, given, one, verb } from './verb.ts';

export const graph = verb({
  name: 'graph',
  summary: 'Draw the topology: segments, nodes, addresses, VIPs and packet paths',
  arguments: {
    lab: one(
      '<lab>',
      'Lab name (a folder in labs/), path to a lab file, or name of a running lab',
      'lab or running lab',
    ),
  },
  flags: {
    svg: given('--svg', 'Output SVG'),
    mermaid: given('--mermaid', 'Output a Mermaid flowchart'),
    allowOutside: common.allowOutside(),
  },
  examples: ['lab graph dr-two-arm', 'lab graph dr-two-arm --svg > dr-two-arm.svg', 'lab graph dr-two-arm --mermaid'],
  run: async ({ lab }, options) => (await import('./graph.ts')).graph(lab, options),
});
