import type { FrameRef } from '../../core/events.ts';

/** The outcome of one poll of a check. */
export interface Observation {
  readonly ok: boolean;
  readonly actual: string;
  readonly evidence?: readonly string[];
  readonly metrics?: Readonly<Record<string, number>>;
  /** The frames that determined the outcome; see `selectEvidenceFrames`. */
  readonly frames?: readonly FrameRef[];
  /** Set if polling again cannot change the outcome, so there is no need to wait for the timeout. */
  readonly final?: boolean;
  /** Describes a node stall that could explain the failure. If set, the check is inconclusive. */
  readonly stall?: string | undefined;
}
