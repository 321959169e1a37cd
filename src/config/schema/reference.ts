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

/** A description stands alone in an editor, so it spells out the notation that this page explains once. */
function omitNotation(description: string): string {
  return description
    .replace(/: a name of at most 12 .*|: a command$| relative to the lab file/, '')
    .replace(/a duration such as .*?, from |an integer from /, '')
    .replace(/(an address|a subnet) such as [\d./]+(?! or|[\d./])/, '$1');
}

function renderRow({ path, isRequired, schema }: Key): string {
  const values = (schema.enum ?? []).map((value) => `\`${value}\``);
  const choices = values.every((value) => schema.description?.includes(value)) ? '' : ` One of ${values.join(', ')}.`;
  const description = `${omitNotation(schema.description ?? '')}.${choices}`.replaceAll('|', '\\|');
  // Lists of allowed characters must not become emphasis.
  const escaped = description.replaceAll(/(`[^`]*`)|\*/g, (_, code?: string) => code ?? '\\*');
  return `| \`${path}\` | ${isRequired ? 'yes' : ''} | ${escaped} |`;
}

/** Returns the section of a key: its top-level key, or its kind of scenario step. */
function getSection({ path }: Key): string {
  return /^scenario\[\]\.\w+|^\w+/.exec(path)?.[0] ?? path;
}

/** Keys that are documented once: the IDs of lint rules, and those of a `check` step, a checked page and `builds`. */
const REPEATED_KEYS = /^lint_ignore\.|\.(during|healed)\[\]\.|\.health\.(http\[\]|ssl(\[\])?)\.|^nodes\.NAME\.builds\./;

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

Numbers are integers, and durations have a unit, as in \`500ms\`, \`1.5s\` or \`1m\`. Paths of your files are relative to the lab file.
Names of nodes and segments have at most 12 lower-case letters, digits and hyphens, and begin with a letter.

${sections.join('\n')}`;
}
