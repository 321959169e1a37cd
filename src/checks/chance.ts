/**
 * The accepted probability that a check fails in a healthy lab. Checks that depend on randomness (hashing, ECMP) open
 * enough connections to stay below it.
 */
export const CHANCE = 1e-6;

/**
 * Returns how many connections are needed so that the risk of missing any weighted target is at most `probability`.
 * Each target is missed with probability (1 − share)^n; the sum is an upper bound for missing any.
 */
export function enoughFor(weights: readonly number[], chance = CHANCE): number {
  const all = weights.reduce((sum, w) => sum + w, 0);
  const misses = (n: number) => weights.reduce((sum, w) => sum + (w === 0 ? 0 : (1 - w / all) ** n), 0);
  let n = 1;
  while (misses(n) > chance) n++;
  return n;
}

/** Returns P(X > max) for X ~ Binomial(n, probability). */
export function tail(n: number, chance: number, most: number): number {
  let term = (1 - chance) ** n;
  let upTo = 0;
  for (let k = 0; k <= Math.min(most, n); k++) {
    upTo += term;
    term *= ((n - k) / (k + 1)) * (chance / (1 - chance));
  }
  return Math.max(0, 1 - upTo);
}

/** Returns the smallest k for which P(X > k) <= `probability`, where X ~ Binomial(n, share). */
export function mostOf(n: number, share: number, chance = CHANCE): number {
  let most = 0;
  while (most < n && tail(n, share, most) > chance) most++;
  return most;
}
