/**
 * Runs `work` for each item, in order and at most `limit` at once. After an error, it starts no further item.
 * @throws The first error, after all running work has ended.
 */
export async function forEachConcurrently<T>(items: readonly T[], limit: number, work: (item: T) => Promise<unknown>) {
  const queue = items.values();
  const errors: unknown[] = [];
  const drain = async () => {
    for (const item of queue) {
      if (errors.length > 0) return;
      await work(item).catch((error: unknown) => errors.push(error));
    }
  };
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, drain));
  if (errors.length > 0) throw errors[0];
}
