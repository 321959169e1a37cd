// The shape of a row in the table of warnings.

import type { ProgramIn, Role } from './programs-in-use.ts';

/** Advice that closes a gap, or undefined if the program has none for these values. */
export type Hint<Values> = string | undefined | ((values: Values) => string | undefined);

/** Every program in a role needs an entry, so none can get the advice of another by default. */
type HintsByRole<Values> = { readonly [R in Role]?: Readonly<Record<ProgramIn<R>, Hint<Values>>> };

/** A reason why clients may be harmed. `Values` are plain data, because the model stores them. */
export interface WarningDefinition<Values> {
  /** One sentence for the manual. */
  readonly description: string;
  /** A clause, such as "the service has no health check". */
  readonly reason: (values: Values) => string;
  /** The values by which `--since` tells two warnings with this ID apart. Without them, all are the same. */
  readonly identify?: (values: Values) => readonly (string | number)[];
  /** Advice that names no program's setting. It is given if `hints` has none for the programs that run. */
  readonly hint?: Hint<Values>;
  readonly hints?: HintsByRole<Values>;
  /** For the manual: the setting that cures it, or why none can. Each is a sentence. */
  readonly cure: { readonly setting: string } | { readonly impossible: string };
  /** Set if the summary names only the first of these warnings, and counts the others. */
  readonly isListedOnce?: true;
  /**
   * Set if it is true of every cluster of that design, such as one without a second director. It marks its row of the table, but gets no
   * paragraph in the summary, and does not fail `--strict`. With `without loss`, that holds only if no request was lost.
   */
  readonly isInherent?: true | 'without loss';
  /** Set if a health check must still remove the server. */
  readonly removesServer?: true;
  /** Set if the files promise to close the gap, so that lasting harm is a failure and never a warning. */
  readonly breaksPromise?: true;
}

/** What selects the programs that a hint is for. */
export interface HintScope {
  readonly service: string;
  /** The node of the fault, if there is one. */
  readonly node?: string;
}

/** Defines a warning that reads the same whichever programs run. */
export function defineWarning<Values = unknown>(
  definition: Omit<WarningDefinition<Values>, 'hints'>,
): WarningDefinition<Values> {
  return definition;
}

/** Defines a warning whose hints name settings. Its condition must say which service it concerns. */
export function defineWarningWithHints<Values = unknown>(
  definition: WarningDefinition<Values & HintScope> & Required<Pick<WarningDefinition<Values & HintScope>, 'hints'>>,
): WarningDefinition<Values & HintScope> {
  return definition;
}
