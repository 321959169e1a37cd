// A lab file whose entries come from its directors' files. It may declare any part of an entry.

import * as z from 'zod';
import { parseAddress } from '../core/net/cidr.ts';
import { formatLabDuration } from '../core/net/duration.ts';
import { PROXY_PROGRAMS } from '../programs/index.ts';
import { getValueAt, isObject, keepOwnValues, type LabErrors, listKeys, parseValue } from './load.ts';
import { type LabFileContent, labFileSchema, type RawEntry } from './schema/lab.ts';
import type { LabSource, YamlPath } from './source.ts';

const SECTIONS = { services: true, snat: true, vrrp: true } as const;
const entriesSchema = labFileSchema.pick(SECTIONS).required();

/** The sections that the directors' files fill. */
export type Entries = z.output<typeof entriesSchema>;

/** A value in whose mappings every key is optional. The items of a list are complete. */
type Declared<T> = T extends readonly unknown[] ? T : { [Key in keyof T]?: Declared<T[Key]> };

export type DeclaredEntries = {
  [Section in keyof Entries]?: Record<string, Declared<RawEntry<Section>>> | undefined;
};

export type DeclaredLab = Omit<LabFileContent, keyof Entries> & DeclaredEntries;

/** Returns whether a lab's services, instances and scenario come from its directors' files. */
export function derivesFromFiles({ value }: LabSource): boolean {
  const get = (...path: YamlPath) => getValueAt(value, path);
  const nodes = listKeys(value, ['nodes']);
  const directors = nodes.filter((node) => get('nodes', node, 'kind') === 'director');
  const isDescribed =
    get('vrrp') ?? get('scenario') ?? listKeys(value, ['services']).some((name) => get('services', name, 'mode'));
  const keys = [...PROXY_PROGRAMS.map(({ name }) => name), 'ipvsadm', 'backup_of', 'firewall'];
  const isImplied =
    nodes.some((node) => keys.some((key) => get('nodes', node, key))) ||
    (!isDescribed && directors.length > 0 && directors.every((node) => get('nodes', node, 'keepalived')));
  return (get('from_files') ?? isImplied) === true;
}

/** Returns the schema of a `Declared` value. */
function toDeclared(schema: z.core.$ZodType): z.core.$ZodType {
  if (schema instanceof z.ZodOptional) return z.optional(toDeclared(schema.unwrap()));
  if (schema instanceof z.ZodUnion) return schema.clone({ ...schema.def, options: schema.options.map(toDeclared) });
  if (schema instanceof z.ZodRecord) return schema.clone({ ...schema.def, valueType: toDeclared(schema.valueType) });
  if (!(schema instanceof z.ZodObject)) return schema;
  const shape = Object.entries(schema.shape).map(([key, inner]) => [key, z.optional(toDeclared(inner))]);
  return schema.clone({ ...schema.def, shape: Object.fromEntries(shape), checks: [] });
}

/** Validates the source of `errors`. Returns undefined if it has any. */
export function validateDeclarations(errors: LabErrors): DeclaredLab | undefined {
  const { shape } = toDeclared(labFileSchema.pick(SECTIONS)) as z.ZodObject;
  const { data } = parseValue(errors, labFileSchema.extend(shape) as z.ZodType<unknown>);
  return errors.count > 0 ? undefined : (data as DeclaredLab);
}

/** Reports the completed entries that lack a key, or have a value outside the limits that apply to every lab. */
export function validateEntries(errors: LabErrors, entries: DeclaredEntries): Entries | undefined {
  return parseValue(errors, z.output(entriesSchema), keepOwnValues(entries)).data;
}

/** What a service's files cannot say, or only suggest. The lab file overrides these keys instead of asserting them. */
const OWN_KEYS: readonly string[] = ['app', 'request', 'response', 'servers', 'inside', 'outside'];

/**
 * Merges the entry at a path of the lab file into a derived one, which comes from `origin`. Where both have a value, the
 * derived one stays and `mismatch` describes a difference.
 */
export function mergeEntry<T>(source: LabSource, entry: YamlPath, value: T, own: unknown, origin: string) {
  const differences: string[] = [];
  const normalize = (scalar: unknown) => parseAddress(String(scalar))?.text ?? scalar;
  const merge = (derived: unknown, declared: unknown, path: YamlPath): unknown => {
    if (derived === undefined || declared === undefined) return derived ?? declared;
    // Lists and short forms have several spellings. The checks compare those with the running lab.
    if (isObject(derived) !== isObject(declared) || [derived, declared].some(Array.isArray)) return declared;
    if (isObject(derived) && isObject(declared)) {
      const mergeKey = (key: string) =>
        OWN_KEYS.includes(key) ? (declared[key] ?? derived[key]) : merge(derived[key], declared[key], [...path, key]);
      return Object.fromEntries(Object.keys({ ...derived, ...declared }).map((key) => [key, mergeKey(key)]));
    }
    const written = getValueAt(source.value, path);
    // Only a duration is text in the file and a number here.
    const actual = typeof derived === 'number' && typeof written !== 'number' ? formatLabDuration(derived) : derived;
    const text = path.at(-1) === 'password' ? 'differs' : `is ${written} in the lab file, but ${actual} in ${origin}`;
    if (normalize(derived) !== normalize(declared)) differences.push(`${path.join('.')} ${text}`);
    return derived;
  };
  return { value: merge(value, own, entry) as T, mismatch: differences.join('; ') };
}
