import type { z } from 'zod';
import { didYouMean } from '../core/text/suggest.ts';
import type { DiagnosticCollector } from './diagnostic.ts';
import type { RawLab } from './schema/lab.ts';
import { labFileSchema, NODE_KEYS, splitServices } from './schema/lab.ts';
import type { LabSource, YamlPath } from './source.ts';

type Issue = z.core.$ZodIssue;

function getValueAt(value: unknown, path: YamlPath): unknown {
  return path.reduce<unknown>(
    (v, key) =>
      v !== null && typeof v === 'object' && Object.hasOwn(v, key)
        ? (v as Record<string | number, unknown>)[key]
        : undefined,
    value,
  );
}

function describeValue(value: unknown): string {
  if (value === null || value === undefined) return 'nothing';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object') return 'a mapping';
  const text = JSON.stringify(value);
  return text.length > 60 ? `${text.slice(0, 57)}..."` : text;
}

/** Returns the keys that the schema has at a path, to suggest the nearest one for a misspelling. */
function getKnownKeys(schema: unknown, path: YamlPath): readonly string[] {
  let current = schema as
    | {
        def?: {
          type?: string;
          innerType?: unknown;
          shape?: object;
          valueType?: unknown;
          element?: unknown;
          options?: readonly { def?: { type?: string } }[];
        };
      }
    | undefined;
  for (const key of [...path, undefined]) {
    while (current?.def?.innerType) current = current.def.innerType as typeof current;
    if (current?.def?.options) current = current.def.options.find((o) => o.def?.type === 'object') as typeof current;
    if (key === undefined) break;
    const def = current?.def;
    current = (
      def?.shape ? (def.shape as Record<string, unknown>)[String(key)] : (def?.valueType ?? def?.element)
    ) as typeof current;
  }
  return Object.keys(current?.def?.shape ?? {});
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
  return (
    matchedBranch?.flatMap((inner) => unwrapUnionIssue({ ...inner, path: [...issue.path, ...inner.path] })) ?? [issue]
  );
}

function reportIssue(source: LabSource, issue: Issue, diagnostics: DiagnosticCollector): void {
  const path = issue.path as YamlPath;
  const value = getValueAt(source.value, path);
  const addError = (errorPath: YamlPath, message: () => string, target: 'key' | 'value') =>
    diagnostics.add(() => source.createDiagnostic(errorPath, message(), target));
  if (issue.code === 'unrecognized_keys') {
    const known = getKnownKeys(labFileSchema, path);
    const keys = path.length > 0 ? issue.keys : issue.keys.filter((key) => !source.unparsedPaths.has(`${key}.`));
    for (const key of keys)
      addError(
        [...path, key],
        () =>
          `unknown key "${key}"${suggestMissingSpace(key, known) || didYouMean(key, known) || suggestLabKey(key, known)}`,
        'key',
      );
    return;
  }
  if (issue.code === 'invalid_key') {
    const [inner] = issue.issues;
    if (inner) addError(path, () => `invalid name "${String(path.at(-1))}": ${inner.message}`, 'key');
    return;
  }
  // Keys that are not segment names are handled by `reportUnknownNodeKeys`.
  if (isNodeKey(path) && getValueAt(source.value, ['segments', String(path[2])]) === undefined) return;
  if (value === undefined && path.length > 0) {
    const parent = path.slice(0, -1);
    const owner = parent.length > 0 ? `"${parent.join('.')}"` : 'the lab';
    addError(parent, () => `${owner} is missing "${String(path.at(-1))}": ${issue.message}`, 'key');
    return;
  }
  const buildMessage = () => {
    if (path.at(-1) === 'password') return typeof value === 'number' ? `${issue.message}, in quotes` : issue.message;
    const allowed = issue.code === 'invalid_value' ? issue.values.map(String) : [];
    const suggestion =
      typeof value === 'string'
        ? suggestMissingSpace(value, getKnownKeys(labFileSchema, path)) || didYouMean(value, allowed)
        : '';
    return `${issue.message}, not ${describeValue(value)}${suggestion}`;
  };
  addError(path, buildMessage, value !== null && typeof value === 'object' ? 'key' : 'value');
}

/** The part of a lab file that passed schema validation. */
export interface SchemaResult {
  /** The file without its invalid entries; undefined if too little is left to check further. */
  readonly raw: RawLab | undefined;
  /** Entries that were removed, such as `nodes.rs1`. References to them are not reported as errors. */
  readonly dropped: ReadonlySet<string>;
}

/** Validates a parsed file against the schema. Adds all errors to `diagnostics` and returns the valid remainder. */
export function validateSchema(source: LabSource, diagnostics: DiagnosticCollector): SchemaResult {
  const parsed = labFileSchema.safeParse(source.value);
  if (parsed.success && source.unparsedPaths.size === 0) {
    reportUnknownNodeKeys(source, parsed.data.segments, diagnostics);
    return { raw: splitServices(stripPrototypes(parsed.data)), dropped: new Set() };
  }
  const issues = (parsed.error?.issues ?? [])
    .flatMap(unwrapUnionIssue)
    .flatMap((issue) => omitSyntaxRelated(source, issue));
  for (const issue of issues) reportIssue(source, issue, diagnostics);
  reportUnknownNodeKeys(source, getValueAt(source.value, ['segments']), diagnostics);
  // Addresses cannot be validated unless all segments are known.
  if (source.unparsedPaths.has('segments.')) return { raw: undefined, dropped: new Set() };
  const { value, dropped } = removeInvalidEntries(source.value, issues, getUnparsedPaths(source));
  if ([...dropped].some((entry) => entry.startsWith('segments.'))) return { raw: undefined, dropped };
  const reparsed = labFileSchema.safeParse(value);
  return { raw: reparsed.success ? splitServices(stripPrototypes(reparsed.data)) : undefined, dropped };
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
  if (getValueAt(source.value, [section]) === undefined) return unparsedPaths.has(`${section}.`);
  if (entry === undefined) return unparsedPaths.has(`${section}.`);
  return unparsedPaths.has(`${section}.${entry}`) && !source.keysBeforeError.has(`${section}.${entry}.${key}`);
}

/** Returns the paths that could not be parsed. Includes missing sections, which a syntax error may have swallowed. */
function getUnparsedPaths({ unparsedPaths, value }: LabSource): ReadonlySet<string> {
  if (unparsedPaths.size === 0) return unparsedPaths;
  const missing = Object.keys(labFileSchema.shape).filter((section) => getValueAt(value, [section]) === undefined);
  return new Set([...unparsedPaths, ...missing.map((section) => `${section}.`)]);
}

/**
 * Returns the same mappings as objects without a prototype: a segment called `constructor` exists only if the file
 * defines it.
 */
function stripPrototypes<T>(value: T): T {
  if (Array.isArray(value)) return value.map(stripPrototypes) as T;
  if (value === null || typeof value !== 'object') return value;
  const entries = Object.entries(value).map(([key, inner]) => [key, stripPrototypes(inner)] as const);
  return Object.assign(Object.create(null), Object.fromEntries(entries)) as T;
}

/**
 * Returns a copy without the unparsed and invalid parts. An unknown key is removed by itself; any other issue removes
 * the entire node, service or step.
 */
function removeInvalidEntries(
  value: unknown,
  issues: readonly Issue[],
  unparsedPaths: ReadonlySet<string>,
): { value: unknown; dropped: ReadonlySet<string> } {
  const copy = structuredClone(value);
  const dropped = new Set<string>(unparsedPaths);
  const steps = new Set<number>();
  for (const part of unparsedPaths) if (/^scenario\.\d/.test(part)) steps.add(Number(part.slice('scenario.'.length)));
  for (const issue of issues) {
    const path = issue.path as YamlPath;
    const owner = issue.code === 'unrecognized_keys' ? getValueAt(copy, path) : undefined;
    if (issue.code === 'unrecognized_keys' && owner !== null && typeof owner === 'object') {
      for (const key of issue.keys) delete (owner as Record<string, unknown>)[key];
      // The misspelled key is gone, so the entry may lack the right one.
      if (path.length >= 2) dropped.add(`${path[0]}.${path[1]}`);
    } else if (path[0] === 'scenario' && typeof path[1] === 'number') {
      steps.add(path[1]);
    } else if (path.length >= 2) {
      dropped.add(`${path[0]}.${path[1]}`);
    }
  }
  for (const entry of dropped) {
    const dot = entry.indexOf('.');
    const section = getValueAt(copy, [entry.slice(0, dot)]);
    if (section !== null && typeof section === 'object')
      delete (section as Record<string, unknown>)[entry.slice(dot + 1)];
  }
  const scenario = getValueAt(copy, ['scenario']);
  if (Array.isArray(scenario)) for (const i of steps) scenario[i] = null;
  if (Array.isArray(scenario) && steps.size > 0)
    (copy as { scenario: unknown }).scenario = scenario.filter((s) => s !== null);
  return { value: copy, dropped };
}

/** Reports keys of nodes that are neither known nor the name of a segment. */
function reportUnknownNodeKeys(source: LabSource, segments: unknown, diagnostics: DiagnosticCollector): void {
  const names = segments !== null && typeof segments === 'object' ? Object.keys(segments) : [];
  const known = new Set([...names, ...NODE_KEYS]);
  const nodes = getValueAt(source.value, ['nodes']);
  if (segments === undefined || source.unparsedPaths.has('segments.')) return; // any key may be a segment
  if (nodes === null || typeof nodes !== 'object') return;
  for (const [node, value] of Object.entries(nodes) as [string, unknown][]) {
    const keys = value !== null && typeof value === 'object' && !Array.isArray(value) ? Object.keys(value) : [];
    for (const key of keys.filter((k) => !known.has(k) && !isUnparsed(source, ['nodes', node, k])))
      diagnostics.add(() =>
        source.createDiagnostic(
          ['nodes', node, key],
          `"${key}" is neither a segment name nor a valid node key${didYouMean(key, known)}`,
          'key',
        ),
      );
  }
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
