import { given, verb } from './verb.ts';

export const schema = verb({
  name: 'schema',
  summary: 'Print the JSON Schema for lab files',
  arguments: {},
  flags: { reference: given('--reference', 'Print a Markdown reference of all keys instead') },
  examples: ['lab schema > lab.schema.json', 'lab schema --reference'],
  run: async (_, options) => (await import('./schema.ts')).schema(options),
});
