// The syntax of ldirectord.cf. See read_config in ldirectord 4.16.

import type { Block, ConfigStatement } from '../common/statements.ts';
import type { SourceFile } from '../common/syntax.ts';

const INDENTED = /^( {4}| *\t)/;

/** Returns each `KEY=VALUE` as two tokens. The indented lines below a `virtual` are its block. */
export function parseLdirectordConf({ path, bytes }: SourceFile): Block {
  const tree: ConfigStatement[] = [];
  let block: ConfigStatement[] | undefined;
  for (const [i, line] of bytes.toString().split('\n').entries()) {
    const [key = '', ...rest] = line.replace(/#.*/s, '').split('=');
    if (key.trim() === '') continue;
    const value = rest.join('=').trim();
    const statement = { tokens: [key.trim(), value.replace(/^"(.*)"$/, '$1')], location: { file: path, line: i + 1 } };
    if (block && INDENTED.test(line)) block.push(statement);
    else {
      block = /^virtual6?$/.test(key.trim()) ? [] : undefined;
      tree.push({ ...statement, block });
    }
  }
  return tree;
}
