import type { ProbeSample } from '../../verify/recording/probe-sample.ts';
import type { PackedSamples } from './data.ts';

/**
 * Packs samples in start order, with times relative to `originUs`. Downsamples if there are more than `maxSamples`, but
 * always keeps the samples at both edges of an outage.
 */
export function packSamples(samples: readonly ProbeSample[], originUs: number, maxSamples: number): PackedSamples {
  const sorted = [...samples].sort((a, b) => a.at - b.at);
  const stride = Math.max(1, Math.ceil(sorted.length / maxSamples));
  const retained = sorted.filter(
    (s, i) => i % stride === 0 || sorted[i - 1]?.ok !== s.ok || (sorted[i + 1] && sorted[i + 1]?.ok !== s.ok),
  );
  let previous = 0;
  const startDeltasTenthMs = retained.map(({ at: timeUs }) => {
    const current = Math.round((timeUs - originUs) / 100);
    const delta = current - previous;
    previous = current;
    return delta;
  });
  return {
    startDeltasTenthMs,
    durationsTenthMs: retained.map((s) => Math.round((s.end - s.at) / 100)),
    lostIndexes: retained.flatMap((s, i) => (s.ok ? [] : [i])),
  };
}
