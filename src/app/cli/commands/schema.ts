import { buildJsonSchema } from '../../../config/schema/lab.ts';
import { renderLabFileReference } from '../../../config/schema/reference.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { booleanFlag, defineCommand } from '../define-command.ts';

export const schemaCommand = defineCommand({
  arguments: {},
  flags: { reference: booleanFlag('--reference', 'Print a Markdown reference of all keys instead') },
  examples: ['lab schema > lab.schema.json', 'lab schema --reference'],
  run: (_, options) => runSchema(options),
});

/** `lab schema`: prints the lab file's JSON Schema, or its reference. */
async function runSchema(options: { reference?: boolean }): Promise<number> {
  if (options.reference) print(renderLabFileReference());
  else printJson(buildJsonSchema());
  return 0;
}
