import { pollUntil } from '../../core/util/poll.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import { findStartupEndIndex } from '../../nodes/keepalived/log.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';

/** Matches START_DEADLINE_MS in init.c. */
const START_TIMEOUT_MS = 60_000;

/**
 * Waits for any keepalived that is still starting. It creates its devices before joining VRRP, which takes seconds on
 * an emulated CPU. Returns when the last one joined (engine time in microseconds), or undefined if none was starting.
 */
export async function waitForKeepalivedStartup(
  executor: LabExecutor,
  directors: readonly string[],
): Promise<number | undefined> {
  const timesUs = await Promise.all(directors.map((name) => waitForDirector(executor, name)));
  const readyTimesUs = timesUs.flatMap((time) => time ?? []);
  return readyTimesUs.length === 0 ? undefined : Math.max(...readyTimesUs);
}

async function waitForDirector(
  { engine, running, signal }: LabExecutor,
  director: string,
): Promise<number | undefined> {
  const container = running.nodes.get(director)?.id;
  if (container === undefined) return undefined; // the checks report missing nodes
  let wasStarting = false;
  const poll = async () => {
    const text = await readContainerLog(engine, container, { timestamps: true });
    const log = text.split(/\r?\n/).map((line) => line.split(' '));
    const readyLine = findStartupEndIndex(log.map(([, ...tokens]) => tokens.join(' ')));
    wasStarting ||= readyLine === undefined;
    return readyLine === undefined ? undefined : 1000 * Date.parse(log[readyLine]?.[0] ?? '');
  };
  const readyUs = await pollUntil(poll, { timeoutMs: START_TIMEOUT_MS, intervalMs: 100, signal });
  return wasStarting ? readyUs : undefined;
}
