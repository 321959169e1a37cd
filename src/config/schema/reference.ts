import { buildJsonSchema } from './lab.ts';

interface Schema {
  readonly description?: string;
  readonly enum?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
}

interface Key {
  readonly path: string;
  readonly isRequired: boolean;
  readonly schema: Schema;
}

/** Lists the keys below a value, depth first, in all of the value's forms. */
function listKeys(schema: Schema, path: string): Key[] {
  const { properties = {}, required = [], additionalProperties, items, anyOf = [] } = schema;
  const children = Object.entries(properties);
  if (typeof additionalProperties === 'object') children.push(['NAME', additionalProperties]);
  return [
    ...children.flatMap(([name, child]) => {
      const key = { path: path === '' ? name : `${path}.${name}`, isRequired: required.includes(name), schema: child };
      return [...(name === 'NAME' && !child.description ? [] : [key]), ...listKeys(child, key.path)];
    }),
    ...(items ? listKeys(items, `${path}[]`) : []),
    ...anyOf.flatMap((form) => listKeys(form, path)),
  ];
}

function renderRow({ path, isRequired, schema }: Key): string {
  const choices = schema.enum ? ` One of ${schema.enum.map((choice) => `\`${choice}\``).join(', ')}.` : '';
  const description = `${schema.description ?? ''}.${choices}`.replaceAll('|', '\\|');
  // Lists of allowed characters must not become emphasis.
  const escaped = description.replaceAll(/(`[^`]*`)|\*/g, (_, code?: string) => code ?? '\\*');
  return `| \`${path}\` | ${isRequired ? 'yes' : ''} | ${escaped} |`;
}

/** Returns the section of a key: its top-level key, or its kind of scenario step. */
function getSection({ path }: Key): string {
  return /^scenario\[\]\.\w+|^\w+/.exec(path)?.[0] ?? path;
}

/** Keys that are documented once: those of a `check` step, and the IDs of lint rules. */
const REPEATED_KEYS = /^lint_ignore\.|\.(during|healed)\[\]\./;

/** Generates the Markdown reference of all lab file keys from the schema. */
export function renderLabFileReference(): string {
  const keys = listKeys(buildJsonSchema() as Schema, '').filter(({ path }) => !REPEATED_KEYS.test(path));
  const tables = new Map<string, string[]>();
  for (const key of keys) {
    const section = getSection(key);
    const hasOwnTable = keys.some((other) => other.path !== section && getSection(other) === section);
    const parent = section.startsWith('scenario') ? 'scenario' : 'Top level';
    const title = hasOwnTable ? section.replace(/^scenario\[\]\.(\w+)/, '$1 step') : parent;
    tables.set(title, [...(tables.get(title) ?? []), renderRow(key)]);
  }
  const sections = [...tables].map(
    ([title, rows]) => `## ${title}\n\n| Key | Required | Description |\n| --- | --- | --- |\n${rows.join('\n')}\n`,
  );
  return `# Lab file

This page lists every key of \`lab.yaml\`. \`NAME\` stands for a name that you choose, and \`[]\` for an item of a list. A required key
is needed only if its parent is present and is a mapping. For an introduction, see [Write a lab](../guides/writing.md).

It is generated from the schema by \`lab schema --reference\`.

${sections.join('\n')}`;
}
