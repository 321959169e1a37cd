import type { Argument, CliCommand, CompletionSource, Flag } from './verb.ts';
import type { CommandGroup } from './verbs.ts';

/** A completion offered to the shell, with its description. */
export interface CompletionCandidate {
  readonly word: string;
  readonly help: string;
}

/** What can complete the last word of a command line. */
export type CompletionTarget =
  /** One of a fixed list of words. */
  | { readonly kind: 'words'; readonly words: readonly CompletionCandidate[] }
  /** A value to look up in a lab or the file system. `prefix` precedes it in the same word, as in `--fault=`. */
  | {
      readonly kind: 'thing';
      readonly thing: CompletionSource;
      /** The positional arguments typed so far. */
      readonly given: readonly string[];
      readonly before: string;
    };

const NOTHING: CompletionTarget = { kind: 'words', words: [] };

/**
 * Determines what can complete a command line. `words` are the words after `lab`; the last is incomplete and may be
 * empty.
 */
export function wantedAt(words: readonly string[], verbs: readonly (CliCommand | CommandGroup)[]): CompletionTarget {
  const [first = '', ...rest] = words;
  if (rest.length === 0) return { kind: 'words', words: [...verbs.map(named), ...(first.startsWith('-') ? HELP : [])] };
  const found = verbs.find((v) => v.name === first);
  if (!found) return NOTHING;
  if ('run' in found) return inVerb(found, rest);
  const [second = '', ...more] = rest;
  if (more.length === 0) return { kind: 'words', words: found.verbs.map(named) };
  const verb = found.verbs.find((v) => v.name === second);
  return verb ? inVerb(verb, more) : NOTHING;
}

const HELP: readonly CompletionCandidate[] = [{ word: '--help', help: 'Show help' }];

function named({ name, summary }: CliCommand | CommandGroup): CompletionCandidate {
  return { word: name, help: summary };
}

/** Parser state after the words that precede the cursor. */
interface ParseState {
  readonly given: string[];
  readonly flags: Set<Flag<unknown>>;
  /** The flag that expects a value next. A variadic flag may also be followed by another flag. */
  open: Flag<unknown> | undefined;
  /** Whether all remaining words are positional. */
  plain: boolean;
  /** A second `--` is a positional argument. */
  ended: boolean;
}

function inVerb(verb: CliCommand, words: readonly string[]): CompletionTarget {
  const flags = Object.values(verb.flags);
  const read: ParseState = { given: [], flags: new Set(), open: undefined, plain: false, ended: false };
  for (const word of words.slice(0, -1)) take(verb, flags, read, word);
  const last = words.at(-1) ?? '';
  const several = read.open?.option.variadic === true;
  if (read.open && !(several && last.startsWith('-'))) return valueFor(read.open, read.given, '');
  if (!read.plain && last.startsWith('-')) {
    const [name, value] = last.split('=', 2);
    const flag = value === undefined ? undefined : flags.find((f) => f.option.long === name);
    if (flag && takesValue(flag)) return valueFor(flag, read.given, `${name}=`);
    return { kind: 'words', words: [...flagsLeft(flags, read.flags), ...HELP] };
  }
  const all: readonly Argument<unknown>[] = Object.values(verb.arguments);
  const next = all[read.given.length] ?? (all.at(-1)?.form.includes('...') ? all.at(-1) : undefined);
  if (!next) return { kind: 'words', words: flagsLeft(flags, read.flags) };
  return { kind: 'thing', thing: next.completes, given: read.given, before: '' };
}

function take(verb: CliCommand, flags: readonly Flag<unknown>[], read: ParseState, word: string): void {
  if (read.open && !word.startsWith('-')) {
    if (!read.open.option.variadic) read.open = undefined;
    return;
  }
  read.open = undefined;
  if (word === '--' && !read.ended) {
    read.ended = true;
    read.plain = true;
    return;
  }
  if (read.plain || !word.startsWith('-') || word === '-') {
    read.given.push(word);
    // The remaining words are passed through to the command in the node.
    if (verb.passThrough) read.plain = true;
    return;
  }
  const [name, value] = word.split('=', 2);
  const flag = flags.find(({ option }) => option.long === name || option.short === name);
  if (!flag) return;
  read.flags.add(flag);
  if (takesValue(flag) && value === undefined) read.open = flag;
}

function takesValue({ option }: Flag<unknown>): boolean {
  return option.required || option.optional;
}

function flagsLeft(flags: readonly Flag<unknown>[], used: ReadonlySet<Flag<unknown>>): readonly CompletionCandidate[] {
  return flags
    .filter((flag) => !used.has(flag) || flag.option.variadic)
    .map(({ option }) => ({ word: option.long ?? option.flags, help: option.description }));
}

function valueFor({ option, completes }: Flag<unknown>, given: readonly string[], before: string): CompletionTarget {
  if (option.argChoices)
    return { kind: 'words', words: option.argChoices.map((word) => ({ word: `${before}${word}`, help: '' })) };
  return { kind: 'thing', thing: completes, given, before };
}
