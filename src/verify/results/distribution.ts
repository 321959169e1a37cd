/** Summary statistics of repeated measurements. */
export interface Distribution {
  readonly runs: number;
  readonly min: number;
  readonly median: number;
  readonly p95: number;
  readonly max: number;
  readonly values: readonly number[];
}

/** Returns a nearest-rank percentile, or 0 if there are no values. `fraction` is from 0 to 1. */
export function getPercentile(sorted: readonly number[], fraction: number): number {
  return sorted[Math.max(0, Math.ceil(fraction * sorted.length) - 1)] ?? 0;
}

/** Returns undefined if there are no values. */
export function computeDistribution(values: readonly number[]): Distribution | undefined {
  const sorted = [...values].sort((a, b) => a - b);
  const quantile = (fraction: number) => getPercentile(sorted, fraction);
  if (sorted.length === 0) return undefined;
  return {
    runs: sorted.length,
    min: quantile(0),
    median: quantile(0.5),
    p95: quantile(0.95),
    max: quantile(1),
    values,
  };
}

/** Covers the range [from, to). The last bin also includes `to`. */
export interface HistogramBin {
  readonly from: number;
  readonly to: number;
  readonly count: number;
}

/** Groups values into equal-width bins, or a single bin if all are equal. */
export function buildHistogram({ values, min, max }: Distribution, binCount: number): readonly HistogramBin[] {
  if (max === min) return [{ from: min, to: max, count: values.length }];
  const width = (max - min) / binCount;
  return Array.from({ length: binCount }, (_, i) => ({
    from: min + i * width,
    to: min + (i + 1) * width,
    count: values.filter((v) => Math.min(binCount - 1, Math.floor((v - min) / width)) === i).length,
  }));
}
