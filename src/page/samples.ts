import type { ProbeSample } from '../scenario/outage.ts';
import type { PackedSamples } from './data.ts';

/**
 * Packs samples in start order, with times relative to `originUs`. Downsamples if there are more than `maxSamples`, but
 * always keeps the samples at both edges of an outage.
 */
export function packed(samples: readonly ProbeSample[], zero: number, most: number): PackedSamples {
  const sorted = [...samples].sort((a, b) => a.at - b.at);
  const every = Math.max(1, Math.ceil(sorted.length / most));
  const kept = sorted.filter(
    (s, i) => i % every === 0 || sorted[i - 1]?.ok !== s.ok || (sorted[i + 1] && sorted[i + 1]?.ok !== s.ok),
  );
  let before = 0;
  const at = kept.map(({ at: time }) => {
    const now = Math.round((time - zero) / 100);
    const step = now - before;
    before = now;
    return step;
  });
  return {
    at,
    took: kept.map((s) => Math.round((s.end - s.at) / 100)),
    lost: kept.flatMap((s, i) => (s.ok ? [] : [i])),
  };
}
