/** The subset of JSON Schema (draft 2020-12) that the lab file schema uses. */
export interface EditorSchema {
  readonly type?: string;
  readonly description?: string;
  readonly examples?: readonly unknown[];
  readonly enum?: readonly (string | number)[];
  readonly const?: string | number | boolean;
  readonly properties?: Readonly<Record<string, EditorSchema>>;
  readonly additionalProperties?: EditorSchema | boolean;
  readonly items?: EditorSchema;
  readonly anyOf?: readonly EditorSchema[];
  readonly allOf?: readonly EditorSchema[];
}

/** A cursor position in YAML: the key path (`-` for a list item) and whether a key or a value comes next. */
export interface CursorContext {
  readonly path: readonly string[];
  readonly next: 'key' | 'value';
}

/** A key or value that is valid at the cursor. */
export interface CompletionHint {
  readonly label: string;
  readonly description: string;
  /** Text to append, such as the colon after a key. */
  readonly suffix: string;
}

const KEY = /^("[^"]*"|'[^']*'|[^\s:{}[\],#&*][^:{}[\],#]*):(?:\s+|$)/;
/** An anchor before a value. */
const ANCHOR = /^&\S+\s*/;

/** An unclosed `{` or `[`. */
interface FlowCollection {
  readonly isList: boolean;
  key: string | undefined;
}

/** Finds the context at the end of `text` from indentation and brackets, since partial input may not be valid YAML. */
export function getCursorContext(text: string): CursorContext {
  const lines = text.split('\n');
  const block: { readonly indent: number; readonly key: string }[] = [];
  const open: FlowCollection[] = [];
  let expectsValue = false;
  for (const [lineIndex, line] of lines.entries()) {
    let rest = line;
    if (open.length === 0) {
      const indent = line.length - line.trimStart().length;
      rest = line.slice(indent);
      if ((rest === '' && lineIndex < lines.length - 1) || rest.startsWith('#')) continue;
      expectsValue = false;
      // List items may have the same indentation as their parent key.
      const isListItem = rest.startsWith('- ') || rest === '-';
      while (
        (block.at(-1)?.indent ?? -1) > indent ||
        (block.at(-1)?.indent === indent && !(isListItem && block.at(-1)?.key !== '-'))
      )
        block.pop();
      let column = indent;
      for (let item = /^-(\s+|$)/.exec(rest); item; item = /^-(\s+|$)/.exec(rest)) {
        block.push({ indent: column, key: '-' });
        column += item[0].length;
        rest = rest.slice(item[0].length);
      }
      const key = KEY.exec(rest);
      if (key) {
        block.push({ indent: column, key: unquote(key[1]) });
        rest = rest.slice(key[0].length).replace(ANCHOR, '');
        expectsValue = true;
      }
    }
    scanFlowCollections(rest, open);
  }
  const inner = open.flatMap(({ isList, key }) => (isList ? ['-'] : (key ?? [])));
  const last = open.at(-1);
  const isValueNext = last ? last.isList || last.key !== undefined : expectsValue;
  return {
    path: [...block.map((b) => b.key), ...inner],
    next: isValueNext ? 'value' : 'key',
  };
}

/** Updates the stack of open collections, and the current key of each, for one line. */
function scanFlowCollections(text: string, open: FlowCollection[]): void {
  let rest = text;
  while (rest !== '') {
    const [part = ''] = /^(?:"[^"]*"?|'[^']*'?|\s#.*|.)/.exec(rest) ?? [];
    const last = open.at(-1);
    const key = last && !last.isList && last.key === undefined ? KEY.exec(rest) : null;
    if (key && last) {
      last.key = unquote(key[1]);
      rest = rest.slice(key[0].length).replace(ANCHOR, '');
      continue;
    }
    if (part === '{' || part === '[') open.push({ isList: part === '[', key: undefined });
    else if (part === '}' || part === ']') open.pop();
    else if (part === ',' && last) last.key = undefined;
    rest = rest.slice(Math.max(1, part.length));
  }
}

function unquote(key = ''): string {
  return key.trim().replace(/^(["'])(.*)\1$/, '$2');
}

/** Returns a schema and all of its `anyOf` and `allOf` subschemas. */
function flattenSchema(schema: EditorSchema): readonly EditorSchema[] {
  return [schema, ...[...(schema.anyOf ?? []), ...(schema.allOf ?? [])].flatMap(flattenSchema)];
}

/** Returns the schemas that apply to the value at a path. */
function findSchemasAt(schema: EditorSchema, path: readonly string[]): readonly EditorSchema[] {
  return path.reduce<readonly EditorSchema[]>(
    (schemas, key) =>
      schemas.flatMap((s): readonly EditorSchema[] => {
        const { items, properties, additionalProperties } = s;
        const child =
          key === '-'
            ? items
            : (properties?.[key] ?? (typeof additionalProperties === 'object' ? additionalProperties : undefined));
        return child ? flattenSchema(child) : [];
      }),
    flattenSchema(schema),
  );
}

/** Returns the keys or values that are valid at the cursor. */
export function getCompletionHints(schema: EditorSchema, { path, next }: CursorContext): readonly CompletionHint[] {
  const schemas = findSchemasAt(schema, path);
  const hints = schemas.flatMap((s): readonly CompletionHint[] => {
    if (next === 'key')
      return Object.entries(s.properties ?? {}).map(([label, child]) => ({
        label,
        description: child.description ?? '',
        suffix: ': ',
      }));
    const typeValues = s.type === 'boolean' ? [true, false] : [];
    const values = s.enum ?? (s.const === undefined ? typeValues : [s.const]);
    return values.map((value) => ({ label: `${value}`, description: '', suffix: '' }));
  });
  return [...new Map(hints.map((hint) => [hint.label, hint])).values()];
}

/** Returns the description of the value at a path, followed by one line per example. */
export function describeSchemaPath(schema: EditorSchema, path: readonly string[]): readonly string[] {
  const schemas = findSchemasAt(schema, path);
  const description = schemas.flatMap((s) => s.description ?? []).slice(0, 1);
  const examples = schemas.flatMap((s) => s.examples ?? []).map((e) => `${path.at(-1)}: ${toFlowYaml(e)}`);
  return description.length > 0 ? [...description, ...examples] : [];
}

/** Returns a value as YAML on one line. */
function toFlowYaml(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(toFlowYaml).join(', ')}]`;
  if (typeof value === 'object' && value !== null)
    return `{ ${Object.entries(value)
      .map(([key, child]) => `${key}: ${toFlowYaml(child)}`)
      .join(', ')} }`;
  return `${value}`;
}
