import { lateMs } from '../drivers/keepalived-words.ts';
import { directors } from '../model/lookup.ts';
import { formatMs } from '../net/duration.ts';
import { ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';

/**
 * CPU pressure at which a node counts as starved. If keepalived is late for an internal reason, there is no pressure.
 */
const SHORT = 20;

/**
 * Describes the first director that is under CPU pressure and whose keepalived logged a delay of at least `minDelayMs`.
 * An emulated guest can keep its heartbeat on time (see stalls.ts) while keepalived's scripts delay keepalived by
 * seconds.
 */
export async function lateKeepalived(bed: Testbed, since: number, ms: number): Promise<string | undefined> {
  for (const { name } of directors(bed.lab)) {
    const late = lateMs(await bed.linesSince(name, since));
    if (late > 0 && late >= ms && (await waiting(bed, name)) >= SHORT)
      return `${name} was starved of CPU: keepalived ran ${formatMs(late)} late`;
  }
  return undefined;
}

/** Returns a node's CPU pressure (PSI) over the last minute, or 0 if its kernel does not report it. */
async function waiting(bed: Testbed, node: string): Promise<number> {
  try {
    const { stdout } = await bed.tryRun(node, ['cat', '/proc/pressure/cpu']);
    return Number(/^some .*\bavg60=([\d.]+)/m.exec(stdout)?.[1] ?? 0);
  } catch (error) {
    if (error instanceof ObservationError) return 0;
    throw error;
  }
}
