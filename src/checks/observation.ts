import type { FrameRef } from '../events.ts';

/** The result of a look: whether the promise holds, what was seen, and where the evidence is. */
export interface Observation {
  readonly ok: boolean;
  readonly seen: string;
  readonly evidence?: readonly string[];
  readonly figures?: Readonly<Record<string, number>>;
  /** The frames that decide it: see `framesOf`. */
  readonly frames?: readonly FrameRef[];
  /** No later look can change the result: do not wait for the deadline. */
  readonly final?: boolean;
  /**
   * The node that was stalled during the look, in words, if the stall alone may explain a failure: the check is then
   * inconclusive.
   */
  readonly stall?: string | undefined;
}
