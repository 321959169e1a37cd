import { posix } from 'node:path';
import { NGINX_CONF } from '../../nodes/apps/http.ts';
import { IMPORT_LIMITS } from '../common/files.ts';
import type { Block, ConfigStatement } from '../common/statements.ts';
import type { ProgramFiles, SourceFile } from '../common/syntax.ts';

/** A line break, a comment, a quoted string, punctuation or a word. */
const TOKEN = /\n|#.*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[{};]|(?:\$\{\w+\}|\\.|[^\s{};])+/g;

/** Parses a file into directives, and replaces each `include` with those of the files that it finds. */
export function parseDirectives(file: SourceFile, include: (pattern: string) => Block): Block {
  const root: ConfigStatement[] = [];
  const blocks = [root];
  let tokens: string[] = [];
  let line = 1;
  for (const [token] of file.bytes.toString().matchAll(TOKEN)) {
    const location = { file: file.path, line };
    line += token.split('\n').length - 1;
    const block: ConfigStatement[] = [];
    if (token === '{' || token === ';') {
      const isInclude = token === ';' && tokens[0] === 'include';
      blocks.at(-1)?.push(...(isInclude ? include(tokens[1] ?? '') : [{ tokens, location, block }]));
      if (token === '{' && blocks.length < IMPORT_LIMITS.depth) blocks.push(block);
      tokens = [];
    } else if (token === '}') blocks.splice(Math.max(1, blocks.length - 1));
    else if (!/^[\n#]/.test(token)) tokens.push(token.replace(/^(["'])(.*)\1$/s, '$2'));
  }
  return root;
}

const MAX_INCLUDES = 4000;

/** Parses a main file with its includes. A snippet may be included many times, but not by itself. */
export function parseWithIncludes(main: SourceFile, find: ProgramFiles['find']): Block {
  let includeCount = 0;
  const parse = (file: SourceFile, ancestors: readonly string[]): Block =>
    parseDirectives(file, (pattern) =>
      [...find(posix.resolve(posix.dirname(NGINX_CONF), pattern))]
        .filter(([target]) => !ancestors.includes(target) && ++includeCount <= MAX_INCLUDES)
        .flatMap(([target, included]) => parse(included, [...ancestors, target])),
    );
  return parse(main, [NGINX_CONF]);
}
