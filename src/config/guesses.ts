// An import marks its guesses with comments in the lab file: `# guess: TEXT`, or `# guess (KIND): TEXT`.

import { escapeToSingleLine } from '../core/text/escape.ts';
import type { LabSource } from './source.ts';

/**
 * A guess that a run treats specially: an `address` or subnet where another would do as well, the packets that a firewall
 * `mark`s, a `gateway` that does not fail over, or a whole `node` that no file describes.
 */
type GuessKind = 'address' | 'mark' | 'gateway' | 'node';

export interface Guess {
  readonly text: string;
  readonly kind?: GuessKind | undefined;
}

export const GUESS_COMMENT = /# guess(?: \((address|mark|gateway|node)\))?: ?(.*)/;

export function renderGuess(guess: Guess | string): string {
  const { kind, text }: Guess = typeof guess === 'string' ? { text: guess } : guess;
  return `# guess${kind ? ` (${kind})` : ''}: ${escapeToSingleLine(text)}`;
}

export function listGuesses({ lines }: LabSource): readonly (Guess & { readonly line: number })[] {
  return lines.flatMap((line, i) => {
    const [, kind, text] = GUESS_COMMENT.exec(line) ?? [];
    return text === undefined ? [] : { kind: kind as GuessKind | undefined, text, line: i + 1 };
  });
}

/** Without `kind`, returns whether any part of the topology is inferred, so that it may be incomplete. */
export function hasGuesses(source: LabSource, kind?: GuessKind): boolean {
  return listGuesses(source).some((guess) => kind === undefined || guess.kind === kind);
}
