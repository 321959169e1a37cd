import type { Budget } from '../../core/model/check-summary.ts';
import type { HealthCheck } from '../../core/model/health.ts';
import { formatMs } from '../../core/net/duration.ts';
import { maxServerRemovalMs } from '../../nodes/faults/health-budget.ts';

/** Returns how many pages a health check (including a custom one) requests. Each page takes one interval. */
export function countCheckedPages({ probe }: HealthCheck): number {
  if (probe.kind === 'custom') return probe.pages;
  return probe.kind === 'http' || probe.kind === 'ssl' ? probe.pages.length : 0;
}

/** Returns whether an attempt can take up to its timeout on a reachable host. UDP_CHECK succeeds by timing out. */
export function mayRunUntilTimeout({ probe }: HealthCheck): boolean {
  return ['udp', 'misc', 'custom'].includes(probe.kind);
}

/**
 * Returns how long a restarted server can stay out of the table. HTTP_GET and SSL_GET retry the failed page (after the
 * retry delay, if that exceeds the interval) and then request all pages, one per interval. See epilog in keepalived's
 * check/check_http.c.
 */
export function getServerRecoveryBudget(health: HealthCheck): Budget {
  const { intervalMs } = health;
  const pages = countCheckedPages(health);
  const retryDelayMs = pages > 0 && health.retryDelayMs > intervalMs ? health.retryDelayMs : 0;
  const intervals = retryDelayMs > 0 ? pages : pages + 1;
  const attemptMs = mayRunUntilTimeout(health) ? health.timeoutMs : 0;
  return {
    ms: retryDelayMs + intervals * intervalMs + attemptMs,
    description: `${retryDelayMs > 0 ? `retry delay ${formatMs(retryDelayMs)} + ` : ''}${intervals > 1 ? `${intervals} × ` : ''}interval ${formatMs(intervalMs)}${attemptMs > 0 ? ` + timeout ${formatMs(attemptMs)}` : ''}`,
  };
}

/**
 * Returns how long servers can stay out of the table after connectivity is restored: the rest of the health check in
 * progress, plus the normal recovery time.
 */
export function maxRecoveryAfterPartitionMs(health: HealthCheck): number {
  return health.timeoutMs + health.retryDelayMs + getServerRecoveryBudget(health).ms;
}

/**
 * Returns how far beyond one interval a director can delay its first health check (register_checkers_thread in
 * keepalived's check/check_api.c).
 */
export function extraWarmupMs({
  intervalMs,
  warmupMs = intervalMs,
}: Pick<HealthCheck, 'intervalMs' | 'warmupMs'>): number {
  return Math.max(0, warmupMs - intervalMs);
}

/** Returns how long a table can take to reflect the servers' health, including after a director starts. */
export function maxHealthSettleMs(health: HealthCheck): number {
  return extraWarmupMs(health) + Math.max(maxServerRemovalMs(health), maxRecoveryAfterPartitionMs(health));
}

/** Returns how long a director may take to fill its table. */
export function tableTimeoutMs(health: HealthCheck | undefined): number {
  return health ? maxHealthSettleMs(health) : 2000;
}
