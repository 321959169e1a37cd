import { posix } from 'node:path';
import { NGINX_CONF } from '../../nodes/apps/http.ts';
import { hasWildcard, IMPORT_LIMITS } from '../common/files.ts';
import type { ConfigLocation, MissingInclude } from '../common/notes.ts';
import type { Block, ConfigStatement } from '../common/statements.ts';
import type { ProgramFiles, SourceFile } from '../common/syntax.ts';

/** A line break, a comment, a quoted string, punctuation or a word. */
export const TOKEN = /\n|#.*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[{};]|(?:\$\{\w+\}|\\.|[^\s{};])+/g;

/** Parses a file into directives, and replaces each `include` with those of the files that it finds. */
export function parseDirectives(
  file: SourceFile,
  include: (pattern: string, location: ConfigLocation) => Block,
): Block {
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
      blocks.at(-1)?.push(...(isInclude ? include(tokens[1] ?? '', location) : [{ tokens, location, block }]));
      if (token === '{' && blocks.length < IMPORT_LIMITS.depth) blocks.push(block);
      tokens = [];
    } else if (token === '}') blocks.splice(Math.max(1, blocks.length - 1));
    else if (!/^[\n#]/.test(token)) tokens.push(token.replace(/^(["'])(.*)\1$/s, '$2'));
  }
  return root;
}

const MAX_INCLUDES = 4000;

/** Parses a main file with its includes. A snippet may be included many times, but not by itself. */
export function parseWithIncludes(
  main: SourceFile,
  find: ProgramFiles['find'],
  onMissing?: (include: MissingInclude) => void,
): Block {
  let includeCount = 0;
  const parse = (file: SourceFile, ancestors: readonly string[]): Block =>
    parseDirectives(file, (pattern, location) => {
      const path = posix.resolve(posix.dirname(NGINX_CONF), pattern);
      const found = find(path);
      if (found.size === 0) {
        const text = hasWildcard(path)
          ? `include ${pattern}: it matches no file; if your machine has some, give them as arguments`
          : `include ${pattern}: file not found; copy it next to the configuration, or give it as an argument`;
        onMissing?.({ location, pattern, path, text });
      }
      return [...found]
        .filter(([target]) => !ancestors.includes(target) && ++includeCount <= MAX_INCLUDES)
        .flatMap(([target, included]) => parse(included, [...ancestors, target]));
    });
  return parse(main, [NGINX_CONF]);
}

const UNDEFINED_NAME =
  /unknown log format|zero size shared memory zone|zone "[^"]*" is unknown|unknown "[^"]*" variable/;

/** A stock nginx.conf has wildcards for folders that stay empty, so they are suspected only if none of them has a match. */
export function findAbsentDefinitions(errors: readonly string[], files: ProgramFiles): readonly string[] {
  const main = files.find(NGINX_CONF).get(NGINX_CONF);
  if (!main || !errors.some((error) => UNDEFINED_NAME.test(error))) return [];
  const wildcards = new Set<string>();
  parseWithIncludes(main, (pattern) => {
    if (hasWildcard(pattern) && !pattern.includes('modules')) wildcards.add(pattern);
    return files.find(pattern);
  });
  return [...wildcards].some((pattern) => files.find(pattern).size > 0) ? [] : [...wildcards];
}
