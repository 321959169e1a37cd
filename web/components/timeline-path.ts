import type { PackedSamples } from '../../src/page/data.ts';
import { px, type Scale } from './scale.ts';

/** One probe request on a timeline. */
export interface TimelineAttempt {
  readonly at: number;
  readonly took: number;
  readonly ok: boolean;
}

export function attempts({ at, took, lost }: PackedSamples): readonly TimelineAttempt[] {
  const failed = new Set(lost);
  let now = 0;
  return at.map((step, i) => {
    now += step;
    return { at: now / 10, took: (took[i] ?? 0) / 10, ok: !failed.has(i) };
  });
}

/** The latency at which a bar reaches full height. */
const SLOWEST = 1000;

/** Returns an SVG path of latency bars on a logarithmic scale. */
export function latencyBars(all: readonly TimelineAttempt[], x: Scale, base: number, height: number): string {
  return all
    .map(({ at, took }) => {
      const share = Math.min(1, Math.log10(1 + took * 9) / Math.log10(1 + SLOWEST * 9));
      return `M${px(x(at))} ${base}V${px(base - Math.max(2, share * height))}`;
    })
    .join('');
}

/** Returns an SVG path with a vertical line at each time. */
export function strokes(times: readonly number[], x: Scale, top: number, bottom: number): string {
  return times.map((at) => `M${px(x(at))} ${top}V${bottom}`).join('');
}
