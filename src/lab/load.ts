import type { z } from 'zod';
import { didYouMean } from '../nearest.ts';
import type { DiagnosticCollector } from './diagnostic.ts';
import { labFile, NODE_KEYS, type RawLab } from './schema.ts';
import type { LabSource, YamlPath } from './source.ts';

type Issue = z.core.$ZodIssue;

function valueAt(value: unknown, path: YamlPath): unknown {
  return path.reduce<unknown>(
    (v, key) =>
      v !== null && typeof v === 'object' && Object.hasOwn(v, key)
        ? (v as Record<string | number, unknown>)[key]
        : undefined,
    value,
  );
}

function shown(value: unknown): string {
  if (value === null || value === undefined) return 'nothing';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object') return 'a mapping';
  const text = JSON.stringify(value);
  return text.length > 60 ? `${text.slice(0, 57)}..."` : text;
}

/** Returns the keys that the schema has at a path, to suggest the nearest one for a misspelling. */
function knownKeys(schema: unknown, path: YamlPath): readonly string[] {
  let at = schema as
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
    while (at?.def?.innerType) at = at.def.innerType as typeof at;
    if (at?.def?.options) at = at.def.options.find((o) => o.def?.type === 'object') as typeof at;
    if (key === undefined) break;
    const def = at?.def;
    at = (
      def?.shape ? (def.shape as Record<string, unknown>)[String(key)] : (def?.valueType ?? def?.element)
    ) as typeof at;
  }
  return Object.keys(at?.def?.shape ?? {});
}

/** Returns a hint if the text is `key:value` without a space after the colon, or else an empty string. */
function withoutSpace(text: string, known: readonly string[]): string {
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
function innermost(issue: Issue): readonly Issue[] {
  if (issue.code !== 'invalid_union') return [issue];
  const form = issue.errors.find((errors) => errors.length > 0 && errors.every((e) => e.path.length > 0));
  return form?.flatMap((inner) => innermost({ ...inner, path: [...issue.path, ...inner.path] })) ?? [issue];
}

function report(source: LabSource, issue: Issue, mistakes: DiagnosticCollector): void {
  const path = issue.path as YamlPath;
  const value = valueAt(source.value, path);
  const wrong = (at: YamlPath, message: () => string, where: 'key' | 'value') =>
    mistakes.add(() => source.at(at, message(), where));
  if (issue.code === 'unrecognized_keys') {
    const known = knownKeys(labFile, path);
    const keys = path.length > 0 ? issue.keys : issue.keys.filter((key) => !source.unread.has(`${key}.`));
    for (const key of keys)
      wrong([...path, key], () => `unknown key "${key}"${withoutSpace(key, known) || didYouMean(key, known)}`, 'key');
    return;
  }
  if (issue.code === 'invalid_key') {
    const [inner] = issue.issues;
    if (inner) wrong(path, () => `invalid name "${String(path.at(-1))}": ${inner.message}`, 'key');
    return;
  }
  // Keys that are not segment names are handled by `reportUnknownNodeKeys`.
  if (isNodeKey(path) && valueAt(source.value, ['segments', String(path[2])]) === undefined) return;
  if (value === undefined && path.length > 0) {
    const parent = path.slice(0, -1);
    const owner = parent.length > 0 ? `"${parent.join('.')}"` : 'the lab';
    wrong(parent, () => `${owner} is missing "${String(path.at(-1))}": ${issue.message}`, 'key');
    return;
  }
  const words = () => {
    if (path.at(-1) === 'password') return typeof value === 'number' ? `${issue.message}, in quotes` : issue.message;
    const allowed = issue.code === 'invalid_value' ? issue.values.map(String) : [];
    const near =
      typeof value === 'string' ? withoutSpace(value, knownKeys(labFile, path)) || didYouMean(value, allowed) : '';
    return `${issue.message}, not ${shown(value)}${near}`;
  };
  wrong(path, words, value !== null && typeof value === 'object' ? 'key' : 'value');
}

/** The part of a lab file that passed schema validation. */
export interface SchemaResult {
  /** The file without its invalid entries; undefined if too little is left to check further. */
  readonly raw: RawLab | undefined;
  /** Entries that were removed, such as `nodes.rs1`. References to them are not reported as errors. */
  readonly dropped: ReadonlySet<string>;
}

/** Validates a parsed file against the schema. Adds all errors to `diagnostics` and returns the valid remainder. */
export function checkShape(source: LabSource, mistakes: DiagnosticCollector): SchemaResult {
  const parsed = labFile.safeParse(source.value);
  if (parsed.success && source.unread.size === 0) {
    unknownNodeKeys(source, parsed.data.segments, mistakes);
    return { raw: withoutPrototypes(parsed.data), dropped: new Set() };
  }
  const issues = (parsed.error?.issues ?? []).flatMap(innermost).flatMap((issue) => readable(source, issue));
  for (const issue of issues) report(source, issue, mistakes);
  unknownNodeKeys(source, valueAt(source.value, ['segments']), mistakes);
  // Addresses cannot be validated unless all segments are known.
  if (source.unread.has('segments.')) return { raw: undefined, dropped: new Set() };
  const { value, dropped } = withoutMistakes(source.value, issues, unreadOf(source));
  if ([...dropped].some((entry) => entry.startsWith('segments.'))) return { raw: undefined, dropped };
  const rest = labFile.safeParse(value);
  return { raw: rest.success ? withoutPrototypes(rest.data) : undefined, dropped };
}

/** Drops an issue, or those of its keys, that a syntax error may have caused. */
function readable(source: LabSource, issue: Issue): readonly Issue[] {
  const path = issue.path as YamlPath;
  if (!isUnread(source, path)) return [issue];
  if (issue.code !== 'unrecognized_keys') return [];
  const keys = issue.keys.filter((key) => !isUnread(source, [...path, key]));
  return keys.length > 0 ? [{ ...issue, keys }] : [];
}

/** Returns whether a syntax error at or before a path prevented it from being parsed. */
function isUnread(source: LabSource, [section, entry, key]: YamlPath): boolean {
  const all = unreadOf(source);
  if (section === undefined) return false;
  if (valueAt(source.value, [section]) === undefined) return all.has(`${section}.`);
  if (entry === undefined) return all.has(`${section}.`);
  return all.has(`${section}.${entry}`) && !source.read.has(`${section}.${entry}.${key}`);
}

/** Returns the paths that could not be parsed. Includes missing sections, which a syntax error may have swallowed. */
function unreadOf({ unread, value }: LabSource): ReadonlySet<string> {
  if (unread.size === 0) return unread;
  const missing = Object.keys(labFile.shape).filter((section) => valueAt(value, [section]) === undefined);
  return new Set([...unread, ...missing.map((section) => `${section}.`)]);
}

/**
 * Returns the same mappings as objects without a prototype: a segment called `constructor` exists only if the file
 * defines it.
 */
function withoutPrototypes<T>(value: T): T {
  if (Array.isArray(value)) return value.map(withoutPrototypes) as T;
  if (value === null || typeof value !== 'object') return value;
  const entries = Object.entries(value).map(([key, inner]) => [key, withoutPrototypes(inner)] as const);
  return Object.assign(Object.create(null), Object.fromEntries(entries)) as T;
}

/**
 * Returns a copy without the unparsed and invalid parts. An unknown key is removed by itself; any other issue removes
 * the entire node, service or step.
 */
function withoutMistakes(
  value: unknown,
  issues: readonly Issue[],
  unread: ReadonlySet<string>,
): { value: unknown; dropped: ReadonlySet<string> } {
  const copy = structuredClone(value);
  const dropped = new Set<string>(unread);
  const steps = new Set<number>();
  for (const part of unread) if (/^scenario\.\d/.test(part)) steps.add(Number(part.slice('scenario.'.length)));
  for (const issue of issues) {
    const path = issue.path as YamlPath;
    const owner = issue.code === 'unrecognized_keys' ? valueAt(copy, path) : undefined;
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
    const section = valueAt(copy, [entry.slice(0, dot)]);
    if (section !== null && typeof section === 'object')
      delete (section as Record<string, unknown>)[entry.slice(dot + 1)];
  }
  const scenario = valueAt(copy, ['scenario']);
  if (Array.isArray(scenario)) for (const i of steps) scenario[i] = null;
  if (Array.isArray(scenario) && steps.size > 0)
    (copy as { scenario: unknown }).scenario = scenario.filter((s) => s !== null);
  return { value: copy, dropped };
}

/** Reports keys of nodes that are neither known nor the name of a segment. */
function unknownNodeKeys(source: LabSource, segments: unknown, mistakes: DiagnosticCollector): void {
  const names = segments !== null && typeof segments === 'object' ? Object.keys(segments) : [];
  const known = new Set([...names, ...NODE_KEYS]);
  const nodes = valueAt(source.value, ['nodes']);
  if (segments === undefined || source.unread.has('segments.')) return; // any key may be a segment
  if (nodes === null || typeof nodes !== 'object') return;
  for (const [node, value] of Object.entries(nodes) as [string, unknown][]) {
    const keys = value !== null && typeof value === 'object' && !Array.isArray(value) ? Object.keys(value) : [];
    for (const key of keys.filter((k) => !known.has(k) && !isUnread(source, ['nodes', node, k])))
      mistakes.add(() =>
        source.at(
          ['nodes', node, key],
          `"${key}" is neither a segment name nor a valid node key${didYouMean(key, known)}`,
          'key',
        ),
      );
  }
}
