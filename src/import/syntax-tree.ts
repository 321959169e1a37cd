import type { Place } from './source-location.ts';

/** A keyword with its arguments and optional block. */
export interface Statement {
  readonly words: readonly string[];
  readonly place: Place;
  /** The last line of the statement, including its block. */
  readonly until: number;
  readonly block?: readonly Statement[] | undefined;
}

/** A statement to comment out in the lab's copy of a configuration, with the reason. */
export interface Omission {
  readonly at: Statement;
  /** Statements that must be commented out together with it, or not at all. */
  readonly with?: readonly Statement[];
  readonly text: string;
}
