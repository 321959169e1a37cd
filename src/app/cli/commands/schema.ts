import { buildJsonSchema } from '../../../config/schema/lab.ts';
import { renderLabFileReference } from '../../../config/schema/reference.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { defineCommand, flag } from '../define-command.ts';

/** `lab schema`: prints the lab file's JSON Schema, or its reference. */
export const schemaCommand = defineCommand({
  flags: { reference: flag('--reference', 'Print a Markdown reference of all keys instead') },
  examples: ['lab schema > lab.schema.json', 'lab schema --reference'],
  async run(_, options) {
    if (options.reference) print(renderLabFileReference());
    else printJson(buildJsonSchema());
  },
});
