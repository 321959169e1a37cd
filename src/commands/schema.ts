import { renderLabFileReference } from '../lab/reference.ts';
import { buildJsonSchema } from '../lab/schema.ts';
import { print, printJson } from '../output/print.ts';

/** `lab schema`: prints the lab file's JSON Schema, or its reference. */
export async function runSchema(options: { reference?: boolean }): Promise<number> {
  if (options.reference) print(renderLabFileReference());
  else printJson(buildJsonSchema());
  return 0;
}
