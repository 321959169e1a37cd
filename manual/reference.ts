import { readFileSync } from 'node:fs';
import { type CommandGroup, cliCommands } from '../src/app/cli/commands.ts';
import type { CliCommand } from '../src/app/cli/define-command.ts';
import { renderManualMarkdown } from './guides.ts';
import { escapeHtml, type ManualPage } from './page.ts';

/** Builds the CLI reference from the command definitions. */
export function buildCommandReference(): ManualPage {
  const sections = cliCommands.flatMap((entry) =>
    'commands' in entry ? renderGroup(entry) : [renderCommand(entry.name, entry)],
  );
  return { name: 'commands', title: 'Commands', section: 'Reference', body: sections.join('\n') };
}

function renderGroup({ name, commands: subcommands }: CommandGroup): readonly string[] {
  return subcommands.map((command) => renderCommand(`${name} ${command.name}`, command));
}

function renderCommand(name: string, command: CliCommand): string {
  const rows = [
    ...Object.values(command.arguments).map((a) => [a.syntax, a.help]),
    ...Object.values(command.flags).map(({ option }) => [option.flags, option.description]),
  ];
  return [
    `<h2 id="${name.replaceAll(' ', '-')}">lab ${name}</h2>`,
    `<p>${escapeHtml(toSentence(command.summary))}</p>`,
    ...command.notes.map((note) => `<p>${escapeHtml(note)}</p>`),
    rows.length > 0
      ? `<table><tbody>${rows.map(([form = '', help = '']) => `<tr><td><code>${escapeHtml(form)}</code></td><td>${escapeHtml(help)}</td></tr>`).join('')}</tbody></table>`
      : '',
    `<pre><code>${command.examples.map(escapeHtml).join('\n')}</code></pre>`,
  ].join('\n');
}

function toSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** An exported declaration of a .d.ts file, with its comment. */
const EXPORTED_DECLARATION =
  /(\/\*\*(?:[^*]|\*(?!\/))*\*\/\n)?export (?:declare )?(?:class|interface|type|function) (\w+)[^\n]*(?:\n(?!export |\/\/ |\/\*\*)[^\n]*)*/g;
/** Maps each package entry point to its declaration file. */
const ENTRY_POINTS = {
  lvslab: 'app/library/index.d.ts',
  'lvslab/testcontainers': 'app/library/testcontainers.d.ts',
} as const;

/** Builds the library reference from the API snapshot, which a test keeps up to date. */
export function buildLibraryReference(): ManualPage {
  const apiSnapshot = readFileSync('test/cli/library.txt', 'utf8');
  const [, ...files] = apiSnapshot.split(/^\/\/ (?=[\w./-]+\.d\.ts$)/m);
  const findFileText = (name: string) => files.find((file) => file.startsWith(name)) ?? '';
  const exported = findFileText(ENTRY_POINTS.lvslab).match(/\{[^}]*\}/g) ?? [];
  const publicNames = new Set(exported.flatMap((names) => names.match(/\w+/g) ?? []));
  const reasons = [...findFileText('failure-words.d.ts').matchAll(/^ {4}'?([a-z-]+)'?: \(/gm)].map(
    ([, reason]) => reason,
  );
  const body = Object.entries(ENTRY_POINTS).flatMap(([entry, file]) => {
    const texts =
      file === ENTRY_POINTS.lvslab
        ? files.filter((f) => !f.startsWith(ENTRY_POINTS['lvslab/testcontainers']))
        : [findFileText(file)];
    const declarations = texts.flatMap((text) => [...text.matchAll(EXPORTED_DECLARATION)]);
    return [
      `<h2>import … from '${entry}'</h2>`,
      ...declarations
        .filter(([, , name = '']) => file !== ENTRY_POINTS.lvslab || publicNames.has(name))
        .map(([match, comment = '', name = '']) => {
          const description = comment.replaceAll(/^\s*\/?\*+\/? ?|\*\/$/gm, '').trim();
          const code = escapeHtml(match.slice(comment.length).trim());
          return `<h3 id="${name}">${name}</h3>\n${renderManualMarkdown(description, 'src/library')}\n<pre><code>${code}</code></pre>`;
        }),
    ];
  });
  const reasonsSection = [
    '<h2 id="reasons">Failure reasons</h2>',
    '<p>Each reason has its own typed details, a message and a hint.</p>',
    `<p>${reasons.map((reason) => `<code>${reason}</code>`).join(', ')}</p>`,
  ];
  return { name: 'api', title: 'Library', section: 'Reference', body: [...body, ...reasonsSection].join('\n') };
}
