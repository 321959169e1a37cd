import type { CommandEntry, CommandGroup } from '../commands.ts';
import type { CliCommand, CompletionSource, Flag } from '../define-command.ts';

/** A completion offered to the shell, with its description. */
export interface CompletionCandidate {
  readonly word: string;
  readonly help: string;
}

/** What can complete the last word of a command line. */
export type CompletionTarget =
  /** One of a fixed list of words. */
  | { readonly kind: 'static'; readonly words: readonly CompletionCandidate[] }
  /** A value to look up in a lab or the file system. `prefix` precedes it in the same word, as in `--fault=`. */
  | {
      readonly kind: 'dynamic';
      readonly source: CompletionSource;
      /** The positional arguments typed so far. */
      readonly positionals: readonly string[];
      readonly prefix: string;
    };

const NOTHING: CompletionTarget = { kind: 'static', words: [] };

/**
 * Determines what can complete a command line. `words` are the words after `lab`; the last is incomplete and may be
 * empty.
 */
export async function findCompletionTarget(
  words: readonly string[],
  commands: readonly (CommandEntry | CommandGroup)[],
): Promise<CompletionTarget> {
  const [first = '', ...rest] = words;
  if (rest.length === 0)
    return { kind: 'static', words: [...commands.map(toCandidate), ...(first.startsWith('-') ? HELP : [])] };
  const found = commands.find((v) => v.name === first);
  if (!found) return NOTHING;
  if ('load' in found) return findTargetInCommand(await found.load(), rest);
  const [second = '', ...more] = rest;
  if (more.length === 0) return { kind: 'static', words: found.commands.map(toCandidate) };
  const command = found.commands.find((v) => v.name === second);
  return command ? findTargetInCommand(await command.load(), more) : NOTHING;
}

const HELP: readonly CompletionCandidate[] = [{ word: '--help', help: 'Show help' }];

function toCandidate({ name, summary }: CommandEntry | CommandGroup): CompletionCandidate {
  return { word: name, help: summary };
}

function findTargetInCommand(command: CliCommand, words: readonly string[]): CompletionTarget {
  const flags = Object.values(command.flags);
  const { positionals, usedFlags, pendingFlag, onlyPositionals } = parseArgv(command, words.slice(0, -1));
  const unusedFlags = flags
    .filter((flag) => !usedFlags.has(flag) || flag.option.variadic)
    .map(({ option }) => ({ word: option.long ?? option.flags, help: option.description }));
  const last = words.at(-1) ?? '';
  if (pendingFlag && !(pendingFlag.option.variadic && last.startsWith('-')))
    return getFlagValueTarget(pendingFlag, positionals, '');
  if (!onlyPositionals && last.startsWith('-')) {
    const [name, value] = last.split('=', 2);
    const flag = value === undefined ? undefined : flags.find((f) => f.option.long === name);
    if (flag?.option.required) return getFlagValueTarget(flag, positionals, `${name}=`);
    return { kind: 'static', words: [...unusedFlags, ...HELP] };
  }
  const declared = Object.values(command.arguments);
  const next = declared[positionals.length] ?? declared.find(({ syntax }) => syntax.includes('...'));
  if (!next) return { kind: 'static', words: unusedFlags };
  return { kind: 'dynamic', source: next.completes, positionals, prefix: '' };
}

/** Parses the words before the cursor. Commander would reject them, because the line is incomplete. */
function parseArgv(command: CliCommand, words: readonly string[]) {
  const positionals: string[] = [];
  const usedFlags = new Set<Flag<unknown>>();
  /** The flag that expects a value next. A variadic flag may also be followed by another flag. */
  let pendingFlag: Flag<unknown> | undefined;
  let onlyPositionals = false;
  for (const [i, word] of words.entries()) {
    const isValue = pendingFlag !== undefined && !word.startsWith('-');
    if (!isValue || !pendingFlag?.option.variadic) pendingFlag = undefined;
    if (isValue) continue;
    if (i === words.indexOf('--')) onlyPositionals = true;
    else if (onlyPositionals || !word.startsWith('-') || word === '-') {
      positionals.push(word);
      // The remaining words are passed through to the command in the node.
      onlyPositionals ||= command.passThrough;
    } else {
      const [name, value] = word.split('=', 2);
      const flag = Object.values(command.flags).find(({ option }) => option.long === name || option.short === name);
      if (flag) usedFlags.add(flag);
      if (flag?.option.required && value === undefined) pendingFlag = flag;
    }
  }
  return { positionals, usedFlags, pendingFlag, onlyPositionals };
}

function getFlagValueTarget(
  { option, completes }: Flag<unknown>,
  positionals: readonly string[],
  prefix: string,
): CompletionTarget {
  if (option.argChoices)
    return { kind: 'static', words: option.argChoices.map((word) => ({ word: `${prefix}${word}`, help: '' })) };
  return { kind: 'dynamic', source: completes, positionals, prefix };
}
