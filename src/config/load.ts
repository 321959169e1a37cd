import * as z from 'zod';
import { DiagnosticCollector } from '../core/errors/diagnostic.ts';
import { formatLabDuration } from '../core/net/duration.ts';
import { didYouMean } from '../core/text/suggest.ts';
import { type LabFileContent, labFileSchema, NODE_KEYS, type RawLab, type RawService } from './schema/lab.ts';
import type { Anchor, LabSource, RelatedPath, YamlPath } from './source.ts';

/** The errors of a lab file, beginning with those of its syntax. Entries have keys such as `services.web`. */
export class LabErrors extends DiagnosticCollector {
  readonly source: LabSource;
  /**
   * Entries that were removed as invalid. References to them are not reported as errors. A trailing dot (`nodes.`)
   * marks a whole section as incomplete.
   */
  readonly dropped: Set<string>;
  /** The first error of each optional entry that has one. */
  readonly rejections = new Map<string, string>();
  readonly #optionalEntries: readonly string[];

  /** @param optionalEntries The entries that the lab can do without. */
  constructor(source: LabSource, optionalEntries: readonly string[] = []) {
    super(source.file);
    this.source = source;
    this.dropped = new Set(getUnparsedPaths(source));
    this.#optionalEntries = optionalEntries;
    this.merge(source.diagnostics);
  }

  /** Adds an error at a path. A message with a suggestion is only worth its time if it will be shown. */
  report(path: YamlPath, anchor: Anchor, buildMessage: () => string, related?: RelatedPath): void {
    const entry = path.slice(0, 2).join('.');
    if (this.#optionalEntries.includes(entry) && !this.rejections.has(entry))
      this.rejections.set(entry, buildMessage());
    this.add(() => this.source.createDiagnostic(path, buildMessage(), anchor, related));
  }
}

type Issue = z.core.$ZodIssue;

export function isObject(value: unknown): value is Record<string, unknown> {
  return value !== null && typeof value === 'object';
}

export function getValueAt(value: unknown, path: YamlPath): unknown {
  return path.reduce((v, key) => (isObject(v) && Object.hasOwn(v, key) ? v[key] : undefined), value);
}

/** Lists the keys of a mapping that has not been validated, in the order of the file. */
export function listKeys(value: unknown, path: YamlPath): readonly string[] {
  const mapping = getValueAt(value, path);
  return isObject(mapping) && !Array.isArray(mapping) ? Object.keys(mapping) : [];
}

function describeValue(value: unknown): string {
  if (value === null || value === undefined) return 'nothing';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object') return 'a mapping';
  const text = JSON.stringify(value);
  return text.length > 60 ? `${text.slice(0, 57)}..."` : text;
}

/** Returns the keys that the schema has at a path, to suggest the nearest one for a misspelling. */
function getKnownKeys(path: YamlPath, schema: unknown = labFileSchema): readonly string[] {
  if (schema instanceof z.ZodOptional) return getKnownKeys(path, schema.unwrap());
  const mapping = schema instanceof z.ZodUnion ? schema.options.find((form) => form instanceof z.ZodObject) : schema;
  const [key, ...rest] = path;
  if (key === undefined) return mapping instanceof z.ZodObject ? Object.keys(mapping.shape) : [];
  if (mapping instanceof z.ZodObject) return getKnownKeys(rest, mapping.shape[key] ?? null);
  if (schema instanceof z.ZodRecord) return getKnownKeys(rest, schema.valueType);
  return schema instanceof z.ZodArray ? getKnownKeys(rest, schema.element) : [];
}

/** Returns a hint if the text is `key:value` without a space after the colon, or else an empty string. */
function suggestMissingSpace(text: string, known: readonly string[]): string {
  const key = known.find((k) => text.startsWith(`${k}:`) && text.length > k.length + 1);
  return key === undefined ? '' : `; add a space after the colon: "${key}: ${text.slice(key.length + 1)}"`;
}

/** Returns whether a path is a node key that the schema does not define. Such a key may be a segment name. */
function isNodeKey(path: YamlPath): boolean {
  return path.length === 3 && path[0] === 'nodes' && !NODE_KEYS.includes(String(path[2]));
}

/**
 * Returns the issues of the union branch that matches the value's shape, so that an error inside a mapping is not
 * reported as "expected a number".
 */
function unwrapUnionIssue(issue: Issue): readonly Issue[] {
  if (issue.code !== 'invalid_union') return [issue];
  const matchedBranch = issue.errors.find((errors) => errors.length > 0 && errors.every((e) => e.path.length > 0));
  if (!matchedBranch) return [issue];
  return matchedBranch.flatMap((inner) => unwrapUnionIssue({ ...inner, path: [...issue.path, ...inner.path] }));
}

function reportIssue(errors: LabErrors, issue: Issue, root: unknown): void {
  const { source } = errors;
  const path = issue.path as YamlPath;
  const [parent, name] = [path.slice(0, -1), String(path.at(-1))];
  const given = getValueAt(root, path);
  // The durations of a completed entry are no longer the text of the file.
  const isParsed = issue.code === 'custom' && issue.params?.['isDuration'] && typeof given === 'number';
  const value = isParsed ? formatLabDuration(given) : given;
  if (issue.code === 'unrecognized_keys') {
    const known = getKnownKeys(path);
    const suggest = (key: string) =>
      suggestMissingSpace(key, known) || didYouMean(key, known) || suggestLabKey(key, known);
    for (const key of issue.keys.filter((k) => path.length > 0 || !source.unparsedPaths.has(`${k}.`)))
      errors.report([...path, key], 'key', () => `unknown key "${key}"${suggest(key)}`);
  } else if (issue.code === 'invalid_key') {
    errors.report(path, 'key', () => `invalid name "${name}": ${issue.issues[0]?.message}`);
  } else if (isNodeKey(path) && getValueAt(source.value, ['segments', name]) === undefined) {
    // `reportUnknownNodeKeys` reports keys that are not segment names.
  } else if (value === undefined && path.length > 0) {
    const owner = parent.length > 0 ? `"${parent.join('.')}"` : 'the lab';
    errors.report(parent, 'key', () => `${owner} is missing "${name}": ${issue.message}`);
  } else
    errors.report(path, isObject(value) ? 'key' : 'value', () => {
      if (name === 'password') return typeof value === 'number' ? `${issue.message}, in quotes` : issue.message;
      const allowed = issue.code === 'invalid_value' ? issue.values.map(String) : [];
      const suggest = (text: string) => suggestMissingSpace(text, getKnownKeys(path)) || didYouMean(text, allowed);
      return `${issue.message}, not ${describeValue(value)}${typeof value === 'string' ? suggest(value) : ''}`;
    });
}

/** Parses the source of `errors`, or a value with the same paths, and reports what does not match the schema. */
export function parseValue<T>(errors: LabErrors, schema: z.ZodType<T>, value = errors.source.value) {
  const { data, error } = schema.safeParse(value);
  const issues = (error?.issues ?? []).flatMap(unwrapUnionIssue).flatMap((i) => omitSyntaxRelated(errors.source, i));
  for (const issue of issues) reportIssue(errors, issue, value);
  reportUnknownNodeKeys(errors, value);
  return { data, issues };
}

/**
 * Validates the source of `errors` against the schema.
 * @returns The file without its invalid entries, or undefined if too little is left to check further.
 */
export function validateSchema<T>(errors: LabErrors, schema: z.ZodType<T>): T | undefined {
  const { source, dropped } = errors;
  const { issues, ...parsed } = parseValue(errors, schema);
  const isValid = parsed.data && dropped.size === 0;
  const { data } = isValid ? parsed : schema.safeParse(removeInvalidEntries(source.value, issues, dropped));
  // Addresses cannot be validated unless all segments are known. The resolver relies on this.
  const hasAllSegments = ![...dropped].some((entry) => entry.startsWith('segments.'));
  return hasAllSegments ? data : undefined;
}

/** Separates the services that have a mode and real servers from the others. */
export function toRawLab({ services = {}, ...lab }: LabFileContent): RawLab {
  const entries = Object.entries(services);
  const virtual = entries.filter((entry): entry is [string, RawService] => !!entry[1].mode && !!entry[1].reals);
  const others = entries.filter(([, { mode, reals }]) => !mode || !reals);
  return keepOwnValues({ ...lab, services: Object.fromEntries(virtual), blackBoxServices: Object.fromEntries(others) });
}

/** Drops an issue, or those of its keys, that a syntax error may have caused. */
function omitSyntaxRelated(source: LabSource, issue: Issue): readonly Issue[] {
  const path = issue.path as YamlPath;
  if (!isUnparsed(source, path)) return [issue];
  if (issue.code !== 'unrecognized_keys') return [];
  const keys = issue.keys.filter((key) => !isUnparsed(source, [...path, key]));
  return keys.length > 0 ? [{ ...issue, keys }] : [];
}

/** Returns whether a syntax error at or before a path prevented it from being parsed. */
function isUnparsed(source: LabSource, [section, entry, key]: YamlPath): boolean {
  const unparsedPaths = getUnparsedPaths(source);
  if (section === undefined) return false;
  if (entry === undefined || getValueAt(source.value, [section]) === undefined) return unparsedPaths.has(`${section}.`);
  return unparsedPaths.has(`${section}.${entry}`) && !source.keysBeforeError.has(`${section}.${entry}.${key}`);
}

/** Returns the paths that could not be parsed. Includes missing sections, which a syntax error may have swallowed. */
function getUnparsedPaths({ unparsedPaths, value }: LabSource): ReadonlySet<string> {
  if (unparsedPaths.size === 0) return unparsedPaths;
  const missing = Object.keys(labFileSchema.shape).filter((section) => getValueAt(value, [section]) === undefined);
  return new Set([...unparsedPaths, ...missing.map((section) => `${section}.`)]);
}

/**
 * Returns the same mappings without a prototype and without undefined keys: a segment called `constructor` exists only
 * if the file defines it.
 */
export function keepOwnValues<T>(value: T): T {
  if (Array.isArray(value)) return value.map(keepOwnValues) as T;
  if (!isObject(value)) return value;
  const entries = Object.entries(value).flatMap(([key, own]) => (own === undefined ? [] : [[key, keepOwnValues(own)]]));
  return Object.assign(Object.create(null), Object.fromEntries(entries)) as T;
}

/**
 * Returns a copy without the entries in `dropped`, to which it adds the invalid ones. An unknown key is removed by
 * itself; any other issue removes the entire node, service or step.
 */
function removeInvalidEntries(value: unknown, issues: readonly Issue[], dropped: Set<string>): unknown {
  const copy = structuredClone(value);
  const remove = (path: YamlPath, key: string) => {
    const owner = getValueAt(copy, path);
    if (isObject(owner)) delete owner[key];
  };
  for (const issue of issues) {
    const path = issue.path as YamlPath;
    if (issue.code === 'unrecognized_keys') for (const key of issue.keys) remove(path, key);
    // Without its misspelled key, the entry may lack the right one.
    if (path.length >= 2) dropped.add(`${path[0]}.${path[1]}`);
  }
  for (const entry of dropped) remove([entry.slice(0, entry.indexOf('.'))], entry.slice(entry.indexOf('.') + 1));
  // `flat` closes the gaps that the removed steps leave.
  if (isObject(copy) && Array.isArray(copy['scenario'])) copy['scenario'] = copy['scenario'].flat(0);
  return copy;
}

/** Reports keys of nodes that are neither known nor the name of a segment. */
function reportUnknownNodeKeys(errors: LabErrors, value: unknown): void {
  const { source } = errors;
  // Any key may be a segment.
  if (getValueAt(value, ['segments']) === undefined || source.unparsedPaths.has('segments.')) return;
  const known = new Set([...listKeys(value, ['segments']), ...NODE_KEYS]);
  const describe = (key: string) => `"${key}" is neither a segment name nor a valid node key${didYouMean(key, known)}`;
  for (const node of listKeys(value, ['nodes']))
    for (const key of listKeys(value, ['nodes', node]))
      if (!known.has(key) && !isUnparsed(source, ['nodes', node, key]))
        errors.report(['nodes', node, key], 'key', () => describe(key));
}

/** The lab file's keys for the keywords of keepalived.conf that have a different name. */
const KEYS_BY_KEYWORD = new Map([
  ['lb_algo', 'scheduler'],
  ['lvs_sched', 'scheduler'],
  ['lb_kind', 'mode'],
  ['lvs_method', 'mode'],
  ['real_server', 'reals'],
  ['virtual_server', 'services'],
  ['vrrp_instance', 'vrrp'],
  ['virtual_router_id', 'id'],
  ['virtual_ipaddress', 'addresses'],
]);

function suggestLabKey(keyword: string, known: readonly string[]): string {
  const key = KEYS_BY_KEYWORD.get(keyword);
  return key !== undefined && known.includes(key) ? `; did you mean "${key}"?` : '';
}
