import { getDirectors } from '../../core/model/lookup.ts';
import { formatMs } from '../../core/net/duration.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { maxKeepalivedTimerDelayMs } from '../../nodes/keepalived/log.ts';
import type { Testbed } from './testbed.ts';

/**
 * CPU pressure at which a node counts as starved. If keepalived is late for an internal reason, there is no pressure.
 */
const CPU_PRESSURE_THRESHOLD_PERCENT = 20;

/**
 * Describes the first director that is under CPU pressure and whose keepalived logged a delay of at least `minDelayMs`.
 * An emulated guest can keep its heartbeat on time (see stalls.ts) while keepalived's scripts delay keepalived by
 * seconds.
 */
export async function detectStarvedKeepalived(
  testbed: Testbed,
  sinceUs: number,
  minDelayMs: number,
): Promise<string | undefined> {
  for (const { name } of getDirectors(testbed.lab)) {
    const delayMs = maxKeepalivedTimerDelayMs(await testbed.readLogLinesSince(name, sinceUs));
    if (
      delayMs > 0 &&
      delayMs >= minDelayMs &&
      (await readCpuPressurePercent(testbed, name)) >= CPU_PRESSURE_THRESHOLD_PERCENT
    )
      return `${name} was starved of CPU: keepalived ran ${formatMs(delayMs)} late`;
  }
  return undefined;
}

/** Returns a node's CPU pressure (PSI) over the last minute, or 0 if its kernel does not report it. */
async function readCpuPressurePercent(testbed: Testbed, node: string): Promise<number> {
  try {
    const { stdout } = await testbed.tryRun(node, ['cat', '/proc/pressure/cpu']);
    return Number(/^some .*\bavg60=([\d.]+)/m.exec(stdout)?.[1] ?? 0);
  } catch (error) {
    if (error instanceof ObservationError) return 0;
    throw error;
  }
}
