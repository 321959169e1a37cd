import { printRaw } from '../output/print.ts';
import { visibleLine } from '../visible.ts';
import { type CompletionCandidate, type CompletionTarget, wantedAt } from './complete-line.ts';
import { verbs } from './verbs.ts';

/** How the shell completes: whole words, partial words (no trailing space), files or folders. */
type CompletionMode = 'words' | 'parts' | 'files' | 'folders';

/** Excludes shell metacharacters. Lab names come from containers, which anyone can create. */
const PLAIN = /^[\w./:@+=%,-]+$/;

/**
 * Handles a completion request from a shell. `words` are the words after `lab`; the last is incomplete. Prints the
 * completion mode, then one `WORD<tab>DESCRIPTION` line per candidate. Lookup errors yield no candidates.
 */
export async function complete(words: readonly string[]): Promise<number> {
  const wanted = wantedAt(words, verbs);
  const typed = words.at(-1) ?? '';
  const { how, candidates } = await answer(wanted, typed).catch(() => ({
    how: 'words' as CompletionMode,
    candidates: [],
  }));
  const fitting = candidates.filter(({ word }) => word.startsWith(typed) && PLAIN.test(word));
  const lines = fitting.map(({ word, help }) => `${word}\t${visibleLine(help)}`);
  printRaw([how, ...new Set(lines)].join('\n'));
  return 0;
}

interface Completions {
  readonly how: CompletionMode;
  readonly candidates: readonly CompletionCandidate[];
}

async function answer(wanted: CompletionTarget, typed: string): Promise<Completions> {
  if (wanted.kind === 'words') return { how: 'words', candidates: wanted.words };
  const { thing, given, before } = wanted;
  const own = typed.slice(before.length);
  if (thing === 'file' || thing === 'folder') return { how: thing === 'file' ? 'files' : 'folders', candidates: [] };
  const candidates = await things(wanted, own);
  const path = (thing === 'lab' || thing === 'lab or running lab') && /[./]/.test(own);
  const left = candidates.filter(({ word }) => !given.includes(word));
  return {
    how: path ? 'files' : left.some(({ word }) => word.endsWith(':')) ? 'parts' : 'words',
    candidates: left.map(({ word, help }) => ({ word: `${before}${word}`, help })),
  };
}

async function things(
  { thing, given }: CompletionTarget & { kind: 'thing' },
  typed: string,
): Promise<readonly CompletionCandidate[]> {
  if (thing === 'nothing') return [];
  const running = thing === 'lab' ? [] : await (await import('../engine/glance.ts')).glance();
  const names = running.map(({ name }) => ({ word: name, help: 'running' }));
  if (thing === 'running lab') return names;
  if (thing === 'lab' || thing === 'lab or running lab') {
    const files = (await import('../lab/names.ts')).labNames();
    const rest = files.filter((name) => !running.some((lab) => lab.name === name));
    return [...names, ...rest.map((word) => ({ word, help: 'lab' }))];
  }
  const lab = running.find((l) => l.name === given[0]) ?? (await fromFile(given[0] ?? ''));
  if (!lab) return [];
  const of = await import('./complete-things.ts');
  switch (thing) {
    case 'node':
      return of.nodesOf(lab);
    case 'client':
      return of.nodesOf(lab).filter(({ help }) => help === 'client');
    case 'service':
      return lab.services.map(({ name, vip }) => ({ word: name, help: vip }));
    case 'place':
      return of.placesOf(lab);
    case 'fault':
      return of.faultsOf(lab, typed);
    case 'command':
      return of.commandOf(lab, given[1] ?? '', given.slice(2));
    default:
      return [];
  }
}

/**
 * Loads a lab file if it is valid. Used as a fallback, because importing the parser is slower than querying the engine.
 */
async function fromFile(argument: string) {
  const { findLabFile, readLab } = await import('../lab/read.ts');
  const lab = readLab(findLabFile(argument));
  return lab.ok ? lab.value : undefined;
}
