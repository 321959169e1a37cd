import { formatMs } from '../../core/net/duration.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { TimeRange } from '../recording/recording.ts';

/** A period in which something was late or timed out. */
export interface TimingFailure extends TimeRange {
  /** The nodes that had to run for it to be on time. */
  readonly nodes: readonly string[];
  /** The delay that it takes to cause the failure: the overrun of a limit, or the timeout that expired. */
  readonly delayMs: number;
  /** Set if shorter stalls do not add up, as with a timer that every received packet restarts. */
  readonly needsSingleStall?: boolean;
  /** Another delay without which the check would also have passed. */
  readonly alternative?: TimingFailure | undefined;
}

/**
 * Describes the stalls that explain a failure, or returns undefined. Stalls count only where they overlap the failure
 * and are on a node involved. Together they must last as long as the delay; simultaneous stalls count once.
 */
export function explainByStall(failure: TimingFailure, stalls: readonly RecordingEntry<'stall'>[]): string | undefined {
  const relevant = stalls
    .filter((s) => failure.nodes.includes(s.node) && s.startUs < failure.endUs && s.timeUs > failure.startUs)
    .filter((s) => !failure.needsSingleStall || s.timeUs - s.startUs >= 1000 * failure.delayMs)
    .sort((a, b) => a.startUs - b.startUs);
  let stalledUs = 0;
  let countedUntilUs = failure.startUs;
  for (const stall of relevant) {
    const endUs = Math.max(countedUntilUs, Math.min(stall.timeUs, failure.endUs));
    stalledUs += endUs - Math.max(countedUntilUs, stall.startUs);
    countedUntilUs = endUs;
  }
  if (relevant.length === 0 || stalledUs < 1000 * failure.delayMs)
    return failure.alternative && explainByStall(failure.alternative, stalls);
  return `${[...new Set(relevant.map((s) => s.node))].join(', ')} stalled for ${formatMs(stalledUs / 1000)}`;
}
