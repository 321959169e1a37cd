// The shell functions of a script of ipvsadm commands.

import { normalizeRuleLines } from './commands.ts';

/** Returns the name of the function whose definition begins in a line. */
function parseFunctionName(line: string): string | undefined {
  const [, declared, name = declared] = /^\s*(?:function\s+([\w-]+)|([\w-]+)\s*\(\))/.exec(line) ?? [];
  return name;
}

/** Returns whether a command calls a function of its script. A trace has the commands of that function too. */
export function callsOwnFunction(command: string, script: string): boolean {
  const [program] = command.split(' ');
  return script.split('\n').some((line) => parseFunctionName(line) === program);
}

/** A command whose name comes from a variable, such as `"$@"` or `do_$1`, may call any function. */
function hasComputedName(command: string): boolean {
  const withoutPrefix = command.replace(/^([\w|*"-]+\)|then |else |do |eval )\s*/, '');
  return /^["\w-]*\$[{\w@*]/.test(withoutPrefix);
}

/** Returns the function that contains a line, if nothing in the script can call it. Lines start at 1. */
export function findUncalledFunction(script: string, line: number): string | undefined {
  const code = script.replaceAll(/^[ \t]*#.*/gm, '');
  const previousLines = code.split('\n', line - 1);
  const lastClosingBrace = previousLines.findLastIndex((text) => /(^|[\s;])\}\s*$/.test(text));
  const openLines = previousLines.slice(lastClosingBrace + 1);
  const name = openLines.map(parseFunctionName).findLast(Boolean);
  if (name === undefined) return undefined;
  const mentions = code.split(/[^\w-]+/).filter((word) => word === name);
  const mayBeCalled = mentions.length > 1 || normalizeRuleLines(script).some(({ text }) => hasComputedName(text));
  return mayBeCalled ? undefined : name;
}
