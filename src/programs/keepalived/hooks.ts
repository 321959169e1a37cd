import { posix } from 'node:path';
import { type NodeFile, readFileText } from '../../nodes/base/node-config.ts';
import { KEEPALIVED_CONF, KEEPALIVED_FOLDERS } from './conf.ts';

/** The statements that run a command, or write to a FIFO, on a change of state (keepalived.conf(5)). */
const HOOK = /^(@\S+ |\$\w+=\s*)?(notify(_\w+)?|quorum_(up|down)|(startup|shutdown)_script|\w+_notify_fifo(_script)?) /;
/** A comment, a brace, the end of a line, or a word that may have quotes and `${PARAMETER}`s in it. */
const TOKEN = /[#!].*|[{}\n]|(?:"[^"\n]*"|\$\{[^}\n]*\}|[^\s{}#!])+/g;

/** A statement without its comments and spacing, and the heads of the blocks that enclose it. */
interface Statement {
  readonly text: string;
  readonly blocks: readonly string[];
}

function listStatements(conf: string): readonly Statement[] {
  const statements: Statement[] = [];
  const blocks: string[] = [];
  let words: string[] = [];
  for (const token of `${conf}\n`.match(TOKEN) ?? []) {
    if (!/^[{}\n#!]/.test(token)) words.push(token);
    else if (words.length > 0) {
      statements.push({ text: words.join(' '), blocks: [...blocks] });
      words = [];
    }
    if (token === '{') blocks.push(statements.at(-1)?.text ?? '');
    if (token === '}') blocks.pop();
  }
  return statements;
}

/**
 * Returns everything that determines what keepalived's hooks do: their statements, and the parameters and files that
 * these mention, directly or not. If in doubt, it includes too much.
 * @param files All files of a director, by path.
 */
export function collectHooks(files: Readonly<Record<string, NodeFile>>): readonly unknown[] {
  const paths = Object.keys(files).sort();
  const statements = paths.flatMap((path) => listStatements(readFileText(files[path])).map((s) => ({ ...s, path })));
  const hooks = statements.filter(({ text }) => HOOK.test(text));
  const includes = hooks.some(({ path }) => path !== KEEPALIVED_CONF)
    ? statements.filter(({ text }) => /^(@\S+ )?include[a-z]? /.test(text))
    : [];
  const dependencies = [
    ...statements.flatMap(({ text }) => {
      const name = /^(?:@\S+ )?\$(\w+) ?=/.exec(text)?.[1];
      return name === undefined ? [] : { name, text };
    }),
    // The generated files in /lab list addresses and programs, and no hook runs them.
    ...paths
      .filter((path) => !path.startsWith('/lab/') || KEEPALIVED_FOLDERS.some((folder) => path.startsWith(folder)))
      .map((path) => ({ name: posix.basename(path), text: readFileText(files[path]), file: files[path] })),
  ];
  const reached = new Set<{ readonly text: string }>(hooks);
  // Iterating over a set also visits what is added meanwhile.
  for (const { text } of reached) {
    const words = new Set(text.split(/[^\w.-]+/));
    for (const dependency of dependencies) if (words.has(dependency.name)) reached.add(dependency);
  }
  return [...includes, ...reached];
}
