import type { CommandEntry, CommandGroup } from '../commands.ts';
import type { Argument, CliCommand, CompletionSource, Flag } from '../define-command.ts';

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

/** Parser state after the words that precede the cursor. */
interface ParseState {
  readonly positionals: string[];
  readonly flags: Set<Flag<unknown>>;
  /** The flag that expects a value next. A variadic flag may also be followed by another flag. */
  pendingFlag: Flag<unknown> | undefined;
  /** Whether all remaining words are positional. */
  onlyPositionals: boolean;
  /** A second `--` is a positional argument. */
  sawDoubleDash: boolean;
}

function findTargetInCommand(command: CliCommand, words: readonly string[]): CompletionTarget {
  const flags = Object.values(command.flags);
  const state: ParseState = {
    positionals: [],
    flags: new Set(),
    pendingFlag: undefined,
    onlyPositionals: false,
    sawDoubleDash: false,
  };
  for (const word of words.slice(0, -1)) consumeWord(command, flags, state, word);
  const last = words.at(-1) ?? '';
  const isVariadic = state.pendingFlag?.option.variadic === true;
  if (state.pendingFlag && !(isVariadic && last.startsWith('-')))
    return getFlagValueTarget(state.pendingFlag, state.positionals, '');
  if (!state.onlyPositionals && last.startsWith('-')) {
    const [name, value] = last.split('=', 2);
    const flag = value === undefined ? undefined : flags.find((f) => f.option.long === name);
    if (flag && takesValue(flag)) return getFlagValueTarget(flag, state.positionals, `${name}=`);
    return { kind: 'static', words: [...getUnusedFlags(flags, state.flags), ...HELP] };
  }
  const declared: readonly Argument<unknown>[] = Object.values(command.arguments);
  const next =
    declared[state.positionals.length] ?? (declared.at(-1)?.syntax.includes('...') ? declared.at(-1) : undefined);
  if (!next) return { kind: 'static', words: getUnusedFlags(flags, state.flags) };
  return { kind: 'dynamic', source: next.completes, positionals: state.positionals, prefix: '' };
}

function consumeWord(command: CliCommand, flags: readonly Flag<unknown>[], state: ParseState, word: string): void {
  if (state.pendingFlag && !word.startsWith('-')) {
    if (!state.pendingFlag.option.variadic) state.pendingFlag = undefined;
    return;
  }
  state.pendingFlag = undefined;
  if (word === '--' && !state.sawDoubleDash) {
    state.sawDoubleDash = true;
    state.onlyPositionals = true;
    return;
  }
  if (state.onlyPositionals || !word.startsWith('-') || word === '-') {
    state.positionals.push(word);
    // The remaining words are passed through to the command in the node.
    if (command.passThrough) state.onlyPositionals = true;
    return;
  }
  const [name, value] = word.split('=', 2);
  const flag = flags.find(({ option }) => option.long === name || option.short === name);
  if (!flag) return;
  state.flags.add(flag);
  if (takesValue(flag) && value === undefined) state.pendingFlag = flag;
}

function takesValue({ option }: Flag<unknown>): boolean {
  return option.required || option.optional;
}

function getUnusedFlags(
  flags: readonly Flag<unknown>[],
  used: ReadonlySet<Flag<unknown>>,
): readonly CompletionCandidate[] {
  return flags
    .filter((flag) => !used.has(flag) || flag.option.variadic)
    .map(({ option }) => ({ word: option.long ?? option.flags, help: option.description }));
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
