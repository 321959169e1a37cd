/** One of several parts of a set of labs. */
export interface Shard {
  /** From 1 to `of`. */
  readonly index: number;
  readonly of: number;
}

/** Parses text such as `2/8`. Returns undefined if it is invalid. */
export function parseShard(text: string): Shard | undefined {
  const [, index, shardCount] = /^(\d{1,4})\/(\d{1,4})$/.exec(text)?.map(Number) ?? [];
  return index !== undefined && shardCount !== undefined && index >= 1 && index <= shardCount
    ? { index, of: shardCount }
    : undefined;
}

/**
 * Splits labs into shards of similar duration by assigning each lab, longest first, to the least loaded shard. Labs
 * with no recorded duration get the median. The result depends only on names and durations, so it is the same on every
 * machine.
 */
export function splitIntoShards(
  labs: readonly string[],
  shardCount: number,
  durationsMs: ReadonlyMap<string, number>,
): readonly (readonly string[])[] {
  const defaultMs = median(labs.flatMap((lab) => durationsMs.get(lab) ?? [])) ?? 1;
  const weight = (lab: string) => durationsMs.get(lab) ?? defaultMs;
  const order = [...labs].sort((a, b) => weight(b) - weight(a) || (a < b ? -1 : 1));
  const shards = Array.from({ length: shardCount }, (): { labs: string[]; ms: number } => ({ labs: [], ms: 0 }));
  for (const lab of order) {
    const lightest = shards.reduce((best, shard) => (shard.ms < best.ms ? shard : best));
    lightest.labs.push(lab);
    lightest.ms += weight(lab);
  }
  return shards.map((shard) => shard.labs);
}

function median(values: readonly number[]): number | undefined {
  return [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)];
}
