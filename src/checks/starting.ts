import { startOver } from '../drivers/keepalived-words.ts';
import { logText } from '../engine/streams.ts';
import { eventually } from '../eventually.ts';
import type { LabExecutor } from '../plan/hand.ts';

/** Matches START_DEADLINE_MS in init.c. */
const START_MS = 60_000;

/**
 * Waits for any keepalived that is still starting. It creates its devices before joining VRRP, which takes seconds on
 * an emulated CPU. Returns when the last one joined (engine time in microseconds), or undefined if none was starting.
 */
export async function keepalivedStarts(hand: LabExecutor, directors: readonly string[]): Promise<number | undefined> {
  const times = await Promise.all(directors.map((name) => startOf(hand, name)));
  const known = times.flatMap((time) => time ?? []);
  return known.length === 0 ? undefined : Math.max(...known);
}

async function startOf({ engine, running, signal }: LabExecutor, director: string): Promise<number | undefined> {
  const container = running.nodes.get(director)?.id;
  if (container === undefined) return undefined; // the checks report missing nodes
  let starting = false;
  const look = async () => {
    const text = await logText(engine, container, { timestamps: true });
    const log = text.split(/\r?\n/).map((line) => line.split(' '));
    const over = startOver(log.map(([, ...words]) => words.join(' ')));
    starting ||= over === undefined;
    return over === undefined ? undefined : 1000 * Date.parse(log[over]?.[0] ?? '');
  };
  const at = await eventually(look, { within: START_MS, every: 100, signal });
  return starting ? at : undefined;
}
