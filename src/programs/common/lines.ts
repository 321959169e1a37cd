// Reads a file as lines: a script, a list of rules, or a configuration as the user has written it, which may not parse.

import type { Block } from './statements.ts';

/** A line without its comment, packet counters and extra spaces. */
export interface Line {
  /** Starts at 1. */
  readonly number: number;
  readonly text: string;
  /** The line under which it is indented. */
  readonly parent?: Line | undefined;
}

const COMMENT_OR_COUNTERS = /^\s*!.*|(^|\s)#.*|\[\d+:\d+\]|packets \d+ bytes \d+/g;

/** Lists the lines of a text that are neither blank nor comments. */
export function listLines(text: string): readonly Line[] {
  const lines: Line[] = [];
  const ancestors: { line: Line; indent: number }[] = [];
  for (const [i, source] of text.split('\n').entries()) {
    const words = source.replace(COMMENT_OR_COUNTERS, '').match(/\S+/g);
    if (!words) continue;
    const indent = source.search(/\S/);
    while ((ancestors.at(-1)?.indent ?? -1) >= indent) ancestors.pop();
    const line = { number: i + 1, text: words.join(' '), parent: ancestors.at(-1)?.line };
    ancestors.push({ line, indent });
    lines.push(line);
  }
  return lines;
}

/** Returns a statement for each line of a file. */
export function parseLines(file: string, text: string): Block {
  return listLines(text).map((line) => ({ tokens: line.text.split(' '), location: { file, line: line.number } }));
}
