import { escapeToSingleLine } from '../../../core/text/escape.ts';
import { printRaw } from '../../../report/terminal/print.ts';
import { type CommandEntry, cliCommands } from '../commands.ts';
import type { CliCommand, CompletionSource, Flag } from '../define-command.ts';
import type { CompletionCandidate } from './complete-values.ts';

/** Excludes shell metacharacters. Lab names come from containers, which anyone can create. */
const SHELL_SAFE_WORD = /^[\w./:@+=%,-]+$/;

/**
 * Handles a completion request from a shell. `words` are the words after `lab`; the last is incomplete. Prints the
 * completion mode, then one `WORD<tab>DESCRIPTION` line per candidate. Lookup errors yield no candidates.
 */
export async function runComplete(words: readonly string[]): Promise<number> {
  const target = await findCompletionTarget(words);
  const typed = words.at(-1) ?? '';
  const { mode, candidates } = await getCompletions(target, typed).catch(() => ({ mode: 'words', candidates: [] }));
  const matches = candidates.filter(({ word }) => word.startsWith(typed) && SHELL_SAFE_WORD.test(word));
  const lines = matches.map(({ word, help }) => `${word}\t${escapeToSingleLine(help)}`);
  printRaw([mode, ...new Set(lines)].join('\n'));
  return 0;
}

interface Completions {
  /** How the shell completes: whole words, partial words (no trailing space), files or folders. */
  readonly mode: 'words' | 'parts' | 'files' | 'folders';
  readonly candidates: readonly CompletionCandidate[];
}

async function getCompletions(target: CompletionTarget, typed: string): Promise<Completions> {
  if (target.kind === 'static') return { mode: 'words', candidates: target.words };
  const { source, positionals, prefix } = target;
  const value = typed.slice(prefix.length);
  if (source === 'file' || source === 'folder')
    return { mode: source === 'file' ? 'files' : 'folders', candidates: [] };
  const candidates = await lookUpCandidates(target, value);
  const isPath = (source === 'lab' || source === 'lab or running lab') && /[./]/.test(value);
  const unused = candidates.filter(({ word }) => !positionals.includes(word));
  const wordMode = unused.some(({ word }) => word.endsWith(':')) ? 'parts' : 'words';
  return {
    mode: isPath ? 'files' : wordMode,
    candidates: unused.map(({ word, help }) => ({ word: `${prefix}${word}`, help })),
  };
}

async function lookUpCandidates(
  { source, positionals }: CompletionTarget & { kind: 'dynamic' },
  typed: string,
): Promise<readonly CompletionCandidate[]> {
  if (source === 'none') return [];
  const running =
    source === 'lab' ? [] : await (await import('../../../runtime/engine/completion-labs.ts')).listLabsForCompletion();
  const names = running.map(({ name }) => ({ word: name, help: 'running' }));
  if (source === 'running lab') return names;
  if (source === 'lab' || source === 'lab or running lab') {
    const files = (await import('../../../config/discovery.ts')).listLabNames();
    const rest = files.filter((name) => !running.some((lab) => lab.name === name));
    return [...names, ...rest.map((word) => ({ word, help: 'lab' }))];
  }
  const lab = running.find((l) => l.name === positionals[0]) ?? (await tryLoadLab(positionals[0] ?? ''));
  return lab ? (await import('./complete-values.ts')).completeValue(source, lab, typed, positionals.slice(1)) : [];
}

/**
 * Loads a lab file if it is valid. Used as a fallback, because importing the parser is slower than querying the engine.
 */
async function tryLoadLab(argument: string) {
  const { findLabFile, readLab } = await import('../../../config/read.ts');
  const lab = readLab(findLabFile(argument));
  return lab.ok ? lab.value : undefined;
}

/** What can complete the last word of a command line. */
type CompletionTarget =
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

/**
 * Determines what can complete a command line. `words` are the words after `lab`; the last is incomplete and may be
 * empty.
 */
export async function findCompletionTarget(
  [first = '', ...rest]: readonly string[],
  commands: readonly CommandEntry[] = cliCommands,
): Promise<CompletionTarget> {
  if (rest.length === 0) {
    const names = commands.map(({ name, summary }) => ({ word: name, help: summary }));
    return { kind: 'static', words: commands === cliCommands && first.startsWith('-') ? [...names, HELP] : names };
  }
  const found = commands.find(({ name }) => name === first);
  if (!found) return { kind: 'static', words: [] };
  return 'load' in found ? findTargetInCommand(await found.load(), rest) : findCompletionTarget(rest, found.commands);
}

const HELP: CompletionCandidate = { word: '--help', help: 'Show help' };

function findTargetInCommand(command: CliCommand, words: readonly string[]): CompletionTarget {
  const flags = Object.values(command.flags);
  const { positionals, usedFlags, pendingFlag, onlyPositionals } = parseArgv(command, words.slice(0, -1));
  const unusedFlags = flags
    .filter((flag) => !usedFlags.has(flag) || flag.option.variadic)
    .map(({ option }) => ({ word: option.long ?? option.flags, help: option.description }));
  const last = words.at(-1) ?? '';
  const toValueTarget = ({ option, completes }: Flag<unknown>, prefix = ''): CompletionTarget =>
    option.argChoices
      ? { kind: 'static', words: option.argChoices.map((word) => ({ word: `${prefix}${word}`, help: '' })) }
      : { kind: 'dynamic', source: completes, positionals, prefix };
  if (pendingFlag && !(pendingFlag.option.variadic && last.startsWith('-'))) return toValueTarget(pendingFlag);
  if (!onlyPositionals && last.startsWith('-')) {
    const [name, value] = last.split('=', 2);
    const flag = value === undefined ? undefined : flags.find((f) => f.option.long === name);
    if (flag?.option.required) return toValueTarget(flag, `${name}=`);
    return { kind: 'static', words: [...unusedFlags, HELP] };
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
