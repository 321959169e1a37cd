import type { Block } from '../../src/programs/common/statements.ts';
import { type Syntax, toProgramFiles } from '../../src/programs/common/syntax.ts';

/** Parses a main file, and other files by their paths, as the director lb1 does. */
export function parseText({ path, parse }: Syntax, text: string, files: Readonly<Record<string, string>> = {}): Block {
  return parse(toProgramFiles({ name: 'lb1' }, { [path]: text, ...files }));
}
