import type { ConfigLocation } from './source-location.ts';

/** A keyword with its arguments and optional block. */
export interface ConfigStatement {
  readonly tokens: readonly string[];
  readonly location: ConfigLocation;
  /** The last line of the statement, including its block. */
  readonly endLine: number;
  readonly block?: readonly ConfigStatement[] | undefined;
}

/** A statement to comment out in the lab's copy of a configuration, with the reason. */
export interface Omission {
  readonly statement: ConfigStatement;
  /** Statements that must be commented out together with it, or not at all. */
  readonly related?: readonly ConfigStatement[];
  readonly text: string;
}
