import type { Place } from './source-location.ts';

/** A statement of a configuration: its words, and what its block contains if it has one. */
export interface Statement {
  readonly words: readonly string[];
  readonly place: Place;
  /** The line on which it ends: that of its block's closing brace, if it has one. */
  readonly until: number;
  readonly block?: readonly Statement[] | undefined;
}

/** A statement that becomes a comment in the lab's copy of a configuration, and why. */
export interface Omission {
  readonly at: Statement;
  /** Statements that are comments with it, or neither is. */
  readonly with?: readonly Statement[];
  readonly text: string;
}
