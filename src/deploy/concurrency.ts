import type { Engine } from '../runtime/engine/engine.ts';

/** This many nodes start at once on any machine, so that a small lab never queues. */
const MIN_CONCURRENT_NODES = 12;
/** A starting node spends much of its time waiting for the engine and for its programs. */
const CONCURRENT_NODES_PER_CPU = 4;

/** Returns how many of `count` nodes may be created, started, booted or removed at once. */
export async function getNodeConcurrency(engine: Engine, count: number): Promise<number> {
  // In virtual time, a seed must give the same run on every machine.
  if (count <= MIN_CONCURRENT_NODES || engine.clock.isVirtual) return MIN_CONCURRENT_NODES;
  const { cpus } = await engine.info();
  return Math.max(MIN_CONCURRENT_NODES, Math.min(count, CONCURRENT_NODES_PER_CPU * cpus));
}

/**
 * Runs an operation on a container for each item, in order and no more at once than the engine can take.
 * @throws The first error, after all operations have ended.
 */
export async function forEachContainer<T>(engine: Engine, items: readonly T[], work: (item: T) => Promise<unknown>) {
  const queue = items.values();
  const errors: unknown[] = [];
  const drain = async () => {
    for (const item of queue) await work(item).catch((error: unknown) => errors.push(error));
  };
  await Promise.all(Array.from({ length: await getNodeConcurrency(engine, items.length) }, drain));
  if (errors.length > 0) throw errors[0];
}
