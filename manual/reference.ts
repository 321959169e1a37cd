import { readFileSync } from 'node:fs';
import type { CliCommand } from '../src/commands/verb.ts';
import { type CommandGroup, verbs } from '../src/commands/verbs.ts';
import { rendered } from './guides.ts';
import { escaped, type ManualPage } from './page.ts';

/** Builds the CLI reference from the command definitions. */
export function commandPage(): ManualPage {
  const all = verbs.flatMap((one) => ('verbs' in one ? inGroup(one) : [section(one.name, one)]));
  return { name: 'commands', title: 'Commands', part: 'Reference', body: all.join('\n') };
}

function inGroup({ name, verbs: own }: CommandGroup): readonly string[] {
  return own.map((verb) => section(`${name} ${verb.name}`, verb));
}

function section(name: string, verb: CliCommand): string {
  const rows = [
    ...Object.values(verb.arguments).map((a) => [a.form, a.help]),
    ...Object.values(verb.flags).map(({ option }) => [option.flags, option.description]),
  ];
  return [
    `<h2 id="${name.replaceAll(' ', '-')}">lab ${name}</h2>`,
    `<p>${escaped(sentence(verb.summary))}</p>`,
    ...verb.notes.map((note) => `<p>${escaped(note)}</p>`),
    rows.length > 0
      ? `<table><tbody>${rows.map(([form = '', help = '']) => `<tr><td><code>${escaped(form)}</code></td><td>${escaped(help)}</td></tr>`).join('')}</tbody></table>`
      : '',
    `<pre><code>${verb.examples.map(escaped).join('\n')}</code></pre>`,
  ].join('\n');
}

function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** An exported declaration of a .d.ts file, with its comment. */
const DECLARED =
  /(\/\*\*(?:[^*]|\*(?!\/))*\*\/\n)?export (?:declare )?(?:class|interface|type|function) (\w+)[^\n]*(?:\n(?!export |\/\/ |\/\*\*)[^\n]*)*/g;
/** Maps each package entry point to its declaration file. */
const ENTRIES = {
  lvslab: 'library/index.d.ts',
  'lvslab/testcontainers': 'library/testcontainers.d.ts',
} as const;

/** Builds the library reference from the API snapshot, which a test keeps up to date. */
export function libraryPage(): ManualPage {
  const surface = readFileSync('test/cli/library.txt', 'utf8');
  const [, ...files] = surface.split(/^\/\/ (?=[\w./-]+\.d\.ts$)/m);
  const textOf = (name: string) => files.find((file) => file.startsWith(name)) ?? '';
  const exported = textOf(ENTRIES.lvslab).match(/\{[^}]*\}/g) ?? [];
  const own = new Set(exported.flatMap((names) => names.match(/\w+/g) ?? []));
  const reasons = [...textOf('failure-words.d.ts').matchAll(/^ {4}'?([a-z-]+)'?: \(/gm)].map(([, reason]) => reason);
  const body = Object.entries(ENTRIES).flatMap(([entry, file]) => {
    const texts =
      file === ENTRIES.lvslab ? files.filter((f) => !f.startsWith(ENTRIES['lvslab/testcontainers'])) : [textOf(file)];
    const declared = texts.flatMap((text) => [...text.matchAll(DECLARED)]);
    return [
      `<h2>import … from '${entry}'</h2>`,
      ...declared
        .filter(([, , name = '']) => file !== ENTRIES.lvslab || own.has(name))
        .map(([whole, comment = '', name = '']) => {
          const words = comment.replaceAll(/^\s*\/?\*+\/? ?|\*\/$/gm, '').trim();
          const code = escaped(whole.slice(comment.length).trim());
          return `<h3 id="${name}">${name}</h3>\n${rendered(words, 'src/library')}\n<pre><code>${code}</code></pre>`;
        }),
    ];
  });
  const listed = [
    '<h2 id="reasons">Failure reasons</h2>',
    '<p>Each reason has its own typed details, a message and a hint.</p>',
    `<p>${reasons.map((reason) => `<code>${reason}</code>`).join(', ')}</p>`,
  ];
  return { name: 'api', title: 'Library', part: 'Reference', body: [...body, ...listed].join('\n') };
}
