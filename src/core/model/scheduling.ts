import { getRealServerName } from './lookup.ts';
import type { RealServer, Service, VirtualService } from './service.ts';
import { isVirtualService } from './service.ts';

/** Returns the real servers that a scheduler may choose. */
export function getSchedulableServers(service: VirtualService): readonly RealServer[] {
  return service.realServers.filter((r) => r.weight > 0);
}

/**
 * Returns whether the clients of a drained real server get no response. Hashing schedulers keep the buckets of a server
 * whose weight drops to 0, and pick another server only if fallback is enabled (`last_weight` in ip_vs_ctl.c).
 */
export function dropsClientsWhenDrained({ scheduler, fallsBack }: VirtualService): boolean {
  return ['sh', 'dh', 'mh'].includes(scheduler) && !fallsBack;
}

/**
 * Returns whether draining a real server also moves clients of the other servers. sh gives a server as many consecutive
 * buckets as its weight, but at least one, so all later buckets shift (ip_vs_sh_reassign in ip_vs_sh.c). mh keeps using
 * the last non-zero weight.
 */
export function remapsOthersWhenDrained({ scheduler }: VirtualService, { weight }: RealServer): boolean {
  return scheduler === 'sh' && weight > 1;
}

/** Returns the connections that each real server gets per scheduling round. The kernel divides weights by their GCD. */
export function getConnectionsPerRound({ realServers }: VirtualService): ReadonlyMap<string, number> {
  const divisor = realServers.map((r) => r.weight).reduce(gcd, 0) || 1;
  return new Map(realServers.map((r) => [getRealServerName(r), r.weight / divisor]));
}

/** Returns the total number of connections in one scheduling round. */
export function getRoundLength(service: VirtualService): number {
  return [...getConnectionsPerRound(service).values()].reduce((sum, n) => sum + n, 0);
}

/** Returns the greatest common divisor. */
export function gcd(a: number, b: number): number {
  return b === 0 ? a : gcd(b, a % b);
}

/** Returns whether a service sends a client to the same real server each time, by persistence or hashing. */
export function keepsClients(service: Service): service is VirtualService {
  return isVirtualService(service) && (service.persistence !== undefined || ['sh', 'mh'].includes(service.scheduler));
}

/** Caps the connections opened to saturate a server or to observe a weighted scheduling cycle. */
export const MAX_HELD_CONNECTIONS = 500;
