// Splits a bird.conf into statements (BIRD User's Guide, chapter 3). BIRD validates the file itself.

import { posix } from 'node:path';
import { IMPORT_LIMITS } from '../common/files.ts';
import type { IncludeReader, LineRemark } from '../common/routing-hints.ts';

export const BIRD_CONF = '/etc/bird/bird.conf';

export interface Statement {
  /** Strings keep their quotes, and a set in brackets is one word. */
  readonly words: readonly string[];
  readonly block: readonly Statement[];
  /** In the main file. That of an included statement is the line of the `include`. */
  readonly line: number;
}

const COMMENT_OR_STRING = /#.*|\/\*[\s\S]*?(?:\*\/|$)|"[^"\n]*"/g;
const TOKEN = /"[^"\n]*"|\[[^[\]]*\]|[\w.:/'-]+\+?|![=~]|\S|\n/g;

/** Returns the statements with constants replaced by their values, and the first `include` of a file that is missing. */
export function parseBirdConf(conf: string, include: IncludeReader) {
  let missing: LineRemark | undefined;
  let fileCount = 0;
  const constants = new Map<string, readonly string[]>();
  const parse = (text: string, includeLine?: number): Statement[] => {
    const stack: Statement[][] = [[]];
    let [words, line]: [string[], number] = [[], 1];
    const endStatement = (block: readonly Statement[] = []) => {
      const [keyword, name = '', , ...value] = words;
      const at = includeLine ?? line;
      if (keyword === 'define') constants.set(name, value);
      if (keyword === 'include' && fileCount++ < IMPORT_LIMITS.files) {
        const path = posix.resolve(posix.dirname(BIRD_CONF), unquote(name));
        const texts = include(path);
        if (texts.length === 0 && !path.includes('*'))
          missing ??= { line: at, text: `it includes ${path}, which is not next to it` };
        stack.at(-1)?.push(...texts.flatMap((included) => parse(included, at)));
      } else if (keyword !== undefined) stack.at(-1)?.push({ words, block, line: at });
      words = [];
    };
    const code = text.replaceAll(COMMENT_OR_STRING, (part) => (part[0] === '"' ? part : part.replaceAll(/./g, ' ')));
    for (const [token] of code.matchAll(TOKEN)) {
      line += token.split('\n').length - 1;
      if (token === '{' && stack.length < IMPORT_LIMITS.depth) {
        const block: Statement[] = [];
        words = words[0] ? words : ['do'];
        endStatement(block);
        stack.push(block);
      } else if (token === ';' || token === '}') {
        endStatement();
        if (token === '}' && stack[1]) stack.pop();
      } else if (token !== '\n' && words.length < IMPORT_LIMITS.range) words.push(...(constants.get(token) ?? [token]));
    }
    return stack[0] ?? [];
  };
  const statements = parse(conf);
  return { statements, missing };
}

export function unquote(word: string): string {
  return word.replace(/^"(.*)"$/, '$1');
}

/** Returns the groups of the last statement that matches, which overrides earlier ones. Empty if none does. */
export function matchLast(statements: readonly Statement[], pattern: RegExp): readonly (string | undefined)[] {
  const text = statements.map(({ words }) => words.join(' ')).findLast((line) => pattern.test(line));
  return text === undefined ? [] : (pattern.exec(text)?.slice(1) ?? []);
}

export function readNumber(statements: readonly Statement[], pattern: RegExp, defaultValue: number): number {
  return Number(matchLast(statements, pattern)[0] ?? defaultValue);
}

/** Returns whether an option is on. Its name alone turns it on. */
export function isEnabled(statements: readonly Statement[], option: string): boolean {
  const [value] = matchLast(statements, new RegExp(`^${option}( \\w+|)$`));
  return value !== undefined && !/^ (no|off|0|aware)$/.test(value);
}

export function select(statements: readonly Statement[], keyword: string): readonly Statement[] {
  return statements.filter(({ words }) => words[0] === keyword);
}
