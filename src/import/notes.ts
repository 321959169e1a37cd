import { Mistakes } from '../lab/diagnostic.ts';
import { type Place, shownPath } from './source-location.ts';
import type { Omission } from './syntax-tree.ts';

/** Something of a configuration that the lab does not say, and why. */
export interface Lost {
  readonly place: Place | undefined;
  readonly text: string;
}

/** Formats `FILE:LINE`. */
export function placeText({ file, line }: Place): string {
  return `${shownPath(file)}:${line}`;
}

/**
 * Why keepalived does not take a word: it stands after another one on its line, which is passed over in silence, or its block
 * has no such word.
 */
export type Refused = 'second' | 'unknown';

/** What an import finds out beside the lab: mistakes that end it, and what could not be carried over. */
export class Notes {
  readonly mistakes = new Mistakes('import');
  /** The words that keepalived does not take, with what is noted of each. */
  readonly refused: { readonly why: Refused; readonly place: Place; readonly text: string }[] = [];
  /** What keepalived itself complains of. */
  readonly complaints: Omission[] = [];
  /** The text of every file that was read, by path. */
  readonly inputs = new Map<string, string>();
  readonly #lost = new Map<string, Lost>();

  /** Records a file as it was first read, before any statement was commented out. */
  addInput(path: string, text: string): void {
    if (!this.inputs.has(path)) this.inputs.set(path, text);
  }

  /** Adds a mistake at a line of a file. */
  wrong(place: Place, message: string, source?: string): void {
    const trimmed = source?.trimEnd();
    const indent = trimmed === undefined ? 0 : trimmed.length - trimmed.trimStart().length;
    this.mistakes.add(() => ({
      file: shownPath(place.file),
      message,
      place: { line: place.line, column: indent + 1, length: Math.max(1, (trimmed?.length ?? 1) - indent) },
      ...(trimmed ? { source: trimmed } : {}),
    }));
  }

  /** Adds a mistake of a file as a whole. */
  wrongFile(file: string, message: string): void {
    this.mistakes.add(() => ({ file: shownPath(file), message }));
  }

  /** Adds something that is not carried over; the same line and text count once. */
  lose(place: Place | undefined, text: string): void {
    const key = `${place ? placeText(place) : ''} ${text}`;
    if (!this.#lost.has(key)) this.#lost.set(key, { place, text });
  }

  /** Adds a word that keepalived itself does not take. */
  refuse(why: Refused, place: Place, text: string): void {
    this.lose(place, text);
    this.refused.push({ why, place, text });
  }

  /** Returns what is not carried over, in the order of files and lines. */
  lost(): readonly Lost[] {
    const files = [...new Set([...this.#lost.values()].map((l) => l.place?.file))];
    const rank = ({ place }: Lost) => [files.indexOf(place?.file), place?.line ?? 0] as const;
    return [...this.#lost.values()].sort((a, b) => {
      const [[fileA, lineA], [fileB, lineB]] = [rank(a), rank(b)];
      return fileA - fileB || lineA - lineB;
    });
  }
}
