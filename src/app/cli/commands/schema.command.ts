import { booleanFlag, defineCommand } from '../define-command.ts';

export const schemaCommand = defineCommand({
  name: 'schema',
  summary: 'Print the JSON Schema for lab files',
  arguments: {},
  flags: { reference: booleanFlag('--reference', 'Print a Markdown reference of all keys instead') },
  examples: ['lab schema > lab.schema.json', 'lab schema --reference'],
  run: async (_, options) => (await import('./schema.ts')).runSchema(options),
});
