import { escapeToSingleLine } from '../../../core/text/escape.ts';
import { printRaw } from '../../../report/terminal/print.ts';
import { cliCommands } from '../commands.ts';
import { type CompletionCandidate, type CompletionTarget, findCompletionTarget } from './complete-line.ts';

/** How the shell completes: whole words, partial words (no trailing space), files or folders. */
type CompletionMode = 'words' | 'parts' | 'files' | 'folders';

/** Excludes shell metacharacters. Lab names come from containers, which anyone can create. */
const SHELL_SAFE_WORD = /^[\w./:@+=%,-]+$/;

/**
 * Handles a completion request from a shell. `words` are the words after `lab`; the last is incomplete. Prints the
 * completion mode, then one `WORD<tab>DESCRIPTION` line per candidate. Lookup errors yield no candidates.
 */
export async function runComplete(words: readonly string[]): Promise<number> {
  const target = await findCompletionTarget(words, cliCommands);
  const typed = words.at(-1) ?? '';
  const { mode, candidates } = await getCompletions(target, typed).catch(() => ({
    mode: 'words' as CompletionMode,
    candidates: [],
  }));
  const matches = candidates.filter(({ word }) => word.startsWith(typed) && SHELL_SAFE_WORD.test(word));
  const lines = matches.map(({ word, help }) => `${word}\t${escapeToSingleLine(help)}`);
  printRaw([mode, ...new Set(lines)].join('\n'));
  return 0;
}

interface Completions {
  readonly mode: CompletionMode;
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
  if (!lab) return [];
  const values = await import('./complete-values.ts');
  switch (source) {
    case 'node':
      return values.completeNodes(lab);
    case 'client':
      return values.completeNodes(lab).filter(({ help }) => help === 'client');
    case 'service':
      return values.completeServices(lab);
    case 'capture-point':
      return values.completeCaptureLocations(lab);
    case 'fault':
      return values.completeFaults(lab, typed);
    case 'command':
      return values.completeNodeCommand(lab, positionals[1] ?? '', positionals.slice(2));
    default:
      return [];
  }
}

/**
 * Loads a lab file if it is valid. Used as a fallback, because importing the parser is slower than querying the engine.
 */
async function tryLoadLab(argument: string) {
  const { findLabFile, readLab } = await import('../../../config/read.ts');
  const lab = readLab(findLabFile(argument));
  return lab.ok ? lab.value : undefined;
}
