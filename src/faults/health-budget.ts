import { counted } from '../counted.ts';
import { driverOf } from '../drivers/index.ts';
import type { Budget } from '../model/check-summary.ts';
import type { HealthTimers } from '../model/health.ts';
import type { Lab } from '../model/lab.ts';
import { directors } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { formatMs } from '../net/duration.ts';

/**
 * Returns whether persistence keeps sending clients to a failed real server that stays in the table with weight 0
 * (inhibit).
 */
export function keepsDeadClients(lab: Lab, { health, persistence }: Service): boolean {
  return (
    health?.inhibit === true && persistence !== undefined && directors(lab).some((d) => driverOf(d).keepsDrained(d))
  );
}

/** Returns how long a health check may take to remove a server that refuses connections. */
export function refusedBudget(health: HealthTimers): Budget {
  const words = `interval ${formatMs(health.every)} + ${counted(health.retry, 'retry')} × ${formatMs(health.pause)}`;
  return { ms: removalBudget(health), words };
}

/** Returns how long a health check may take to remove an unresponsive server. */
export function silentBudget(health: HealthTimers): Budget {
  const { ms, words } = refusedBudget(health);
  const waits = health.retry + 1;
  return {
    ms: ms + waits * health.timeout,
    words: `${words} + ${counted(waits, 'timeout')} × ${formatMs(health.timeout)}`,
  };
}

/**
 * Returns how long a stopped server can stay in the table: one full interval plus the retries. The host refuses
 * connections immediately, so the connect timeout does not apply.
 */
export function removalBudget(health: HealthTimers): number {
  return health.every + health.retry * health.pause;
}
