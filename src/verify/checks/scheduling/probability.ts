import { getBinomialTail } from '../../../core/util/distributions.ts';

/**
 * The accepted probability that a check fails in a healthy lab. Checks that depend on randomness (hashing, ECMP) open
 * enough connections to stay below it.
 */
export const FALSE_FAILURE_PROBABILITY = 1e-6;

/**
 * Returns how many connections are needed so that the risk of missing any weighted target is at most the accepted one.
 * Each target is missed with probability (1 − share)^n; the sum is an upper bound for missing any.
 */
export function minSamplesToReachAll(weights: readonly number[]): number {
  const totalWeight = weights.reduce((sum, w) => sum + w, 0);
  const missProbability = (n: number) =>
    weights.reduce((sum, w) => sum + (w === 0 ? 0 : (1 - w / totalWeight) ** n), 0);
  let n = 1;
  while (missProbability(n) > FALSE_FAILURE_PROBABILITY) n++;
  return n;
}

/** Returns the smallest k for which P(X > k) <= `FALSE_FAILURE_PROBABILITY`, where X ~ Binomial(n, share). */
export function binomialUpperBound(n: number, share: number): number {
  let max = 0;
  while (getBinomialTail(n, share, max) > FALSE_FAILURE_PROBABILITY) max++;
  return max;
}
