import { readdirSync, readFileSync } from 'node:fs';
import { type CommandEntry, cliCommands } from '../src/app/cli/commands.ts';
import { joinBlocks, renderCode, toSentence } from './markdown.ts';

/** Generates the CLI reference from the command definitions. */
export async function renderCommandReference(): Promise<string> {
  const sections = await Promise.all(cliCommands.map((entry) => renderCommand('## lab', entry)));
  return joinBlocks(
    '# Commands',
    'A lab is given as the name of a folder in `labs/`, or as a path. Most commands default to the lab.yaml in the current folder. [Test runs](/test-runs.md#exit-codes) lists the exit codes.',
    ...sections,
  );
}

async function renderCommand(prefix: string, entry: CommandEntry): Promise<string> {
  const heading = `${prefix} ${entry.name}`;
  if ('commands' in entry) {
    const sections = await Promise.all(entry.commands.map((child) => renderCommand(`#${heading}`, child)));
    return joinBlocks(heading, toSentence(entry.summary), ...sections);
  }
  const command = await entry.load();
  const escapeCell = (text: string) => text.replaceAll('|', '\\|');
  const rows = [
    ...Object.values(command.arguments).map(({ syntax, help }) => [syntax, help]),
    ...Object.values(command.flags).flatMap(({ option }) =>
      option.hidden ? [] : [[option.flags, option.description]],
    ),
  ].map(([syntax = '', help = '']) => `| \`${escapeCell(syntax)}\` | ${escapeCell(help)} |`);
  return joinBlocks(
    heading,
    toSentence(entry.summary),
    rows.length > 0 ? ['| Argument or option | Description |', '| --- | --- |', ...rows].join('\n') : '',
    // Notes are laid out for the terminal, and some contain columns.
    command.notes.length > 0 ? renderCode('', command.notes.join('\n')) : '',
    renderCode('sh', command.examples.join('\n')),
  );
}

/** An exported declaration of a .d.ts file, with its comment. */
const EXPORTED_DECLARATION =
  /(\/\*\*(?:[^*]|\*(?!\/))*\*\/\n)?export (?:declare )?(?:class|interface|type|function) (\w+)[^\n]*(?:\n(?!export |\/\/ |\/\*\*)[^\n]*)*/g;
/** Maps each package entry point to its declaration file. */
const ENTRY_POINTS = {
  lvslab: 'app/library/index.d.ts',
  'lvslab/testcontainers': 'app/library/testcontainers.d.ts',
} as const;

/** Generates the library reference from the API snapshot, which a test keeps up to date. */
export function renderLibraryReference(): string {
  const apiSnapshot = readFileSync('test/cli/library.txt', 'utf8');
  const [, ...files] = apiSnapshot.split(/^\/\/ (?=[\w./-]+\.d\.ts$)/m);
  const findFileText = (name: string) => files.find((file) => file.startsWith(name)) ?? '';
  const exported = findFileText(ENTRY_POINTS.lvslab).match(/\{[^}]*\}/g) ?? [];
  const publicNames = new Set(exported.flatMap((names) => names.match(/\w+/g) ?? []));
  const body = Object.entries(ENTRY_POINTS).flatMap(([entry, file]) => {
    const texts =
      file === ENTRY_POINTS.lvslab
        ? files.filter((f) => !f.startsWith(ENTRY_POINTS['lvslab/testcontainers']))
        : [findFileText(file)];
    const declarations = texts.flatMap((text) => [...text.matchAll(EXPORTED_DECLARATION)]);
    return [
      `## ${entry}`,
      ...declarations
        .filter(([, , name = '']) => file !== ENTRY_POINTS.lvslab || publicNames.has(name))
        .map(([match, comment = '', name = '']) => {
          const description = comment.replaceAll(/^\s*\/?\*+\/? ?|\*\/$/gm, '').trim();
          return joinBlocks(`### ${name}`, description, renderCode('ts', match.slice(comment.length)));
        }),
    ];
  });
  return joinBlocks(
    '# Library API',
    'See [Use lvslab as a library](/library.md) for examples.',
    ...body,
    '## Failure reasons',
    'The values of `Failure.reason`:',
    listFailureReasons()
      .map((reason) => `\`${reason}\``)
      .join(', '),
  );
}

/** Matches the creation of a Failure, up to its reason. */
const FAILURE_CREATION =
  /(?:(?:usageError|environmentError|new UnsupportedLabError)\(|(?:new Failure|super)\([^,;]+,)\s*'([a-z-]+)'/g;

/** Lists the reasons of the failures that code outside the CLI creates. */
export function listFailureReasons(): readonly string[] {
  const reasons = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !/^app\/(cli|kubernetes|live)\//.test(file))
    .flatMap((file) => [...readFileSync(`src/${file}`, 'utf8').matchAll(FAILURE_CREATION)])
    .flatMap(([, reason]) => reason ?? []);
  return [...new Set(reasons)].sort();
}
