// A generated copy of a user's configuration says where each line comes from, like the output of the C preprocessor, so that
// messages about it point at the user's own lines.

import { escapeToSingleLine } from '../../core/text/escape.ts';
import type { ConfigLocation } from './notes.ts';
import type { ConfigStatement } from './statements.ts';

const HEADER = '# Derived by lvslab from the files of another director.';
/** Gives the number of the next line, and its file unless that is the main one. */
const MARKER = /^# line (\d+)(?: of (.+))?$/;

/** Renders statements of the configuration whose main file is `mainFile`. */
export function renderDerivedConfig(statements: readonly ConfigStatement[], mainFile: string): string {
  const quote = (token: string) => (/^[^\s"'{}#!]+$/.test(token) ? token : JSON.stringify(token));
  const lines = [HEADER];
  let next: ConfigLocation | undefined;
  const add = (text: string, { file, line }: ConfigLocation) => {
    if (file !== next?.file || line !== next.line)
      lines.push(`# line ${line}${file === mainFile ? '' : ` of ${escapeToSingleLine(file)}`}`);
    lines.push(text);
    next = { file, line: line + 1 };
  };
  const render = ({ tokens, block, location }: ConfigStatement, indent: string) => {
    add(`${indent}${tokens.map(quote).join(' ')}${block ? ' {' : ''}`, location);
    for (const child of block ?? []) render(child, `${indent}    `);
    if (block) add(`${indent}}`, next ?? location);
  };
  for (const statement of statements) render(statement, '');
  return `${lines.join('\n')}\n`;
}

export function isDerivedConfig(text: string): boolean {
  return text.startsWith(HEADER);
}

/** Returns where each line of a file was written. That is the line itself, unless the file is derived. */
export function listLineOrigins(lines: readonly string[], mainFile: string): readonly ConfigLocation[] {
  const isDerived = isDerivedConfig(lines[0] ?? '');
  let next = { file: mainFile, line: 1 };
  return lines.map((text) => {
    const origin = next;
    const [, line, file = mainFile] = (isDerived && MARKER.exec(text)) || [];
    next = line ? { file, line: Number(line) } : { ...origin, line: origin.line + 1 };
    return origin;
  });
}

/** Replaces positions such as `(FILE: Line 12)` in a message with those in the user's files, if the file at `path` is derived. */
export function restoreLineNumbers(message: string, path: string, text: string): string {
  if (!isDerivedConfig(text)) return message;
  const origins = listLineOrigins(text.split('\n'), path);
  return message.replaceAll(/\((?:[^()\n]+: )?Line (\d+)\)/g, (position, line) => {
    const origin = origins[Number(line) - 1];
    return origin ? `(${origin.file}: Line ${origin.line})` : position;
  });
}
