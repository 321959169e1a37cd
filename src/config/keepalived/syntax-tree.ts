import type { ConfigLocation } from './source-location.ts';

/** A keyword with its arguments and optional block. */
export interface ConfigStatement {
  readonly tokens: readonly string[];
  readonly location: ConfigLocation;
  readonly block?: readonly ConfigStatement[] | undefined;
}
