// Translates the commands of a systemd unit for /bin/sh. systemd runs them without a shell, and has its own quoting.

import { quoteArgument } from '../../core/util/shell.ts';
import { listRawValues, listValues } from './folder.ts';

const WORD = /(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\\.|\S)+/g;
const QUOTED_PART = /\\.|(["'])((?:\\.|[^\\])*?)\1/g;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', s: ' ', t: '\t' };

/** Removes the quotes and escapes of a word (systemd.syntax(7), Quoting). An unknown escape stays. */
function unquoteWord(word: string): string {
  return word
    .replaceAll(QUOTED_PART, (part, _, content?: string) => content ?? part)
    .replaceAll(/\\([nrst"'\\])/g, (_, character: string) => ESCAPES[character] ?? character)
    .replaceAll('%%', '%');
}

/** Only `${NAME}`, and `$NAME` as a word of its own, are variables (systemd.service(5), Command lines). */
function translateWord(word: string): string {
  if (word === ';' || word === '\\;') return word;
  const text = unquoteWord(word);
  if (/^\$\w+$/.test(text)) return text;
  const parts = text.split(/(\$\$|\$\{\w+\})/).filter((part) => part !== '');
  const translatePart = (part: string) =>
    /^\$\{\w+\}$/.test(part) ? `"${part}"` : quoteArgument(part.replace('$$', '$'));
  return parts.map(translatePart).join('') || "''";
}

function translateCommand(line: string): string {
  const [prefixes = ''] = /^[-+!]*/.exec(line) ?? [];
  const words = line.slice(prefixes.length).match(WORD) ?? [];
  const command = words.map(translateWord).join(' ');
  return prefixes.includes('-') ? `${command} || true` : command;
}

/** Returns the shell commands that start a oneshot unit. */
export function formatUnitScript(text: string): string {
  const assignments = listRawValues(text, 'Environment').flatMap((line) => line.match(WORD) ?? []);
  const commands = ['ExecStartPre', 'ExecStart', 'ExecStartPost'].flatMap((key) => listRawValues(text, key));
  return [
    'set -aef',
    ...assignments.map((word) => `export ${quoteArgument(unquoteWord(word))}`),
    ...listValues(text, 'EnvironmentFile').map((value) => {
      const path = quoteArgument(value.replace(/^-/, ''));
      return value.startsWith('-') ? `[ ! -e ${path} ] || . ${path}` : `. ${path}`;
    }),
    ...commands.map(translateCommand),
  ].join('; ');
}
