// Splits an exabgp.conf into statements (exabgp.conf(5)). ExaBGP validates the file itself.

import { posix } from 'node:path';
import { IMPORT_LIMITS } from '../common/files.ts';
import type { Block, ConfigStatement } from '../common/statements.ts';
import type { ProgramFiles, SourceFile } from '../common/syntax.ts';

export const EXABGP_CONF = '/etc/exabgp/exabgp.conf';
const EXABGP_ENV = '/etc/exabgp/exabgp.env';

/** The keyword of a statement that stands for a given file. Its argument is the path, and its block has the lines. */
export const GIVEN_FILE = 'given-file';

const TOKEN = /#.*|"[^"\n]*"|'[^'\n]*'|[{};[\],\n]|[^\s{};[\],#"'\\]+/g;

/** Programs that every machine has in some place, and that a user does not give. */
export const INTERPRETER = /^(env|sudo|(ba|da)?sh|perl|python[\d.]*)$/;

/** Returns the path of the program of a `run`, unless ExaBGP finds that in PATH (configuration/process/parser.py). */
export function resolveProgram(word: string): string {
  const isInPath = !word.includes('/') && (INTERPRETER.test(word) || word.startsWith('exabgp'));
  return isInPath ? word : posix.resolve(posix.dirname(EXABGP_CONF), word.replace(/^etc\/exabgp\//, ''));
}

function toFileStatement(target: string, { path, bytes }: SourceFile): ConfigStatement {
  const lines = bytes.toString().split('\n');
  const block = lines
    .map((text, i) => ({ tokens: [text.trim()], location: { file: path, line: i + 1 } }))
    .filter(({ tokens: [text = ''] }) => /^[^#]/.test(text));
  return { tokens: [GIVEN_FILE, target], block, location: { file: path, line: 1 } };
}

/** Finds the files that a command names, and those that these name in turn. */
function findNamedFiles([program = '', ...args]: readonly string[], files: ProgramFiles): Block {
  const listPaths = (text: string) => text.match(/(?<![\w./:])\/(?!dev\/|proc\/|sys\/)[\w.@+-]+(\/[\w.@+-]+)+/g) ?? [];
  const words = [resolveProgram(program), ...args];
  // In a script, a path such as /health is more likely part of a URL.
  const rootFiles = words.filter((word) => /^\/[\w.@+-]+$/.test(word));
  const paths = new Set([...listPaths(words.join(' ')), ...rootFiles]);
  const found: ConfigStatement[] = [];
  // The loop also visits the paths that it adds.
  for (const path of paths) {
    const isOwn = path !== EXABGP_CONF && !INTERPRETER.test(posix.basename(path)) && found.length < IMPORT_LIMITS.depth;
    const file = isOwn ? files.find(path).get(path) : undefined;
    if (!file) continue;
    found.push(toFileStatement(path, file));
    for (const named of listPaths(file.bytes.toString())) paths.add(named);
  }
  return found;
}

/** Strings lose their quotes. The block of a `run` has the given files that it uses, as the top level has exabgp.env. */
export function parseExabgpConf(files: ProgramFiles): Block {
  const [main] = files.find(EXABGP_CONF).values();
  if (!main) return [];
  const stack: ConfigStatement[][] = [[]];
  let tokens: string[] = [];
  let line = 1;
  const endStatement = (block?: Block) => {
    const [keyword, ...words] = tokens;
    // ExaBGP 3 splits a command that is one string.
    const command = words.length === 1 ? (words[0] ?? '').split(' ') : words;
    const location = { file: main.path, line };
    if (keyword === 'run')
      stack.at(-1)?.push({ tokens: [keyword, ...command], block: findNamedFiles(command, files), location });
    else if (keyword !== undefined) stack.at(-1)?.push({ tokens, block, location });
    tokens = [];
  };
  for (const [token] of main.bytes.toString().matchAll(TOKEN)) {
    if (token === '\n') line++;
    else if (token === '{' && stack.length < IMPORT_LIMITS.depth) {
      const block: ConfigStatement[] = [];
      endStatement(block);
      stack.push(block);
    } else if (token === ';' || token === '}') {
      endStatement();
      if (token === '}' && stack.length > 1) stack.pop();
    } else if (!token.startsWith('#')) tokens.push(token.replace(/^(["'])(.*)\1$/, '$2'));
  }
  const settings = [...files.find(EXABGP_ENV)].map(([path, file]) => toFileStatement(path, file));
  return [...(stack[0] ?? []), ...settings];
}

/** Returns a word as ExaBGP reads it back. */
export function quoteWord(word: string): string {
  if (/^[^\s{};#"']+$/.test(word)) return word;
  return word.includes('"') ? `'${word}'` : `"${word}"`;
}
