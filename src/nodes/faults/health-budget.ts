import type { Budget } from '../../core/model/check-summary.ts';
import type { HealthTimers } from '../../core/model/health.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import { getDriver } from '../drivers/index.ts';

/**
 * Returns whether persistence keeps sending clients to a failed real server that stays in the table with weight 0
 * (inhibit).
 */
export function pinsClientsToDeadServers(lab: Lab, { health, persistence }: VirtualService): boolean {
  return (
    health?.inhibit === true &&
    persistence !== undefined &&
    getDirectors(lab).some((d) => getDriver(d).persistsToDrainedServers(d))
  );
}

/** Returns how long a health check may take to remove a server that refuses connections. */
export function getRefusingServerBudget(health: HealthTimers): Budget {
  const description = `interval ${formatMs(health.intervalMs)} + ${pluralize(health.retry, 'retry')} × ${formatMs(health.retryDelayMs)}`;
  return { ms: maxServerRemovalMs(health), description };
}

/** Returns how long a health check may take to remove an unresponsive server. */
export function getSilentServerBudget(health: HealthTimers): Budget {
  const { ms, description } = getRefusingServerBudget(health);
  const attempts = health.retry + 1;
  return {
    ms: ms + attempts * health.timeoutMs,
    description: `${description} + ${pluralize(attempts, 'timeout')} × ${formatMs(health.timeoutMs)}`,
  };
}

/**
 * Returns how long a stopped server can stay in the table: one full interval plus the retries. The host refuses
 * connections immediately, so the connect timeout does not apply.
 */
export function maxServerRemovalMs(health: HealthTimers): number {
  return health.intervalMs + health.retry * health.retryDelayMs;
}
