import { maybe, verb } from './verb.ts';

export const docs = verb({
  name: 'docs',
  summary: 'Open the manual in a browser (prints the URL if there is no terminal)',
  arguments: { word: maybe('[word]', 'Mode, scheduler, fault, check, lab or other page to open', 'nothing') },
  flags: {},
  examples: ['lab docs', 'lab docs dr', 'lab docs kill', 'lab docs failover.outage'],
  run: async ({ word }) => (await import('./docs.ts')).docs(word),
});
