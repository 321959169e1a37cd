import * as fc from 'fast-check';
import type { z } from 'zod';

/** The parts of a zod definition needed to generate values. */
interface ZodDefinition {
  readonly type: string;
  readonly shape?: Readonly<Record<string, z.ZodType>>;
  readonly innerType?: z.ZodType;
  readonly in?: z.ZodType;
  readonly keyType?: z.ZodType;
  readonly valueType?: z.ZodType;
  readonly element?: z.ZodType;
  readonly options?: readonly z.ZodType[];
  readonly values?: readonly unknown[];
  readonly entries?: Readonly<Record<string, string>>;
  readonly catchall?: z.ZodType;
}

/** Valid and invalid strings typical of lab files, so that generated values are often meaningful. */
const SAMPLE_STRINGS = [
  'lan',
  'wan',
  'bare',
  'c',
  'lb',
  'lb2',
  'rs',
  'rs2',
  'web',
  'V',
  'o',
  'eth0',
  'bond1',
  'all',
  'none',
  'default',
  '10.0.0.0/24',
  '172.16.0.0/24',
  'fd00::/64',
  '10.0.0.1',
  '10.0.0.2',
  '10.0.0.2/24',
  '10.0.0.100',
  '172.16.0.9',
  'fd00::1',
  'fd00::100',
  '224.0.0.18',
  '0.0.0.0',
  '127.0.0.1',
  '10.0.0.255',
  '::',
  'ff02::1',
  '10.0.0.0/0',
  '1s',
  '0s',
  '500ms',
  '3s',
  '100000000000000000000s',
  '80/tcp',
  '80/tls',
  '53/dns',
  '99999/tcp',
  'kill:lb',
  'kill:rs/nginx',
  '/',
  '/x y',
  '/etc',
  '/root/x',
  '/lab/x',
  './x',
  '../x',
  'true',
  'a"}\n{',
  '',
  '\u0000',
  'blackhole',
  'net.ipv4.ip_forward',
  '__proto__',
  'constructor',
  'toString',
  'www.lab',
  'x'.repeat(300),
];

const arbitraryString = fc.oneof(
  { weight: 9, arbitrary: fc.constantFrom(...SAMPLE_STRINGS) },
  { weight: 1, arbitrary: fc.string() },
);
/** A value of any type, regardless of the schema. */
const arbitraryValue = fc.oneof(
  arbitraryString,
  fc.integer(),
  fc.boolean(),
  fc.constant(null),
  fc.array(arbitraryString, { maxLength: 2 }),
);

/** Generates values that mostly have the shape of the schema. String constraints are ignored. */
export function arbitraryFromSchema(schema: z.ZodType): fc.Arbitrary<unknown> {
  return fc.oneof({ weight: 60, arbitrary: arbitraryOfType(schema) }, { weight: 1, arbitrary: arbitraryValue });
}

function arbitraryOfType(schema: z.ZodType): fc.Arbitrary<unknown> {
  const def = schema.def as unknown as ZodDefinition;
  switch (def.type) {
    case 'optional':
      return arbitraryFromSchema(def.innerType as z.ZodType);
    case 'object':
      return arbitraryObject(def);
    case 'record': {
      const key = fc.constantFrom(...SAMPLE_STRINGS.slice(0, 30));
      return fc.dictionary(key, arbitraryFromSchema(def.valueType as z.ZodType), {
        maxKeys: 4,
        noNullPrototype: false,
      });
    }
    case 'array':
      return fc.array(arbitraryFromSchema(def.element as z.ZodType), { maxLength: 3 });
    case 'union':
      return fc.oneof(...(def.options ?? []).map(arbitraryFromSchema));
    case 'literal':
      return fc.constantFrom(...(def.values ?? []));
    case 'enum':
      return fc.constantFrom(...Object.values(def.entries ?? {}));
    case 'boolean':
      return fc.boolean();
    case 'number':
      return fc.oneof(fc.integer({ min: 0, max: 200 }), fc.integer(), fc.double());
    case 'string':
      return arbitraryString;
    case 'pipe':
      return arbitraryOfType(def.in as z.ZodType);
    case 'never': // A key that the object does not allow.
      return arbitraryValue;
    default:
      throw new Error(`cannot generate values of type ${def.type}`);
  }
}

function arbitraryObject({ shape = {}, catchall }: ZodDefinition): fc.Arbitrary<unknown> {
  const keys = Object.keys(shape);
  const required = keys.filter((key) => (shape[key] as z.ZodType).def.type !== 'optional');
  const knownEntries = fc.record(
    Object.fromEntries(keys.map((key) => [key, arbitraryFromSchema(shape[key] as z.ZodType)])),
    {
      requiredKeys: required,
      noNullPrototype: true,
    },
  );
  if ((catchall?.def as unknown as ZodDefinition | undefined)?.type !== 'union') return knownEntries;
  const extraEntries = fc.dictionary(
    fc.constantFrom('lan', 'wan', 'bare', 'lam'),
    arbitraryFromSchema(catchall as z.ZodType),
    {
      maxKeys: 2,
      noNullPrototype: true,
    },
  );
  return fc.tuple(knownEntries, extraEntries).map(([a, b]) => ({ ...(a as object), ...b }));
}

/** Returns the schemas that apply at a path. Unions yield several. */
function schemasAt(schemas: readonly z.ZodType[], path: readonly (string | number)[]): readonly z.ZodType[] {
  const unwrap = (s: z.ZodType): readonly z.ZodType[] => {
    const def = s.def as unknown as ZodDefinition;
    if (def.innerType) return unwrap(def.innerType);
    return def.options ? def.options.flatMap(unwrap) : [s];
  };
  const [key, ...rest] = path;
  const candidates = schemas.flatMap(unwrap);
  if (key === undefined) return candidates;
  const children = candidates.flatMap((s) => {
    const { shape, valueType, element, catchall } = s.def as unknown as ZodDefinition;
    return (shape ? (shape[key] ?? catchall) : (valueType ?? element)) ?? [];
  });
  return schemasAt(children, rest);
}

/** Lists every path in a value. */
function listPaths(
  value: unknown,
  prefix: readonly (string | number)[] = [],
): readonly (readonly (string | number)[])[] {
  if (value === null || typeof value !== 'object') return [prefix];
  const entries = Array.isArray(value) ? value.map((v, i) => [i, v] as const) : Object.entries(value);
  return [prefix, ...entries.flatMap(([key, v]) => listPaths(v, [...prefix, key]))];
}

/** Returns a copy with the value at a path replaced, or removed if `leaf` is empty. */
function replaceAtPath(
  value: unknown,
  [key, ...rest]: readonly (string | number)[],
  leaf: { readonly with?: unknown },
): unknown {
  if (key === undefined) return leaf.with;
  if (Array.isArray(value)) {
    if (rest.length === 0 && !('with' in leaf)) return value.filter((_, i) => i !== key);
    return value.map((v, i) => (i === key ? replaceAtPath(v, rest, leaf) : v));
  }
  const entries = Object.entries(value as object);
  if (rest.length === 0 && !('with' in leaf)) return Object.fromEntries(entries.filter(([k]) => k !== key));
  return Object.fromEntries(entries.map(([k, v]) => [k, k === key ? replaceAtPath(v, rest, leaf) : v]));
}

/** Mutates values by replacing or removing one to three of their entries. */
export function arbitraryMutation(values: fc.Arbitrary<unknown>, schema: z.ZodType): fc.Arbitrary<unknown> {
  const mutateOnce = (value: unknown): fc.Arbitrary<unknown> =>
    fc.constantFrom(...listPaths(value).filter((p) => p.length > 0)).chain((path) => {
      const schemas = schemasAt([schema], path);
      const replacements = schemas.length > 0 ? fc.oneof(...schemas.map(arbitraryFromSchema)) : arbitraryValue;
      return fc.oneof(
        { weight: 4, arbitrary: replacements.map((replacement) => replaceAtPath(value, path, { with: replacement })) },
        { weight: 1, arbitrary: fc.constant(replaceAtPath(value, path, {})) },
      );
    });
  return values
    .chain(mutateOnce)
    .chain((v) => fc.oneof(fc.constant(v), mutateOnce(v), mutateOnce(v).chain(mutateOnce)));
}
