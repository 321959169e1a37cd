import erfc from '@stdlib/math-base-special-erfc';

/** Above this combined sample size, the normal approximation is used. */
const MAX_EXACT_SIZE = 60;

/**
 * Returns the two-sided p-value of the Wilcoxon-Mann-Whitney rank-sum test, using mean ranks for ties. Exact for up to
 * 60 values; otherwise a normal approximation with tie and continuity corrections. Returns 1 if a sample is empty.
 */
export function rankSumPValue(a: readonly number[], b: readonly number[]): number {
  const n = a.length;
  const m = b.length;
  if (n === 0 || m === 0) return 1;
  const ranks = doubledRanks([...a, ...b]);
  const sum = ranks.slice(0, n).reduce((s, r) => s + r, 0);
  return n + m <= MAX_EXACT_SIZE ? exactPValue(ranks, n, sum) : approximatePValue(ranks, n, m, sum);
}

/** Returns the smallest possible p-value for these sample sizes. */
export function minRankSumPValue(n: number, m: number): number {
  let combinations = 1;
  for (let i = 1; i <= n; i++) combinations = (combinations * (m + i)) / i;
  return Math.min(1, 2 / combinations);
}

/** Returns twice the rank of each value: equal values have the mean of their ranks. */
function doubledRanks(values: readonly number[]): readonly number[] {
  const sorted = [...values].sort((x, y) => x - y);
  return values.map((v) => sorted.indexOf(v) + 1 + sorted.lastIndexOf(v) + 1);
}

/** Returns the fraction of n-element subsets whose rank sum is at least as far from the mean as `sum`. */
function exactPValue(ranks: readonly number[], n: number, sum: number): number {
  const total = ranks.reduce((s, r) => s + r, 0);
  // combinations[k][s]: the number of subsets of k ranks with sum s
  const combinations = Array.from({ length: n + 1 }, () => new Float64Array(total + 1));
  (combinations[0] as Float64Array)[0] = 1;
  for (const rank of ranks)
    for (let k = n; k > 0; k--) {
      const to = combinations[k] as Float64Array;
      const from = combinations[k - 1] as Float64Array;
      for (let s = total; s >= rank; s--) to[s] = (to[s] ?? 0) + (from[s - rank] ?? 0);
    }
  const mean = (total * n) / ranks.length;
  let totalCount = 0;
  let extremeCount = 0;
  for (const [s, count] of (combinations[n] as Float64Array).entries()) {
    totalCount += count;
    if (Math.abs(s - mean) >= Math.abs(sum - mean) - 1e-9) extremeCount += count;
  }
  return extremeCount / totalCount;
}

function approximatePValue(ranks: readonly number[], n: number, m: number, sum: number): number {
  const size = n + m;
  const sizes = new Map<number, number>();
  for (const r of ranks) sizes.set(r, (sizes.get(r) ?? 0) + 1);
  const ties = [...sizes.values()].reduce((s, t) => s + (t ** 3 - t), 0);
  const variance = ((n * m) / 12) * (size + 1 - ties / (size * (size - 1)));
  if (variance === 0) return 1;
  const deviation = Math.max(0, Math.abs(sum / 2 - (n * (size + 1)) / 2) - 0.5);
  return Math.min(1, erfc(deviation / Math.sqrt(2 * variance)));
}
