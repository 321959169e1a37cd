import { realName } from './lookup.ts';
import type { RealServer, Service } from './service.ts';

/** Returns the real servers that a scheduler may choose. */
export function takers(service: Service): readonly RealServer[] {
  return service.reals.filter((r) => r.weight > 0);
}

/**
 * Returns whether the clients of a drained real server get no response. Hashing schedulers keep the buckets of a server
 * whose weight drops to 0, and pick another server only if fallback is enabled (`last_weight` in ip_vs_ctl.c).
 */
export function strandsClients({ scheduler, fallsBack }: Service): boolean {
  return ['sh', 'dh', 'mh'].includes(scheduler) && !fallsBack;
}

/** Returns the connections that each real server gets per scheduling round. The kernel divides weights by their GCD. */
export function turnOf({ reals }: Service): ReadonlyMap<string, number> {
  const common = reals.map((r) => r.weight).reduce(divisor, 0) || 1;
  return new Map(reals.map((r) => [realName(r), r.weight / common]));
}

/** Returns the total number of connections in one scheduling round. */
export function roundOf(service: Service): number {
  return [...turnOf(service).values()].reduce((sum, n) => sum + n, 0);
}

/** Returns the greatest common divisor. */
function divisor(a: number, b: number): number {
  return b === 0 ? a : divisor(b, a % b);
}
