import { getRealServers, type Service } from '../../core/model/service.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';

type Stall = RecordingEntry<'stall'>;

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

/** The shortest period in which stalls show that a machine is overloaded. */
const MIN_OVERLOAD_PERIOD_US = 1_000_000;

/**
 * Describes the stalls that explain a failure, or returns undefined. Stalls count only where they overlap the failure
 * and are on a node involved; simultaneous stalls count once. They must last as long as the delay, or fill half of the
 * period: on a machine that overloaded, a daemon is delayed far more than the heartbeat, which only has to wake up.
 */
export function explainByStall(failure: TimingFailure, stalls: readonly Stall[]): string | undefined {
  const { startUs, endUs, nodes, delayMs, needsSingleStall, alternative } = failure;
  const relevant = stalls
    .filter((s) => nodes.includes(s.node) && s.startUs < endUs && s.timeUs > startUs)
    .sort((a, b) => a.startUs - b.startUs);
  const stalledUs = sumOverlapUs(relevant, failure);
  const delaying = relevant.filter((s) => !needsSingleStall || s.timeUs - s.startUs >= 1000 * delayMs);
  const isDelayed = delaying.length > 0 && sumOverlapUs(delaying, failure) >= 1000 * delayMs;
  const isOverloaded = 2 * stalledUs >= Math.max(endUs - startUs, MIN_OVERLOAD_PERIOD_US);
  if (!isDelayed && !isOverloaded) return alternative && explainByStall(alternative, stalls);
  return `${[...new Set(relevant.map((s) => s.node))].join(', ')} stalled for ${formatMs(stalledUs / 1000)}`;
}

/** Returns how much of a period these stalls cover. They must be sorted by their start. */
function sumOverlapUs(stalls: readonly Stall[], period: TimeRange): number {
  let stalledUs = 0;
  let countedUntilUs = period.startUs;
  for (const stall of stalls) {
    const endUs = Math.max(countedUntilUs, Math.min(stall.timeUs, period.endUs));
    stalledUs += endUs - Math.max(countedUntilUs, stall.startUs);
    countedUntilUs = endUs;
  }
  return stalledUs;
}

/** Returns the nodes that a client's requests to a service depend on. */
export function getProbedNodes({ lab }: Recording, service: Service, client: string): readonly string[] {
  const forwarders = lab.nodes.filter(({ kind }) => kind !== 'client' && kind !== 'realserver');
  return [client, ...forwarders.map((n) => n.name), ...getRealServers(service).map((r) => r.node)];
}
