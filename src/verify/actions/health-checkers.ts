import type { HealthTimers } from '../../core/model/health.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import { findTableEntry, getTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import { getSilentServerBudget } from '../../nodes/faults/health-budget.ts';
import { type CheckerStatus, parseCheckerDump, selectEntryCheckers } from '../../nodes/keepalived/checker-dump.ts';
import { getHealthCheckingDirectors } from '../analysis/directors.ts';
import type { Testbed } from '../collect/testbed.ts';
import { extraWarmupMs } from '../prediction/health-budget.ts';

/** The state of keepalived's checker process on a director. */
export interface DirectorCheckers {
  readonly director: string;
  /** Absent if the process is not running. */
  readonly uptimeMs?: number;
  /** Absent if keepalived does not report them, like version 2.0.10. */
  readonly checkers?: readonly CheckerStatus[];
}

const PROCESS_START_TIMEOUT_MS = 3000;
/** A first check can fail because the lab is still starting. The server then has this long to come back. */
const STARTUP_RECOVERY_MS = 5000;
/** Some results are not logged, such as the success of a DNS_CHECK. */
const MAX_READ_INTERVAL_MS = 1000;

/** Asks keepalived for its checkers. Unlike the log, this shows every kind, however long ago it last changed state. */
export async function readCheckerStates(executor: LabExecutor, director: string): Promise<DirectorCheckers> {
  const [uptime, ...dump] = (await executor.run(director, ['dump-checkers'])).trim().split('\n');
  if (!uptime) return { director };
  return {
    director,
    uptimeMs: 1000 * Number(uptime),
    ...(dump.length > 0 ? { checkers: parseCheckerDump(dump.join('\n')) } : {}),
  };
}

/** Returns how long after it starts a checker can take to give a result. */
export function maxFirstResultMs(timers: HealthTimers): number {
  return extraWarmupMs(timers) + getSilentServerBudget(timers).ms;
}

/**
 * Waits until all health checkers of these services pass, or one has run out of time, and returns their states. The deadlines
 * come from the timers that keepalived reports, which may differ from the lab file. Without `bail`, a failure does not end
 * the wait for the first results of the others.
 */
export async function waitForHealthResults(
  testbed: Testbed,
  services: readonly VirtualService[],
  { bail = false } = {},
): Promise<readonly DirectorCheckers[]> {
  const healthChecks = services.flatMap(({ health }) => health ?? []);
  const startUs = await testbed.sync();
  const downSinceMs = new Map<string, number>();
  const getElapsedMs = () => (testbed.recording.nowUs - startUs) / 1000;
  const countLogLines = () =>
    testbed.recording.entries('log').filter(({ text }) => /^keepalived: (?!.*Printing)/.test(text)).length;
  for (let elapsedMs = 0; ; elapsedMs = getElapsedMs()) {
    const logLines = countLogLines();
    const states = await readServiceCheckers(testbed, services);
    const isAnyActive = states.some(({ checkers }) => checkers?.some((c) => c.state !== 'suspended'));
    const deadlinesMs = states.flatMap(({ director, uptimeMs, checkers }) => {
      if (uptimeMs === undefined) return PROCESS_START_TIMEOUT_MS;
      const firstResultMs = healthChecks[0]
        ? Math.max(...healthChecks.map(maxFirstResultMs))
        : PROCESS_START_TIMEOUT_MS;
      if (!checkers) return PROCESS_START_TIMEOUT_MS + (uptimeMs < firstResultMs ? firstResultMs : 0);
      return checkers.flatMap((checker, i) => {
        const key = `${director} ${i}`;
        if (checker.state !== 'down') downSinceMs.delete(key);
        else if (!downSinceMs.has(key)) downSinceMs.set(key, elapsedMs);
        if (checker.state === 'passing' || (checker.state === 'suspended' && isAnyActive)) return [];
        return getDeadlineMs(checker, downSinceMs.get(key));
      });
    });
    const pending = bail ? [] : states.flatMap(({ checkers = [] }) => checkers.filter((c) => c.state === 'pending'));
    const deadlineMs = Math.max(Math.min(...deadlinesMs), ...pending.map((c) => getDeadlineMs(c, undefined)));
    if (deadlinesMs.length === 0 || elapsedMs > deadlineMs) return states;
    await testbed.waitUntil(
      () => countLogLines() > logLines,
      Math.min(MAX_READ_INTERVAL_MS, Math.max(0, deadlineMs - getElapsedMs())),
    );
  }
}

/** Returns how long to wait for a checker to pass. One that was down from the start gets another full round. */
function getDeadlineMs(checker: CheckerStatus, downSinceMs: number | undefined): number {
  const roundMs =
    checker.timeoutMs + Math.max(checker.retryDelayMs, checker.intervalMs) + checker.pages * checker.intervalMs;
  if (downSinceMs === undefined) return PROCESS_START_TIMEOUT_MS + maxFirstResultMs(checker) + roundMs;
  return downSinceMs === 0 ? roundMs : downSinceMs + Math.min(roundMs, STARTUP_RECOVERY_MS);
}

/** Reads the checkers of these services on the directors that run them, other than the `excluded` ones. */
export function readServiceCheckers(
  testbed: Testbed,
  services: readonly VirtualService[],
  excluded: readonly string[] = [],
): Promise<readonly DirectorCheckers[]> {
  const directors = services.flatMap((s) =>
    getHealthCheckingDirectors(testbed.recording, s).filter((d) => s.health || d.keepalived),
  );
  const read = async (director: string) => {
    const { checkers, ...state } = await readCheckerStates(testbed, director);
    if (!checkers) return state;
    await testbed.refresh();
    const table = testbed.recording.table(director);
    const select = (s: VirtualService) =>
      selectEntryCheckers(checkers, findTableEntry(table, s)?.entry ?? getTableEntryKey(s), s.realServers);
    return { ...state, checkers: [...new Set(services.flatMap(select))] };
  };
  return Promise.all(
    [...new Set(directors.map(({ name }) => name))].filter((name) => !excluded.includes(name)).map(read),
  );
}
