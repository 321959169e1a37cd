import type { Service } from './service.ts';

/** Number of entries of the table from which sh and dh choose (CONFIG_IP_VS_SH_TAB_BITS and CONFIG_IP_VS_DH_TAB_BITS). */
export const HASH_ENTRIES = 256;

/**
 * Returns the least share of clients that each real server gets under sh: the kernel fills its table with as many entries
 * of a server as its weight says, in the order of its list, and begins again until the table is full (ip_vs_sh_reassign in
 * the kernel's ip_vs_sh.c). In which order they are listed is unknown.
 */
export function leastShares({ reals }: Pick<Service, 'reals'>): readonly number[] {
  const entries = reals.map((r) => Math.max(1, r.weight));
  const all = entries.reduce((sum, n) => sum + n, 0);
  const [rounds, rest] = [Math.floor(HASH_ENTRIES / all), HASH_ENTRIES % all];
  return entries.map((own) => (rounds * own + Math.max(0, rest - (all - own))) / HASH_ENTRIES);
}
