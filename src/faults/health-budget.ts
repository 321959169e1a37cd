import { counted } from '../counted.ts';
import { driverOf } from '../drivers/index.ts';
import type { Budget } from '../model/check-summary.ts';
import type { HealthTimes } from '../model/health.ts';
import type { Lab } from '../model/lab.ts';
import { directors } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { formatMs } from '../net/duration.ts';

/**
 * Returns whether clients stay with a real server that a health check has found dead: it keeps a place with weight 0
 * (inhibit), and persistence goes on leading there. Whether the client is one of them is chance.
 */
export function keepsDeadClients(lab: Lab, { health, persistence }: Service): boolean {
  return (
    health?.inhibit === true && persistence !== undefined && directors(lab).some((d) => driverOf(d).keepsDrained(d))
  );
}

/** Returns how long a health check may take to remove a server that refuses connections. */
export function refusedBudget(health: HealthTimes): Budget {
  const words = `every ${formatMs(health.every)} + ${counted(health.retry, 'retry')} × ${formatMs(health.pause)}`;
  return { ms: removalBudget(health), words };
}

/** Returns how long a health check may take to remove a server that does not answer. */
export function silentBudget(health: HealthTimes): Budget {
  const { ms, words } = refusedBudget(health);
  const waits = health.retry + 1;
  return {
    ms: ms + waits * health.timeout,
    words: `${words} + ${counted(waits, 'timeout')} × ${formatMs(health.timeout)}`,
  };
}

/**
 * Returns the longest time that a stopped program can stay in the table, in milliseconds: a whole interval until the
 * next check, then the retries. Its host refuses at once, so the connect timeout plays no part.
 */
export function removalBudget(health: HealthTimes): number {
  return health.every + health.retry * health.pause;
}
