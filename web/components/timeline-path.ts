import type { PackedSamples } from '../../src/report/page/data.ts';
import { px, type Scale } from './scale.ts';

/** One probe request on a timeline. */
export interface TimelineAttempt {
  readonly timeMs: number;
  readonly durationMs: number;
  readonly ok: boolean;
}

export function unpackSamples({
  startDeltasTenthMs,
  durationsTenthMs,
  lostIndexes,
}: PackedSamples): readonly TimelineAttempt[] {
  const failed = new Set(lostIndexes);
  let timeTenthMs = 0;
  return startDeltasTenthMs.map((delta, i) => {
    timeTenthMs += delta;
    return { timeMs: timeTenthMs / 10, durationMs: (durationsTenthMs[i] ?? 0) / 10, ok: !failed.has(i) };
  });
}

/** The latency at which a bar reaches full height. */
const MAX_LATENCY_MS = 1000;

/** Returns an SVG path of latency bars on a logarithmic scale. */
export function drawLatencyBars(
  samples: readonly TimelineAttempt[],
  x: Scale,
  baseline: number,
  height: number,
): string {
  return samples
    .map(({ timeMs, durationMs }) => {
      const fraction = Math.min(1, Math.log10(1 + durationMs * 9) / Math.log10(1 + MAX_LATENCY_MS * 9));
      return `M${px(x(timeMs))} ${baseline}V${px(baseline - Math.max(2, fraction * height))}`;
    })
    .join('');
}

/** Returns an SVG path with a vertical line at each time. */
export function drawVerticalLines(timesMs: readonly number[], x: Scale, top: number, bottom: number): string {
  return timesMs.map((timeMs) => `M${px(x(timeMs))} ${top}V${bottom}`).join('');
}
