import type { ConfigLocation } from './source-location.ts';

/** A keyword with its arguments and optional block. */
export interface ConfigStatement {
  readonly words: readonly string[];
  readonly place: ConfigLocation;
  /** The last line of the statement, including its block. */
  readonly until: number;
  readonly block?: readonly ConfigStatement[] | undefined;
}

/** A statement to comment out in the lab's copy of a configuration, with the reason. */
export interface Omission {
  readonly at: ConfigStatement;
  /** Statements that must be commented out together with it, or not at all. */
  readonly with?: readonly ConfigStatement[];
  readonly text: string;
}
