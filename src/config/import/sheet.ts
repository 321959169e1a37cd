import { type GeneratedLine, getOriginKey, type ImportExclusions, type LineOrigin } from './input.ts';

/** Where lines come from that belong to no entry. */
export const LAB: LineOrigin = { kind: 'lab', name: 'lab' };

/** The lines of a lab file that is being written, without what was dropped. */
export class Sheet {
  readonly #dropped: ImportExclusions;
  readonly #lines: GeneratedLine[] = [];

  constructor(dropped: ImportExclusions) {
    this.#dropped = dropped;
  }

  get lines(): readonly GeneratedLine[] {
    return this.#lines;
  }

  /** Returns whether an entry, or a part of it, was dropped. */
  isDropped(origin: LineOrigin): boolean {
    return this.#dropped.has(getOriginKey(origin));
  }

  say(text: string, origin: LineOrigin = LAB, more: Partial<Pick<GeneratedLine, 'location' | 'guesses'>> = {}): void {
    this.#lines.push({ text, origin, location: more.location, guesses: more.guesses ?? [] });
  }

  /** Says a part of an entry, unless the part was dropped. */
  part(origin: LineOrigin, text: string | undefined, place?: GeneratedLine['location']): void {
    if (text !== undefined && !this.isDropped(origin)) this.say(text, origin, { location: place });
  }
}
