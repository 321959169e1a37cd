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
export function listOptionalKeys(schema: z.ZodType, path = ''): readonly string[] {
  const def = schema.def as unknown as ZodDefinition;
  const paths: string[] = [];
  for (const [key, value] of Object.entries(def.shape ?? {})) {
    const keyPath = path === '' ? key : `${path}.${key}`;
    if ((value.def as unknown as ZodDefinition).type === 'optional') paths.push(keyPath);
    paths.push(...listOptionalKeys(value, keyPath));
  }
  if (def.innerType) paths.push(...listOptionalKeys(def.innerType, path));
  if (def.valueType) paths.push(...listOptionalKeys(def.valueType, `${path}.*`));
  if (def.element) paths.push(...listOptionalKeys(def.element, `${path}[]`));
  for (const option of def.options ?? []) paths.push(...listOptionalKeys(option, path));
  return [...new Set(paths)];
}
