/** Tail probabilities from the Cephes library. They keep their relative precision far below 1e-16. */
import { requirePackage } from './packages.ts';

/** Cephes throws if erfc(x) underflows, which it does from about 26.6. */
const MAX_ERFC_ARGUMENT = 26;

function loadCephes(): typeof import('cephes', { with: { 'resolution-mode': 'require' }}) {
  return requirePackage('cephes');
}

/** Returns P(|Z| > z) for a standard normal Z and z >= 0. */
export function getTwoSidedNormalTail(z: number): number {
  const x = z / Math.SQRT2;
  return x > MAX_ERFC_ARGUMENT ? 0 : loadCephes().erfc(x);
}

/** Returns P(X > k) for X ~ Binomial(n, probability). */
export function getBinomialTail(n: number, probability: number, k: number): number {
  return k >= n ? 0 : loadCephes().bdtrc(Math.floor(k), n, probability);
}
