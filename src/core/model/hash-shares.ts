import { gcd } from './scheduling.ts';
import type { VirtualService } from './service.ts';

/** Size of the sh and dh lookup tables (CONFIG_IP_VS_SH_TAB_BITS and CONFIG_IP_VS_DH_TAB_BITS). */
export const HASH_ENTRIES = 256;

/**
 * Returns the minimum share of clients that each real server gets with sh. The kernel cycles through the servers,
 * giving each `weight` buckets, until the table is full (ip_vs_sh_reassign in ip_vs_sh.c). The server order is unknown,
 * so assume the worst case.
 */
export function minSourceHashShares({ realServers }: Pick<VirtualService, 'realServers'>): readonly number[] {
  const entries = realServers.map((r) => Math.max(1, r.weight));
  const total = entries.reduce((sum, n) => sum + n, 0);
  const rounds = Math.floor(HASH_ENTRIES / total);
  const rest = HASH_ENTRIES % total;
  return entries.map((weight) => (rounds * weight + Math.max(0, rest - (total - weight))) / HASH_ENTRIES);
}

/** The bits of a weight that mh uses with the default table size (IP_VS_MH_TAB_BITS). */
export const MAGLEV_WEIGHT_BITS = 6;

/**
 * Returns the weights with which mh fills its table. The kernel divides them by their GCD, drops low bits until the
 * largest fits, and raises 0 to 1 (ip_vs_mh_shift_weight and ip_vs_mh_permutate in ip_vs_mh.c).
 */
export function getMaglevWeights(weights: readonly number[]): readonly number[] {
  const divisor = weights.reduce(gcd, 0);
  const shift = Math.max(0, (Math.max(...weights) / divisor).toString(2).length - MAGLEV_WEIGHT_BITS);
  return weights.map((weight) => Math.max(1, (weight / divisor) >> shift));
}
