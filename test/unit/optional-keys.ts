import type { z } from 'zod';

/** The parts of a zod definition needed to traverse it. */
interface ZodDefinition {
  readonly type: string;
  readonly shape?: Readonly<Record<string, z.ZodType>>;
  readonly innerType?: z.ZodType;
  readonly valueType?: z.ZodType;
  readonly element?: z.ZodType;
  readonly options?: readonly z.ZodType[];
}

/** Lists the path of every optional key, such as `services.*.health.retry`. `*` is any name and `[]` any list item. */
export function optionalKeys(schema: z.ZodType, path = ''): readonly string[] {
  const def = schema.def as unknown as ZodDefinition;
  const found: string[] = [];
  for (const [key, value] of Object.entries(def.shape ?? {})) {
    const at = path === '' ? key : `${path}.${key}`;
    if ((value.def as unknown as ZodDefinition).type === 'optional') found.push(at);
    found.push(...optionalKeys(value, at));
  }
  if (def.innerType) found.push(...optionalKeys(def.innerType, path));
  if (def.valueType) found.push(...optionalKeys(def.valueType, `${path}.*`));
  if (def.element) found.push(...optionalKeys(def.element, `${path}[]`));
  for (const option of def.options ?? []) found.push(...optionalKeys(option, path));
  return [...new Set(found)];
}
