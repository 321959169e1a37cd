// An import marks its guesses with comments in the lab file: `# guess: TEXT`, or `# guess (KIND): TEXT`.

import { escapeToSingleLine } from '../core/text/escape.ts';

import { memoize } from '../core/util/memoize.ts';
import type { Omission } from '../programs/common/notes.ts';
import type { LabSource } from './source.ts';

/**
 * A guess that a run treats specially: an `address` or subnet where another would do as well, the packets that a firewall
 * `mark`s, or a `gateway` that does not fail over. At the end of its line, a guess marks what no file describes: a `node`,
 * the stand-in of a `server`, or a director's `link`. A part of the files that is `omitted` makes the test inconclusive, and
 * one that is `replaced` makes a failure inconclusive too.
 */
type GuessKind = 'address' | 'mark' | 'gateway' | 'node' | 'server' | 'link' | 'omitted' | 'replaced';

export interface Guess {
  readonly text: string;
  readonly kind?: GuessKind | undefined;
}

const GUESS_COMMENT = /# guess(?: \((address|mark|gateway|node|server|link|omitted|replaced)\))?: ?(.*)/;

export function renderGuess(guess: Guess | string): string {
  const { kind, text }: Guess = typeof guess === 'string' ? { text: guess } : guess;
  return `# guess${kind ? ` (${kind})` : ''}: ${escapeToSingleLine(text)}`;
}

export function renderOmission({ subject, text, isReplaced }: Omission): string {
  return renderGuess({ kind: isReplaced ? 'replaced' : 'omitted', text: `${subject}: ${text}` });
}

export function listOmissions({ lines }: Pick<LabSource, 'lines'>): readonly Omission[] {
  return lines.flatMap((line) => {
    const [, kind, comment = ''] = GUESS_COMMENT.exec(line) ?? [];
    const [, subject = '', text = comment] = /^(.+?): (.*)/.exec(comment) ?? [];
    return kind === 'omitted' || kind === 'replaced' ? { subject, text, isReplaced: kind === 'replaced' } : [];
  });
}

/** Returns the guess on the line of a node's name, or of one of its keys. */
export function findNodeGuess(source: LabSource, ...path: readonly string[]): Guess | undefined {
  const line = source.createDiagnostic(['nodes', ...path], '', 'key').source ?? '';
  const [, kind, text] = GUESS_COMMENT.exec(line) ?? [];
  return text === undefined ? undefined : { kind: kind as GuessKind | undefined, text };
}

/** Lists the guesses about the user's machines and their network. The lab's own nodes are none. */
export function listGuesses({ lines }: Pick<LabSource, 'lines'>): readonly (Guess & { readonly line: number })[] {
  return lines.flatMap((line, i) => {
    const [, kind, text] = GUESS_COMMENT.exec(line) ?? [];
    if (text === undefined || ['node', 'server', 'omitted', 'replaced'].includes(kind ?? '')) return [];
    return { kind: kind as GuessKind | undefined, text, line: i + 1 };
  });
}

/** Without `kind`, returns whether any part of the topology is inferred, so that it may be incomplete. */
export function hasGuesses(source: LabSource, kind?: GuessKind): boolean {
  return getGuesses(source).some((guess) => kind === undefined || guess.kind === kind);
}

const getGuesses = memoize(listGuesses);
