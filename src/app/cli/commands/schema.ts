import { buildJsonSchema } from '../../../config/schema/lab.ts';
import { renderLabFileReference } from '../../../config/schema/reference.ts';
import { print, printJson } from '../../../report/terminal/print.ts';

/** `lab schema`: prints the lab file's JSON Schema, or its reference. */
export async function runSchema(options: { reference?: boolean }): Promise<number> {
  if (options.reference) print(renderLabFileReference());
  else printJson(buildJsonSchema());
  return 0;
}
